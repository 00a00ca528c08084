package storage

import (
	"cmp"
	"errors"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/lease"
)

// lookAhead is how many entries of an index VerifyCommand reads beyond those that a command needs. Commands ahead of it in the log may
// delete some, so that it reads further.
const lookAhead = 64

// VerifyCommand reads what an encoded command would read if it were applied now, apart from its ranges (VerifyRanges), and changes nothing.
// It returns ErrCorrupt if that is damaged. With values it also reads the values that the command replaces. r must show the last applied entry.
func (p *Partition) VerifyCommand(r engine.Reader, data []byte, values bool) (err error) {
	items := valueVerifier{r: r, id: p.id}
	h, malformed := command.Inspect(data, func(space command.LockSpace, key []byte, exclusive bool) {
		switch {
		case err != nil:
		case space == command.ItemSpace && (values || !exclusive):
			err = items.verify(key)
		default:
			err = p.verifyName(r, space, key)
		}
	})
	switch {
	case err != nil || malformed != nil, h.Kind == command.KindPut, h.Kind == command.KindDelete: // a malformed command reads nothing
		return err
	case command.IsTxn(h.Kind):
		return cmp.Or(items.verifyChanged(&h, data), p.verifyRecord(r, &h))
	}
	if c, malformed := command.Decode(data); malformed == nil {
		return p.verifyOther(r, &c)
	}
	return nil
}

// verifyName reads the record of a lease or an idempotency key, or that of a key without its value.
func (p *Partition) verifyName(r engine.Reader, space command.LockSpace, name []byte) (err error) {
	switch space {
	case command.ItemSpace:
		return VerifyKey(r, p.id, name)
	case command.LeaseSpace:
		_, err = lease.FencingToken(r, p.id, name)
	case command.IdempotencySpace:
		rec, inline, _, failed := readIdempotency(r, p.id, [16]byte(name))
		if err = failed; err == nil && rec.chunkCount() > 0 {
			_, err = readResponse(r, p.id, &rec, inline)
		}
	}
	return err
}

// valueVerifier reads the values of one command. It reads a long one only once, since a transaction may name its key 1,024 times.
type valueVerifier struct {
	r    engine.Reader
	id   ring.PartitionID
	long map[string]bool // the keys of the values with chunks that it has read
}

func (v *valueVerifier) verify(key []byte) error {
	if v.long[string(key)] {
		return nil
	}
	it, err := Get(v.r, v.id, key)
	if errors.Is(err, engine.ErrNotFound) {
		return nil
	}
	if layout.IsChunked(uint64(len(it.Value))) {
		if v.long == nil {
			v.long = make(map[string]bool)
		}
		v.long[string(key)] = true
	}
	return err
}

// verifyChanged reads the values of the operations that both read and write their key.
func (v *valueVerifier) verifyChanged(h *command.Header, data []byte) (err error) {
	if h.Kind != command.KindPrepare && h.Kind != command.KindSingle {
		return nil
	}
	_, _, _ = command.VisitOps(data, func(_ int, op command.TxnOp) { // Inspect has decoded the same
		if err == nil && op.Kind.Traits().Modifies() {
			err = v.verify(op.Key)
		}
	})
	return err
}

// verifyRecord reads what a command needs of its transaction's earlier vote. An abort needs nothing, so it can release the locks of a vote
// that cannot be read.
func (p *Partition) verifyRecord(r engine.Reader, h *command.Header) error {
	rec := p.txns.node(h.ID.Node).incarnation(h.ID.Incarnation).record(h.ID.Seq)
	switch {
	case rec == nil, h.Kind == command.KindAbort:
	case rec.state == command.TxnYes && rec.buf == nil:
		prepare, err := p.readPrepare(r, rec)
		if err != nil {
			return err
		}
		return (&evaluation{read: &partitionSource{r, p}, prepare: prepare}).evalBoth()
	case rec.state == command.TxnCommitted && h.Kind != command.KindCommit:
		_, err := readBody(r, p.id, rec)
		return err
	case rec.lacksResponse():
		return p.verifyName(r, command.IdempotencySpace, rec.idempotencyHash[:])
	}
	return nil
}

// verifyOther verifies the commands that name no key. For the expiry of leases it reads as much as MaxExpire of them need, since leaders
// propose several such commands together.
func (p *Partition) verifyOther(r engine.Reader, c *command.Command) error {
	switch c.Kind {
	case command.KindRenewLease:
		return p.verifyName(r, command.LeaseSpace, c.Lease.Name)
	case command.KindExpireLeases:
		return p.leases.VerifyExpire(r, max(c.Clock, p.meta.Clock), MaxExpire, lookAhead)
	case command.KindExpire:
		if p.nextExpiry != layout.Never {
			return p.verifyExpiries(r, p.firstUnexpired(p.nextExpiry), c.Clock, int(min(c.Limit, MaxExpire)))
		}
	case command.KindPurge:
		if p.oldestExpired != layout.Never {
			due := int(min(c.Limit, MaxPurge)) + len(p.deferred)
			return p.verifyExpiries(r, layout.ExpiryKey(p.id, p.oldestExpired, nil), p.meta.ExpiryThreshold.At+1, due)
		}
	case command.KindGC:
		until := max(c.Clock, p.meta.Clock)
		return cmp.Or(p.verifyPastDecisions(r, until), p.verifyIdempotencyExpiries(r, until))
	}
	return nil
}

// verifyExpiries reads the expiry index from start on: at most so many entries that are due, and some more.
func (p *Partition) verifyExpiries(r engine.Reader, start []byte, until command.Millis, due int) error {
	_, end := layout.BucketRange(p.id, layout.BucketExpiry)
	more := lookAhead
	return r.Scan(start, end, false, func(k, value []byte) (bool, error) {
		at, key, err := layout.SplitExpiryKey(k)
		if due--; err != nil || at > until || due < 0 {
			more--
			return more > 0, err
		}
		_, err = p.lengthOf(r, key, value)
		return true, err
	})
}

func (p *Partition) verifyPastDecisions(r engine.Reader, until command.Millis) error {
	for _, n := range p.txns.nodes {
		for _, i := range n.incarnations {
			for pd, left := i.oldest, MaxGC; left > 0 && pd.expiresAt() <= until; left-- {
				var err error
				if pd, err = readPastDecisions(r, p.id, i.id(pd.last+1)); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (p *Partition) verifyIdempotencyExpiries(r engine.Reader, until command.Millis) error {
	if p.nextIdempotencyExpiry > until {
		return nil
	}
	_, end := layout.BucketRange(p.id, layout.BucketIdempotencyExpiry)
	left := MaxGC
	return r.Scan(layout.IdempotencyExpiryKey(p.id, p.nextIdempotencyExpiry, nil), end, true, func(k, _ []byte) (bool, error) {
		d, err := layout.SplitIdempotencyExpiryKey(k)
		if left--; err != nil || d.At > until || left < 0 {
			return false, err
		}
		_, _, _, err = readIdempotency(r, p.id, d.Hash)
		return true, err
	})
}
