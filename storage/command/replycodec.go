package command

import (
	"encoding/binary"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
)

// The flags of a TxnReply. The numbers travel between nodes: append only.
const (
	replySealed = 1 << iota
	replySuperseded
	replyVote
	replyHolder
	replyAnswer
	replyBallots
	replyOpen
	replyAlarm
)

func appendReply(dst []byte, r *TxnReply) []byte {
	ballots := r.Ballot != Ballot{} || r.Accepted != Undecided || r.AcceptedAt != Ballot{}
	flags := codec.BoolByte(r.Sealed)*replySealed | codec.BoolByte(r.Superseded)*replySuperseded |
		codec.BoolByte(r.Vote != nil)*replyVote | codec.BoolByte(r.Holder != nil)*replyHolder |
		codec.BoolByte(len(r.Response) > 0)*replyAnswer | codec.BoolByte(ballots)*replyBallots |
		codec.BoolByte(len(r.InDoubt) > 0)*replyOpen | codec.BoolByte(r.Alarm != "")*replyAlarm
	dst = append(dst, byte(r.Kind), flags, byte(r.Reason), byte(r.Decision))
	dst = binary.AppendUvarint(dst, uint64(r.Attempt))
	if r.Vote != nil {
		dst = AppendVote(dst, r.Vote)
	}
	if r.Holder != nil {
		dst = AppendInDoubtTxn(dst, r.Holder)
	}
	if len(r.Response) > 0 {
		dst = codec.AppendBytes(dst, r.Response)
	}
	if ballots {
		dst = append(AppendBallot(dst, r.Ballot), byte(r.Accepted))
		dst = AppendBallot(dst, r.AcceptedAt)
	}
	if len(r.InDoubt) > 0 {
		dst = binary.AppendUvarint(dst, uint64(len(r.InDoubt)))
		for _, o := range r.InDoubt {
			dst = AppendInDoubtTxn(dst, o)
		}
	}
	if r.Alarm != "" {
		dst = codec.AppendBytes(dst, []byte(r.Alarm))
	}
	return dst
}

func (d *Decoder) reply() *TxnReply {
	r := &TxnReply{Kind: ReplyKind(d.Enum(byte(ReplyAbsent)))}
	flags := d.Byte()
	r.Sealed, r.Superseded = flags&replySealed != 0, flags&replySuperseded != 0
	r.Reason = Reason(d.Enum(byte(ReasonSuspended)))
	r.Decision = d.Decision()
	r.Attempt = Attempt(d.Uint32())
	if flags&replyVote != 0 {
		r.Vote = d.vote()
	}
	if flags&replyHolder != 0 {
		r.Holder = d.InDoubtTxn()
	}
	if flags&replyAnswer != 0 {
		r.Response = d.NonEmpty()
	}
	if flags&replyBallots != 0 {
		d.ballots(r)
	}
	if flags&replyOpen != 0 {
		r.InDoubt = d.inDoubtTxns()
	}
	if flags&replyAlarm != 0 {
		r.Alarm = string(d.NonEmpty())
	}
	return r
}

func (d *Decoder) ballots(r *TxnReply) {
	r.Ballot = d.Ballot()
	r.Accepted = d.Decision()
	r.AcceptedAt = d.Ballot()
	if (r.Ballot == Ballot{}) && r.Accepted == Undecided && (r.AcceptedAt == Ballot{}) {
		d.Fail(codec.ErrEmpty)
	}
}

func (d *Decoder) inDoubtTxns() []*InDoubtTxn {
	n := d.Count(1)
	if n == 0 {
		d.Fail(codec.ErrEmpty)
	}
	var open []*InDoubtTxn
	for range n {
		open = append(open, d.InDoubtTxn())
	}
	return open
}

// The flags of an InDoubtTxn. The numbers travel between nodes and are on disk: append only.
const (
	openToken = 1 << iota
	openOrdered
	openFlags = openToken | openOrdered
)

// AppendInDoubtTxn appends the encoding of o.
func AppendInDoubtTxn(dst []byte, o *InDoubtTxn) []byte {
	dst = append(dst, codec.BoolByte(o.HasIdempotencyKey)*openToken|codec.BoolByte(o.Ordered)*openOrdered, byte(o.Protocol),
		byte(o.Decision))
	dst = AppendTxnID(dst, o.ID)
	dst = binary.AppendUvarint(dst, uint64(o.Attempt))
	dst = binary.AppendUvarint(dst, uint64(o.Primary))
	dst = binary.AppendUvarint(dst, uint64(o.StartTS))
	return appendNumbers(dst, o.Participants)
}

// InDoubtTxn reads what AppendInDoubtTxn wrote.
func (d *Decoder) InDoubtTxn() *InDoubtTxn {
	flags := d.Flags(openFlags)
	return &InDoubtTxn{
		HasIdempotencyKey: flags&openToken != 0,
		Ordered:           flags&openOrdered != 0,
		Protocol:          Protocol(d.Enum(byte(ThreePhase))),
		Decision:          d.Decision(),
		ID:                d.TxnID(),
		Attempt:           Attempt(d.Uint32()),
		Primary:           d.Partition(),
		StartTS:           Millis(d.Uvarint()),
		Participants:      d.participants(nil),
	}
}

// AppendTxnID appends the encoding of t.
func AppendTxnID(dst []byte, t TxnID) []byte {
	dst = binary.AppendUvarint(dst, uint64(t.Node))
	dst = binary.AppendUvarint(dst, uint64(t.Incarnation))
	return binary.AppendUvarint(dst, t.Seq)
}

// TxnID reads what AppendTxnID wrote.
func (d *Decoder) TxnID() TxnID {
	return TxnID{Node: ring.NodeID(d.Uint32()), Incarnation: d.Uint32(), Seq: d.Uvarint()}
}
