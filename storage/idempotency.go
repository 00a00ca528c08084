package storage

import (
	"encoding/binary"
	"errors"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// IdempotencyTTL is how long an idempotency key is stored after the commit, on the partition clock.
const IdempotencyTTL command.Millis = 24 * 60 * 60 * 1000

// idempotencyRecord is the record of an idempotency key: the transaction that committed with it, and its response.
type idempotencyRecord struct {
	hash      [16]byte
	bodyHash  [32]byte // of the request
	txn       command.TxnID
	expiresAt command.Millis
	response  uint64 // length; 0 until the response is known
}

const idempotencyFormat = 1

func (r *idempotencyRecord) chunkCount() uint32 {
	if r.response <= maxInlineBody {
		return 0
	}
	return layout.ChunkCount(r.response)
}

// appendIdempotency appends the encoding of r without the response.
func appendIdempotency(dst []byte, r *idempotencyRecord) []byte {
	dst = append(append(dst, idempotencyFormat), r.bodyHash[:]...)
	dst = binary.AppendUvarint(command.AppendTxnID(dst, r.txn), uint64(r.expiresAt))
	return binary.AppendUvarint(dst, r.response)
}

func decodeIdempotency(key [16]byte, value []byte) (r idempotencyRecord, inline []byte, err error) {
	d := command.NewDecoder(value)
	if d.Byte() != idempotencyFormat {
		d.Fail(codec.ErrFormat)
	}
	r.hash = key
	d.Fixed(r.bodyHash[:])
	r.txn, r.expiresAt, r.response = d.TxnID(), command.Millis(d.Uvarint()), d.Uvarint()
	if r.chunkCount() == 0 {
		inline, d.Rest = d.Rest, nil
	}
	err = d.Finish()
	if err != nil || r.response > command.MaxResponseBytes || r.chunkCount() == 0 && uint64(len(inline)) != r.response {
		return idempotencyRecord{}, nil, engine.Corruptf("record of idempotency key %x: %v", key, err)
	}
	return r, inline, nil
}

// readIdempotency returns the record of an idempotency key. inline is the response if it is stored with the record.
func readIdempotency(from engine.Reader, id ring.PartitionID, key [16]byte) (r idempotencyRecord, inline []byte, found bool,
	err error) {
	value, err := from.Get(layout.IdempotencyKey(id, key))
	if err != nil {
		if errors.Is(err, engine.ErrNotFound) {
			err = nil
		}
		return idempotencyRecord{}, nil, false, err
	}
	r, inline, err = decodeIdempotency(key, value)
	return r, inline, err == nil, err
}

// readResponse returns the response of r. The caller may keep it.
func readResponse(from engine.Reader, id ring.PartitionID, r *idempotencyRecord, inline []byte) ([]byte, error) {
	if r.chunkCount() == 0 {
		return append([]byte(nil), inline...), nil
	}
	return layout.ReadChunks(from, func(chunk uint32) []byte { return layout.ResponseChunkKey(id, r.hash, chunk) }, r.response)
}

// ReadKeyRecord returns what is stored for an idempotency key. A BodyHash of zeros, which no request has, matches every record. Builds up
// to 0.5.0 answer KeyReused to it.
func ReadKeyRecord(from engine.Reader, id ring.PartitionID, t *command.IdempotencyKey) (command.KeyRecord, error) {
	r, inline, found, err := readIdempotency(from, id, t.Hash)
	switch {
	case err != nil || !found:
		return command.KeyRecord{}, err
	case r.bodyHash != t.BodyHash && t.BodyHash != [32]byte{}:
		return command.KeyRecord{Use: command.KeyReused}, nil
	case r.response == 0:
		return command.KeyRecord{Use: command.KeyBusy}, nil
	}
	response, err := readResponse(from, id, &r, inline)
	return command.KeyRecord{Use: command.KeyAnswered, Response: response}, err
}

// StoredResponse returns the stored response for a repeated request. It is nil if there is none, if it is not stored yet, or if
// the key was used with another body.
func StoredResponse(from engine.Reader, id ring.PartitionID, t *command.IdempotencyKey) ([]byte, error) {
	r, inline, found, err := readIdempotency(from, id, t.Hash)
	if err != nil || !found || r.bodyHash != t.BodyHash || r.response == 0 {
		return nil, err
	}
	return readResponse(from, id, &r, inline)
}

// writeIdempotency stores r with its response, in place of a record without one.
func (p *Partition) writeIdempotency(b engine.Batch, r *idempotencyRecord, response []byte) error {
	r.response = uint64(len(response))
	if r.chunkCount() > 0 {
		if err := layout.SetChunks(b, func(chunk uint32) []byte { return layout.ResponseChunkKey(p.id, r.hash, chunk) },
			response); err != nil {
			return err
		}
		response = nil
	}
	value := appendIdempotency(make([]byte, 0, 128+len(response)), r)
	return b.Set(layout.IdempotencyKey(p.id, r.hash), append(value, response...))
}

// idempotencyCost is an upper bound of what a commit adds to a batch for an idempotency key, without the response.
func idempotencyCost(participants int) int {
	return 2*layout.WriteCost(8+16) + 128 + maxTxnRecordBytes(participants)
}

// responseCost is an upper bound of what storing a response adds to a batch.
func responseCost(response int) int {
	if response == 0 {
		return 0
	}
	return response + (2+response/engine.MaxValueBytes+1)*layout.WriteCost(layout.TxnIDBytes+4)
}

// idempotencyObjection returns why a transaction with this idempotency key cannot be prepared, nil if it can (section 5).
func (a *txnApplier) idempotencyObjection(t *command.IdempotencyKey) (*command.TxnReply, error) {
	if holder, held := a.p.locks.Holder(command.IdempotencySpace, t.Hash[:], true, a.t.ID); held {
		no := a.voteNoReply(command.ReasonIdempotencyKeyBusy)
		no.Holder = holder
		return no, nil
	}
	r, inline, found, err := readIdempotency(a.b, a.p.id, t.Hash)
	switch {
	case err != nil || !found:
		return nil, err
	case r.bodyHash != t.BodyHash:
		return a.voteNoReply(command.ReasonIdempotencyKeyReused), nil
	case r.response == 0:
		no := a.voteNoReply(command.ReasonIdempotencyKeyBusy)
		no.Holder = a.p.waitingForResponse(r.txn)
		return no, nil
	}
	no := a.voteNoReply(command.ReasonIdempotencyKeyAnswered)
	no.Response, err = readResponse(a.b, a.p.id, &r, inline)
	return no, err
}

// waitingForResponse returns the transaction whose response is not stored yet.
func (p *Partition) waitingForResponse(t command.TxnID) *command.InDoubtTxn {
	if r := p.txns.node(t.Node).incarnation(t.Incarnation).record(t.Seq); r != nil && r.inDoubt != nil {
		return r.inDoubt
	}
	return &command.InDoubtTxn{ID: t}
}

// storedResponse returns the stored response for the command's idempotency key, nil if there is none any more.
func (a *txnApplier) storedResponse() ([]byte, error) {
	if a.t.Prepare.IdempotencyKey == nil {
		return nil, nil
	}
	r, inline, found, err := readIdempotency(a.b, a.p.id, a.t.Prepare.IdempotencyKey.Hash)
	if err != nil || !found || r.bodyHash != a.t.Prepare.IdempotencyKey.BodyHash {
		return nil, err
	}
	return readResponse(a.b, a.p.id, &r, inline)
}

// storeIdempotency stores the idempotency key of the transaction, which is being committed. Without a response, the transaction
// counts as unfinished until a Commit brings one.
func (a *txnApplier) storeIdempotency(prepare *command.Prepare, response []byte) error {
	p, r := a.p, a.rec
	due := p.meta.Clock + IdempotencyTTL
	p.nextIdempotencyExpiry = min(p.nextIdempotencyExpiry, due)
	if err := a.b.Set(layout.IdempotencyExpiryKey(p.id, due, prepare.IdempotencyKey.Hash[:]), nil); err != nil {
		return err
	}
	if len(response) == 0 {
		r.idempotencyHash = prepare.IdempotencyKey.Hash
		r.inDoubt = newInDoubt(r.id, r.attempt, r.primary, prepare)
		r.inDoubt.Decision = r.decision
	}
	return p.writeIdempotency(a.b, &idempotencyRecord{hash: prepare.IdempotencyKey.Hash,
		bodyHash: prepare.IdempotencyKey.BodyHash, txn: r.id, expiresAt: due}, response)
}

// storeResponse stores the response that a Commit brings for a record without one, and acknowledges.
func (a *txnApplier) storeResponse() (*command.TxnReply, error) {
	r := a.rec
	if !r.lacksResponse() || len(a.t.Response) == 0 {
		return a.ack(), nil
	}
	tok, _, found, err := readIdempotency(a.b, a.p.id, r.idempotencyHash)
	if err != nil {
		return nil, err
	}
	if found && tok.txn == r.id {
		if err := a.p.writeIdempotency(a.b, &tok, a.t.Response); err != nil {
			return nil, err
		}
	}
	r.inDoubt, r.idempotencyHash = nil, [16]byte{}
	return a.ack(), a.p.rewriteRecord(a.b, r)
}

// gcIdempotency removes expired idempotency keys.
func (p *Partition) gcIdempotency(g *budget) error {
	if g.spent() || p.nextIdempotencyExpiry > p.meta.Clock {
		return nil
	}
	due, err := p.expiredIdempotency(g.b, g.left)
	if err != nil {
		return err
	}
	for _, d := range due {
		if g.spent() {
			break
		}
		if err := p.removeIdempotency(g.b, d); err != nil {
			return err
		}
		g.left--
	}
	p.nextIdempotencyExpiry, err = firstIdempotencyExpiry(g.b, p.id, p.nextIdempotencyExpiry)
	return err
}

func (p *Partition) expiredIdempotency(r engine.Reader, limit int) ([]layout.IdempotencyExpiry, error) {
	var due []layout.IdempotencyExpiry
	start, end := layout.IdempotencyExpiryKey(p.id, p.nextIdempotencyExpiry, nil), layout.IdempotencyExpiryKey(p.id,
		p.meta.Clock+1, nil)
	err := r.Scan(start, end, true, func(k, _ []byte) (bool, error) {
		d, err := layout.SplitIdempotencyExpiryKey(k)
		due = append(due, d)
		return len(due) < limit, err
	})
	return due, err
}

func (p *Partition) removeIdempotency(b engine.Batch, d layout.IdempotencyExpiry) error {
	r, _, found, err := readIdempotency(b, p.id, d.Hash)
	if err != nil {
		return err
	}
	if !found || r.expiresAt != d.At {
		return engine.Corruptf("partition %d idempotency key %x: the index says that it expires at %d, its record at %d", p.id,
			d.Hash, d.At, r.expiresAt)
	}
	if err := layout.DeleteChunks(b, func(chunk uint32) []byte { return layout.ResponseChunkKey(p.id, d.Hash, chunk) }, 0,
		r.chunkCount()); err != nil {
		return err
	}
	if err := b.Delete(layout.IdempotencyExpiryKey(p.id, d.At, d.Hash[:])); err != nil {
		return err
	}
	return b.Delete(layout.IdempotencyKey(p.id, d.Hash))
}

// firstIdempotencyExpiry returns the first expiry time of an idempotency key at or after from.
func firstIdempotencyExpiry(r engine.Reader, id ring.PartitionID, from command.Millis) (command.Millis, error) {
	first := layout.Never
	if from == layout.Never {
		return first, nil
	}
	_, end := layout.BucketRange(id, layout.BucketIdempotencyExpiry)
	err := r.Scan(layout.IdempotencyExpiryKey(id, from, nil), end, true, func(k, _ []byte) (bool, error) {
		d, err := layout.SplitIdempotencyExpiryKey(k)
		first = d.At
		return false, err
	})
	return first, err
}

// ScanResponses returns idempotency keys with their responses, from a hash on, until they have maxBytes. The response is empty if it
// is not stored yet. TTL is the expiry time on the partition clock. next is the hash to continue from, nil at the end.
func ScanResponses(r engine.Reader, id ring.PartitionID, from []byte, maxBytes int) (found []command.RestoredResponse, next []byte, err error) {
	start, end := layout.BucketRange(id, layout.BucketIdempotencyKey)
	size := 0
	err = r.Scan(append(start, from...), end, false, func(k, value []byte) (bool, error) {
		var hash [16]byte
		copy(hash[:], k[layout.PrefixBytes:])
		if size >= maxBytes {
			next = hash[:]
			return false, nil
		}
		rec, inline, err := decodeIdempotency(hash, value)
		if err != nil {
			return false, err
		}
		f := command.RestoredResponse{IdempotencyKey: command.IdempotencyKey{Hash: hash, BodyHash: rec.bodyHash}, TTL: rec.expiresAt}
		f.Response, err = readResponse(r, id, &rec, inline)
		found = append(found, f)
		size += 64 + len(f.Response)
		return true, err
	})
	return found, next, err
}
