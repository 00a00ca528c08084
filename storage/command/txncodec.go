package command

import (
	"encoding/binary"
	"errors"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

// Limits of the part of a transaction for one participant. Applying a command beyond them gives StatusInvalid.
const (
	MaxTxnItems        = 1024            // conditions and operations of both branches
	MaxTxnBytes        = 8 << 20         // of their keys and values
	MaxTxnParticipants = MaxTxnItems + 1 // each has an item or the idempotency key
	MaxResponseBytes   = 8 << 20         // stored with an idempotency key
	MaxSeq             = 1<<63 - 1       // of transactions and watermarks, so that a watermark can be incremented
)

// After the clock, a command about a transaction has a header of fixed length, so that a leader can read and change it in
// place: node u32, incarnation u32, seq u64, attempt u32, primary u16, watermark u64, all big-endian. In a prepare and a
// single, the next byte is the reject reason.
const (
	txnHeaderOffset    = clockOffset + 8
	txnHeaderBytes     = 4 + 4 + 8 + 4 + 2 + 8
	rejectReasonOffset = txnHeaderOffset + txnHeaderBytes
)

// The flags of a Prepare. The numbers are on disk: append only.
const (
	prepareOrdered = 1 << iota
	prepareElse
	prepareIdempotencyKey
	prepareOthers    // since level 3
	prepareListBytes // since level 7
	prepareRenews    // since level 8
	prepareDeletes   // since level 8
	prepareProtects  // since level 18; the byte has no further bit
)

// IsTxn reports whether commands of kind k have a Txn.
func IsTxn(k Kind) bool { return k >= KindPrepare && k <= KindForget }

// TxnCommand returns the encoding of a command about a transaction, at the feature level that it needs.
func TxnCommand(k Kind, t *Txn) []byte {
	c := Command{Kind: k, Txn: t}
	if t.Prepare != nil {
		c.Level = t.Prepare.Level()
	}
	if k == KindSingle && len(t.Response) > 0 {
		c.Level = max(c.Level, feature.PlacedResponses)
	}
	return Append(nil, &c)
}

func appendTxnHeader(dst []byte, t *Txn) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(t.ID.Node))
	dst = binary.BigEndian.AppendUint32(dst, t.ID.Incarnation)
	dst = binary.BigEndian.AppendUint64(dst, t.ID.Seq)
	dst = binary.BigEndian.AppendUint32(dst, uint32(t.Attempt))
	dst = binary.BigEndian.AppendUint16(dst, uint16(t.Primary))
	return binary.BigEndian.AppendUint64(dst, t.Watermark)
}

func (d *Decoder) txnHeader(t *Txn) {
	b := d.Next(txnHeaderBytes)
	if b == nil {
		return
	}
	t.ID.Node = ring.NodeID(binary.BigEndian.Uint32(b))
	t.ID.Incarnation = binary.BigEndian.Uint32(b[4:])
	t.ID.Seq = binary.BigEndian.Uint64(b[8:])
	t.Attempt = Attempt(binary.BigEndian.Uint32(b[16:]))
	t.Primary = ring.PartitionID(binary.BigEndian.Uint16(b[20:]))
	t.Watermark = binary.BigEndian.Uint64(b[22:])
}

// size is approximately the length of the encoding.
func (t *Txn) size() int {
	const rest = 16 // a decision, a ballot, flags
	n := rejectReasonOffset + rest + len(t.Response)
	if p := t.Prepare; p != nil {
		const head, item = 64, 24 // beside keys and values
		n += head + 2*len(p.Participants) + p.bytes() + item*(len(p.If)+len(p.Then)+len(p.Else))
	}
	return n
}

// appendTxn appends the part after the clock.
func appendTxn(dst []byte, k Kind, t *Txn) []byte {
	dst = appendTxnHeader(dst, t)
	switch k {
	case KindPrepare, KindSingle:
		dst = AppendPrepare(dst, t.Prepare)
		if k == KindSingle && len(t.Response) > 0 {
			dst = codec.AppendBytes(dst, t.Response)
		}
		return dst
	case KindDecide:
		return append(dst, byte(t.Decision))
	case KindPropose:
		return append(AppendBallot(dst, t.Ballot), byte(t.Decision))
	case KindInquire:
		return AppendBallot(dst, t.Ballot)
	case KindCommit:
		dst = append(dst, byte(t.Decision), codec.BoolByte(len(t.Response) > 0))
		if len(t.Response) > 0 {
			dst = codec.AppendBytes(dst, t.Response)
		}
		return dst
	case KindAbort:
		return append(dst, codec.BoolByte(t.Final))
	}
	return dst // refuse, watermark, close, forget
}

// txn decodes the part after the clock into t, which is empty except for its Prepare if k has one.
func (d *Decoder) txn(k Kind, t *Txn) {
	d.txnHeader(t)
	switch k {
	case KindPrepare, KindSingle:
		d.prepare(t.Prepare)
		if k == KindSingle && len(d.Rest) > 0 {
			t.Response = d.NonEmpty()
		}
	case KindDecide:
		t.Decision = d.Decision()
	case KindPropose:
		t.Ballot = d.Ballot()
		t.Decision = d.Decision()
	case KindInquire:
		t.Ballot = d.Ballot()
	case KindCommit:
		t.Decision = d.Decision()
		if d.Bool() {
			t.Response = d.NonEmpty()
		}
	case KindAbort:
		t.Final = d.Bool()
	}
}

// AppendPrepare appends what DecodePrepare reads.
func AppendPrepare(dst []byte, p *Prepare) []byte {
	flags := codec.BoolByte(p.Ordered) * prepareOrdered
	flags |= codec.BoolByte(p.HasElse) * prepareElse
	flags |= codec.BoolByte(p.IdempotencyKey != nil) * prepareIdempotencyKey
	flags |= codec.BoolByte(p.Others != 0) * prepareOthers
	flags |= codec.BoolByte(p.ListBytes != 0) * prepareListBytes
	flags |= codec.BoolByte(p.Protects) * prepareProtects
	flags |= p.Space.prepareFlags()
	dst = append(dst, byte(p.RejectReason), flags, byte(p.Protocol))
	if p.Others != 0 {
		dst = append(dst, byte(p.Others))
	}
	if p.ListBytes != 0 {
		dst = binary.AppendUvarint(dst, uint64(p.ListBytes))
	}
	dst = binary.AppendUvarint(dst, uint64(p.StartTS))
	dst = binary.AppendUvarint(dst, uint64(p.Partitions))
	dst = appendNumbers(dst, p.Participants)
	if p.IdempotencyKey != nil {
		dst = append(append(dst, p.IdempotencyKey.Hash[:]...), p.IdempotencyKey.BodyHash[:]...)
	}
	dst = binary.AppendUvarint(dst, uint64(len(p.If)))
	for i := range p.If {
		dst = appendTxnCondition(dst, &p.If[i])
	}
	dst = appendTxnOps(dst, p.Then)
	if p.HasElse {
		dst = appendTxnOps(dst, p.Else)
	}
	return dst
}

// prepareHead reads the fields before the participants.
func (d *Decoder) prepareHead(p *Prepare) (flags byte) {
	p.RejectReason = Reason(d.Enum(byte(ReasonDiskFull)))
	flags = d.Byte()
	p.Ordered, p.HasElse, p.Protects = flags&prepareOrdered != 0, flags&prepareElse != 0, flags&prepareProtects != 0
	p.Protocol = Protocol(d.Enum(byte(ThreePhase)))
	if p.Space = spaceIn(flags); p.Space.prepareFlags() != flags&(prepareRenews|prepareDeletes) {
		d.Fail(errors.New("a transaction cannot both renew keys and only delete"))
	}
	p.Others, p.ListBytes = 0, 0
	if flags&prepareOthers != 0 {
		if p.Others = OtherVotes(d.Flags(byte(allOtherVotes))); p.Others&OthersVoted == 0 {
			d.Fail(errors.New("the last agent needs the other votes"))
		}
	}
	if flags&prepareListBytes != 0 {
		if p.ListBytes = d.Uint32(); p.ListBytes == 0 {
			d.Fail(codec.ErrEmpty)
		}
	}
	p.StartTS = Millis(d.Uvarint())
	p.Partitions = d.Uint32()
	return flags
}

func (d *Decoder) prepare(p *Prepare) {
	flags := d.prepareHead(p)
	p.Participants = d.participants(p.Participants)
	if flags&prepareIdempotencyKey != 0 {
		p.IdempotencyKey = d.idempotencyKey()
	}
	p.If = codec.Resize(p.If, d.items())
	for i := range p.If {
		p.If[i] = TxnCondition{}
		d.txnCondition(&p.If[i])
	}
	p.Then = d.txnOps(p.Then)
	if p.HasElse {
		p.Else = d.txnOps(p.Else)
	}
}

// PrepareBody returns the encoded Prepare in an encoded prepare. In a single, the beginning of a response may follow it.
func PrepareBody(cmd []byte) []byte { return cmd[rejectReasonOffset:] }

// DecodePrepare decodes what PrepareBody returned. It aliases b.
func DecodePrepare(b []byte) (*Prepare, error) {
	d := NewDecoder(b)
	p := new(Prepare)
	d.prepare(p)
	return p, d.Finish()
}

// participants decodes a list into the given memory if it suffices.
func (d *Decoder) participants(memory []ring.PartitionID) []ring.PartitionID {
	ps := codec.Resize(memory, d.Count(1))
	for i := range ps {
		ps[i] = d.Partition()
	}
	return ps
}

func (d *Decoder) idempotencyKey() *IdempotencyKey {
	t := new(IdempotencyKey)
	d.Fixed(t.Hash[:])
	d.Fixed(t.BodyHash[:])
	return t
}

// AppendBallot appends the encoding of b.
func AppendBallot(dst []byte, b Ballot) []byte {
	dst = binary.AppendUvarint(dst, b.Round)
	dst = binary.AppendUvarint(dst, uint64(b.Node))
	return binary.AppendUvarint(dst, b.Nonce)
}

// Ballot reads what AppendBallot wrote.
func (d *Decoder) Ballot() Ballot {
	return Ballot{Round: d.Uvarint(), Node: ring.NodeID(d.Uint32()), Nonce: d.Uvarint()}
}

// Decision reads a decision.
func (d *Decoder) Decision() Decision { return Decision(d.Enum(byte(DecideAbort))) }
