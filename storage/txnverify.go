package storage

import (
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// txnVerifier checks the stored transactions of a partition for contradictions.
type txnVerifier struct {
	r      engine.Reader
	id     ring.PartitionID
	meta   *layout.Meta
	p      *Partition // newly opened, which has checked that no locks conflict (I12)
	bodies uint64     // expected number of chunks of bodies

	idempotencyExpiries, responseChunks layout.DerivedRecords
}

func (v *verifier) txns(meta *layout.Meta) error {
	t := txnVerifier{r: v.r, id: v.id, meta: meta, p: v.p}
	for _, c := range [...]struct {
		col   layout.Bucket
		visit func(k, value []byte) error
	}{{layout.BucketTxn, t.record}, {layout.BucketPastDecisions, t.pastDecisions}, {layout.BucketIdempotencyKey, t.idempotencyKey}} {
		start, end := layout.BucketRange(v.id, c.col)
		err := v.r.Scan(start, end, false, func(k, value []byte) (bool, error) { return true, c.visit(k, value) })
		if err != nil {
			return err
		}
	}
	if err := t.newestPastDecisions(); err != nil {
		return err
	}
	if err := layout.CheckCount(v.r, v.id, layout.BucketTxnChunk, t.bodies); err != nil {
		return err
	}
	if err := t.idempotencyExpiries.Check(v.r, v.id, layout.BucketIdempotencyExpiry); err != nil {
		return err
	}
	return t.responseChunks.Check(v.r, v.id, layout.BucketResponseChunk)
}

func (t *txnVerifier) record(k, value []byte) error {
	id, err := layout.SplitTxnKey(k)
	if err != nil {
		return err
	}
	r, body, err := decodeTxnRecord(id, value)
	if err != nil {
		return err
	}
	t.bodies += uint64(r.chunkCount())
	if r.chunked() {
		if body, err = readBody(t.r, t.id, &r); err != nil {
			return err
		}
	}
	if err := t.body(&r, body); err != nil {
		return err
	}
	if r.version > t.meta.Revision || r.order > t.meta.Applied {
		return engine.Corruptf("transaction %v: its record is ahead of the partition", id)
	}
	return nil
}

func (t *txnVerifier) pastDecisions(k, value []byte) error {
	id, err := layout.SplitTxnKey(k)
	if err != nil {
		return err
	}
	s, err := decodePastDecisions(value)
	if err != nil {
		return engine.Corruptf("past decisions up to %v: %v", id, err)
	}
	i := t.p.txns.node(id.Node).incarnation(id.Incarnation)
	if i == nil || s.last != id.Seq || s.last >= i.newest.last || s.at > i.newest.at {
		return engine.Corruptf("misplaced past decisions up to %v", id)
	}
	return nil
}

// newestPastDecisions checks the past decisions that are stored with watermarks: none is of an unfinished transaction.
func (t *txnVerifier) newestPastDecisions() error {
	for _, n := range t.p.txns.nodes {
		for _, i := range n.incarnations {
			s := &i.newest
			if s.last == 0 {
				continue
			}
			if s.at > t.meta.Clock || s.last >= n.limit(i) || len(i.records) > 0 && s.last >= i.records[0].seq {
				return engine.Corruptf("a past decision of transaction %v, which is not finished", i.id(s.last))
			}
		}
	}
	return nil
}

// body checks that the body of a record matches its state.
func (t *txnVerifier) body(r *txnRecord, body []byte) error {
	switch {
	case r.state == command.TxnYes:
		_, err := decodePrepare(r.id, body)
		return err
	case r.state == command.TxnNo && len(body) > 0, r.state == command.TxnCommitted && !r.decision.Commits():
		return engine.Corruptf("transaction %v: a record that contradicts itself", r.id)
	case len(body) == 0:
		return nil // a NO
	}
	_, err := decodeTxnVote(r.id, body)
	return err
}

func (t *txnVerifier) idempotencyKey(k, value []byte) error {
	var key [16]byte
	if len(k) != layout.PrefixBytes+len(key) {
		return engine.Corruptf("token key of %d bytes", len(k))
	}
	copy(key[:], k[layout.PrefixBytes:])
	r, _, err := decodeIdempotency(key, value)
	if err != nil {
		return err
	}
	if r.chunkCount() > 0 {
		t.responseChunks.ExpectChunks(func(chunk uint32) []byte { return layout.ResponseChunkKey(t.id, key, chunk) }, r.response)
	}
	t.idempotencyExpiries.Expect(layout.IdempotencyExpiryKey(t.id, r.expiresAt, key[:]), 0)
	return nil
}
