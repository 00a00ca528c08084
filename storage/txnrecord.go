package storage

import (
	"encoding/binary"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/locktable"
)

// txnRecord is a participant's record of one transaction (section 2 of the protocol), in memory. Its body is only in the
// engine: the Prepare of a YES, and the relevant part of the vote of a COMMITTED.
type txnRecord struct {
	id       command.TxnID
	attempt  command.Attempt // highest seen, Sealed for ∞
	state    command.TxnState
	protocol command.Protocol // 0 if the prepare never arrived
	primary  ring.PartitionID
	reason   command.Reason   // NO
	decision command.Decision // COMMITTED
	order    uint64           // YES: index of the entry with the vote
	version  command.Version  // YES: reserved for its writes; 0 if it writes nothing
	cost     uint64           // YES: upper bound of what its Commit adds to a batch, without the response
	votedAt  command.Millis   // YES that sets a punctual TTL: the partition clock at the vote
	acceptor acceptor         // YES in 3pc
	body     uint64           // length of the body, 0 if none
	stored   bool             // the engine has the record

	inDoubt         *command.InDoubtTxn // YES, and COMMITTED without the response for its idempotency key
	idempotencyHash [16]byte            // COMMITTED without the response: where that is stored
	locks           []locktable.Held    // YES
	buf             *prepareBuf         // YES: its evaluation; nil if that must be repeated
}

// acceptor is the participant's part of the agreement in 3pc (R8). The zero acceptor has promised the coordinator's ballot.
type acceptor struct {
	promised, acceptedAt command.Ballot
	accepted             command.Decision
}

// maxInlineBody is the length up to which a body is stored with the record. That saves a write for most transactions, and a
// promise does not rewrite a long body.
const maxInlineBody = 4 << 10

func (r *txnRecord) chunked() bool { return r.body > maxInlineBody }

// chunkCount returns the number of chunks of the body, 0 if it is stored with the record.
func (r *txnRecord) chunkCount() uint32 {
	if !r.chunked() {
		return 0
	}
	return layout.ChunkCount(r.body)
}

// final reports whether the record can only be removed.
func (r *txnRecord) final() bool { return r.state == command.TxnNo || r.state == command.TxnCommitted }

// lacksResponse reports whether the record must stay until the response for its idempotency key is stored (R9).
func (r *txnRecord) lacksResponse() bool { return r.state == command.TxnCommitted && r.inDoubt != nil }

// txnFormat is the format of a record. Format 1 had the time at which the record became final.
const txnFormat = 2

// The flags of a record. The numbers are on disk: append only.
const (
	txnLacksResponse = 1 << iota
	txnAcceptor
	txnVotedAt // since level 12
	txnFlags   = txnLacksResponse | txnAcceptor | txnVotedAt
)

// appendTxnRecord appends the encoding of r without the body.
func appendTxnRecord(dst []byte, r *txnRecord) []byte {
	flags := codec.BoolByte(r.lacksResponse())*txnLacksResponse | codec.BoolByte(r.acceptor != acceptor{})*txnAcceptor |
		codec.BoolByte(r.votedAt != 0)*txnVotedAt
	dst = append(dst, txnFormat, flags, byte(r.state), byte(r.protocol), byte(r.reason), byte(r.decision))
	for _, v := range [...]uint64{
		uint64(r.attempt), uint64(r.primary), r.order, uint64(r.version), r.cost,
	} {
		dst = binary.AppendUvarint(dst, v)
	}
	if flags&txnAcceptor != 0 {
		dst = command.AppendBallot(dst, r.acceptor.promised)
		dst = append(command.AppendBallot(dst, r.acceptor.acceptedAt), byte(r.acceptor.accepted))
	}
	if flags&txnLacksResponse != 0 {
		dst = command.AppendInDoubtTxn(append(dst, r.idempotencyHash[:]...), r.inDoubt)
	}
	if flags&txnVotedAt != 0 {
		dst = binary.AppendUvarint(dst, uint64(r.votedAt))
	}
	return binary.AppendUvarint(dst, r.body)
}

// maxTxnRecordBytes is an upper bound of appendTxnRecord for n participants.
func maxTxnRecordBytes(n int) int { return 256 + 3*n }

// decodeTxnRecord decodes a record. inline is the body if it is stored with the record; it aliases the input.
func decodeTxnRecord(id command.TxnID, value []byte) (r txnRecord, inline []byte, err error) {
	d := command.NewDecoder(value)
	if d.Byte() != txnFormat {
		d.Fail(codec.ErrFormat)
	}
	flags := d.Flags(txnFlags)
	r = txnRecord{
		id:       id,
		stored:   true,
		state:    command.TxnState(d.Enum(byte(command.TxnCommitted))),
		protocol: command.Protocol(d.Enum(byte(command.ThreePhase))),
		reason:   command.Reason(d.Enum(byte(command.ReasonSuspended))),
		decision: d.Decision(),
		attempt:  command.Attempt(d.Uint32()),
		primary:  d.Partition(),
		order:    d.Uvarint(),
		version:  command.Version(d.Uvarint()),
		cost:     d.Uvarint(),
	}
	if flags&txnAcceptor != 0 {
		r.acceptor = acceptor{promised: d.Ballot(), acceptedAt: d.Ballot(), accepted: d.Decision()}
	}
	if flags&txnLacksResponse != 0 {
		d.Fixed(r.idempotencyHash[:])
		r.inDoubt = d.InDoubtTxn()
	}
	if flags&txnVotedAt != 0 {
		r.votedAt = command.Millis(d.Uvarint())
	}
	r.body = d.Uvarint()
	if !r.chunked() {
		inline, d.Rest = d.Rest, nil
	}
	err = d.Finish()
	if err != nil || r.state == command.TxnAbsent || r.body > engine.MaxApplyBytes || !r.chunked() && uint64(len(inline)) != r.body {
		return txnRecord{}, nil, engine.Corruptf("record of transaction %v: %v", id, err)
	}
	return r, inline, nil
}

// decodePrepare decodes the body of a YES. The result aliases it.
func decodePrepare(id command.TxnID, body []byte) (*command.Prepare, error) {
	p, err := command.DecodePrepare(body)
	if err != nil {
		return nil, engine.Corruptf("prepared part of transaction %v: %v", id, err)
	}
	return p, nil
}

// decodeTxnVote decodes the body of a COMMITTED. The result aliases it.
func decodeTxnVote(id command.TxnID, body []byte) (*command.Vote, error) {
	v, err := command.DecodeVote(body)
	if err != nil {
		return nil, engine.Corruptf("vote of transaction %v: %v", id, err)
	}
	return v, nil
}

// newInDoubt returns the description of a transaction for recoveries and lock queues.
func newInDoubt(id command.TxnID, a command.Attempt, primary ring.PartitionID, p *command.Prepare) *command.InDoubtTxn {
	both := new(struct {
		open command.InDoubtTxn
		few  [4]ring.PartitionID // suffices for most transactions
	})
	both.open = command.InDoubtTxn{
		ID: id, Attempt: a, Protocol: p.Protocol, Primary: primary, Participants: append(both.few[:0], p.Participants...),
		HasIdempotencyKey: p.IdempotencyKey != nil, StartTS: p.StartTS, Ordered: p.Ordered,
	}
	return &both.open
}

// writeRecord stores r with a new body. was is the number of chunks of the old body.
func (p *Partition) writeRecord(b engine.Batch, r *txnRecord, body []byte, was uint32) error {
	r.body = uint64(len(body))
	key := func(chunk uint32) []byte { return layout.TxnChunkKey(p.id, r.id, chunk) }
	inline := body
	if r.chunked() {
		inline = nil
		if err := layout.SetChunks(b, key, body); err != nil {
			return err
		}
	}
	if err := layout.DeleteChunks(b, key, r.chunkCount(), was); err != nil {
		return err
	}
	return p.setRecord(b, r, inline)
}

// setRecord stores r without the chunks of its body.
func (p *Partition) setRecord(b engine.Batch, r *txnRecord, inline []byte) error {
	n := 0
	if r.inDoubt != nil {
		n = len(r.inDoubt.Participants)
	}
	p.buf.key = layout.AppendTxnKey(p.buf.key[:0], p.id, layout.BucketTxn, r.id)
	p.buf.value = append(appendTxnRecord(slices.Grow(p.buf.value[:0], maxTxnRecordBytes(n)+len(inline)), r), inline...)
	if r.stored {
		return b.Set(p.buf.key, p.buf.value)
	}
	r.stored = true
	return b.Create(p.buf.key, p.buf.value)
}

// rewriteRecord stores r with an unchanged body.
func (p *Partition) rewriteRecord(b engine.Batch, r *txnRecord) error {
	if r.chunked() {
		return p.setRecord(b, r, nil)
	}
	body, err := readBody(b, p.id, r)
	if err != nil {
		return err
	}
	return p.setRecord(b, r, body)
}

// readBody returns the body of r. It may alias what from returned.
func readBody(from engine.Reader, id ring.PartitionID, r *txnRecord) ([]byte, error) {
	if r.body == 0 {
		return nil, nil
	}
	if r.chunked() {
		return layout.ReadChunks(from, func(chunk uint32) []byte { return layout.TxnChunkKey(id, r.id, chunk) }, r.body)
	}
	value, err := from.Get(layout.TxnKey(id, r.id))
	if err != nil {
		return nil, layout.Missing(err, id, layout.TxnKey(id, r.id))
	}
	_, inline, err := decodeTxnRecord(r.id, value)
	return inline, err
}
