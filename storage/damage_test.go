package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/memdb"
)

// holed is a batch that has lost a range. Its scans end there with ErrCorrupt, or with skip go on behind it.
type holed struct {
	engine.Batch
	hole engine.KeyRange
	skip bool
}

func (h holed) Lost(r engine.KeyRange) bool { return h.hole.Overlaps(r) }

func (h holed) Get(key []byte) ([]byte, error) {
	if h.hole.Contains(key) {
		return nil, engine.Corruptf("lost")
	}
	return h.Batch.Get(key)
}

func (h holed) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	return h.Batch.Scan(start, end, keysOnly, func(key, value []byte) (bool, error) {
		if !h.hole.Contains(key) {
			return fn(key, value)
		}
		if h.skip {
			return true, nil
		}
		return false, engine.Corruptf("lost")
	})
}

func txnCommand(kind command.Kind, seq uint64, p *command.Prepare) *command.Command {
	t := &command.Txn{ID: command.TxnID{Node: 1, Incarnation: 1, Seq: seq}, Attempt: 1, Prepare: p}
	if kind == command.KindCommit {
		t.Decision = command.DecideThen
	}
	if p != nil {
		p.Protocol, p.Participants, p.Partitions, p.StartTS = command.OnePhase, []ring.PartitionID{0}, 1, 1
	}
	if kind == command.KindPrepare {
		p.Protocol = command.Auto
	}
	return &command.Command{Kind: kind, Level: feature.Ranges, Txn: t}
}

func acquireCommand(name string, number uint64) *command.Command {
	return &command.Command{Kind: command.KindAcquireLease, Lease: &command.Lease{
		Name: []byte(name), Owner: "o", TTL: 5000, Wait: 4000, Waiter: command.WaiterID{Node: 1, Incarnation: 1, Number: number},
	}}
}

const inDoubtSeq = 500

// replicaWithEveryRecord has short, long, expired and deferred keys, votes, past decisions, an idempotency key, a lease and a waiter.
func replicaWithEveryRecord(t *testing.T) *replica {
	r := newReplica(t, 0)
	long := bytes.Repeat([]byte("v"), 40_000)
	for _, c := range []command.Command{
		{Key: []byte("short"), Value: []byte("1")}, {Key: []byte("long"), Value: long}, {Key: []byte("guard"), Value: long},
		{Key: []byte("expired"), TTL: 10}, {Key: []byte("deferred"), TTL: 10}, {Key: []byte("later"), TTL: 3000},
	} {
		c.Kind = command.KindPut
		r.apply(&c)
	}
	for seq := uint64(1); seq < 300; seq++ {
		c := txnCommand(command.KindSingle, seq, &command.Prepare{Then: []command.TxnOp{{Kind: command.OpDelete, Key: []byte("none")}}})
		c.Txn.Watermark = seq
		r.apply(c)
	}
	r.apply(txnCommand(command.KindPrepare, 400, &command.Prepare{
		IdempotencyKey: &command.IdempotencyKey{Hash: [16]byte{1}}, Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte("once")}},
	}))
	commit := txnCommand(command.KindCommit, 400, nil)
	commit.Txn.Response = long
	r.apply(commit)
	r.apply(txnCommand(command.KindPrepare, inDoubtSeq, &command.Prepare{
		If:   []command.TxnCondition{{Test: command.TestExists, Key: []byte("guard")}, {Index: 1, Test: command.TestExists, Key: []byte("deferred")}},
		Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte("written"), Value: long}},
	}))
	r.apply(&command.Command{Kind: command.KindExpire, Clock: 100, Limit: 10})
	r.apply(acquireCommand("lock", 1))
	r.apply(acquireCommand("lock", 2))
	r.open()
	return r
}

// everyRecord returns the records of a state.
func everyRecord(r *replica) map[string][]byte {
	v := r.e.View()
	defer v.Close()
	all := make(map[string][]byte)
	start, end := layout.StateRange(0)
	r.must(v.Scan(start, end, false, func(k, value []byte) (bool, error) {
		all[string(k)] = slices.Clone(value)
		return true, nil
	}))
	return all
}

// eachHole returns a range for each record, and for each bucket.
func eachHole(t *testing.T, r *replica) (holes []engine.KeyRange) {
	buckets := make(map[layout.Bucket]bool)
	for _, k := range slices.Sorted(maps.Keys(everyRecord(r))) {
		holes = append(holes, engine.KeyRange{Start: []byte(k), End: []byte(k + "\x00")})
		if b := layout.Bucket(k[layout.PrefixBytes-1]); !buckets[b] {
			start, end := layout.BucketRange(0, b)
			buckets[b], holes = true, append(holes, engine.KeyRange{Start: start, End: end})
		}
	}
	if len(buckets) < 14 {
		t.Fatalf("the state has only the buckets %x", slices.Sorted(maps.Keys(buckets)))
	}
	return holes
}

// VerifyCommand must fail wherever applying the command would.
func TestVerifyCommandReadsWhatTheCommandReads(t *testing.T) {
	single := func(p command.Prepare) *command.Command { return txnCommand(command.KindSingle, 600, &p) }
	op := func(kind command.OpKind, key string) []command.TxnOp {
		return []command.TxnOp{{Kind: kind, Key: []byte(key)}}
	}
	r := replicaWithEveryRecord(t)
	holes := eachHole(t, r)
	for name, c := range map[string]*command.Command{
		"put":             {Kind: command.KindPut, Key: []byte("long")},
		"get":             single(command.Prepare{Then: op(command.OpGet, "long")}),
		"touch":           single(command.Prepare{Then: op(command.OpTouch, "long")}),
		"add":             single(command.Prepare{Then: op(command.OpAdd, "short")}),
		"value":           single(command.Prepare{If: []command.TxnCondition{{Test: command.TestValue, Key: []byte("long"), Value: make([]byte, 40_000)}}}),
		"fencing token":   single(command.Prepare{If: []command.TxnCondition{{Test: command.TestFencingToken, Key: []byte("lock"), Want: 1}}}),
		"idempotency key": single(command.Prepare{IdempotencyKey: &command.IdempotencyKey{Hash: [16]byte{1}}, Then: op(command.OpPut, "new")}),
		"commit":          txnCommand(command.KindCommit, inDoubtSeq, nil),
		"refuse":          txnCommand(command.KindRefuse, inDoubtSeq, nil),
		"refuse too late": txnCommand(command.KindRefuse, 400, nil),
		"acquire":         acquireCommand("lock", 3),
		"renew":           {Kind: command.KindRenewLease, Lease: &command.Lease{Name: []byte("lock")}},
		"expire":          {Kind: command.KindExpire, Clock: 4000, Limit: 10},
		"purge":           {Kind: command.KindPurge, Limit: 10},
		"expire leases":   {Kind: command.KindExpireLeases, Clock: 6000, Limit: 10},
		"gc":              {Kind: command.KindGC, Clock: 2 * storage.IdempotencyTTL, Limit: storage.MaxGC},
	} {
		data, failures := command.Append(nil, c), 0
		for _, hole := range holes {
			r.open()
			b := holed{Batch: r.e.Batch(), hole: hole}
			verified := r.p.VerifyCommand(b, data, false)
			if _, err := r.p.Apply(b, r.p.Meta().Applied+1, 1, data); err != nil {
				if failures++; !errors.Is(verified, engine.ErrCorrupt) {
					t.Errorf("%s without %q: applying it gives %v, verifying it %v", name, hole.Start, err, verified)
				}
			}
			b.Discard()
		}
		if failures == 0 {
			t.Errorf("%s needs no record", name)
		}
		r.open()
		b := r.e.Batch()
		r.must(r.p.VerifyCommand(b, data, false))
		b.Discard()
	}
}

// rebuild returns a replica with what Rebuild makes of r without a range.
func rebuild(r *replica, hole engine.KeyRange, through uint64) (*replica, storage.Rebuilt) {
	from, to := holed{r.e.Batch(), hole, true}, memdb.New()
	defer from.Discard()
	b := to.Batch()
	rebuilt, err := storage.Rebuild(from, 0, r.p.Meta(), through, b.Set)
	r.must(errors.Join(err, b.Set(layout.MetaKey(0, layout.MetaRecord), layout.AppendMeta(nil, &rebuilt.Meta)), b.Commit()))
	return newReplicaOn(r.t, 0, to), rebuilt
}

// Whatever is lost, the rebuilt state verifies, has no new record, keeps the other keys, and ends the transaction that was in doubt.
func TestRebuildWithoutEachRecord(t *testing.T) {
	r := replicaWithEveryRecord(t)
	had, through := everyRecord(r), r.p.Meta().Applied+1
	for _, hole := range eachHole(t, r) {
		t.Run(fmt.Sprintf("%x", hole.Start), func(t *testing.T) {
			r.t = t
			n, rebuilt := rebuild(r, hole, through)
			v := n.e.View()
			defer v.Close()
			n.must(storage.Verify(v, 0))
			has := everyRecord(n)
			delete(has, string(layout.RebuiltKey(0)))
			for k, value := range has {
				if old, ok := had[k]; !ok || !bytes.Equal(old, value) {
					t.Errorf("record %q is new, or has changed", k)
				}
			}
			for _, key := range []string{"short", "long", "guard", "later", "once"} {
				lost := hole.Contains(layout.AppendItemKey(nil, 0, []byte(key))) || (key == "long" || key == "guard") &&
					hole.Overlaps(engine.KeyRange{Start: layout.ItemChunkKey(0, []byte(key), 0), End: layout.ItemChunkKey(0, []byte(key), 2)})
				if _, err := storage.Get(v, 0, []byte(key)); lost != errors.Is(err, engine.ErrNotFound) {
					t.Errorf("key %s, lost %t: %v", key, lost, err)
				}
			}
			if held, _ := n.p.Leases().Count(); held == 0 && !rebuilt.Locks || len(n.p.InDoubt()) == 0 && !rebuilt.Transactions {
				t.Errorf("a lock or a vote is gone, and that is not reported: %+v", rebuilt)
			}
			n.apply(&command.Command{Kind: command.KindGiveUp, Level: feature.LostKeys})
			if reply := n.apply(txnCommand(command.KindCommit, inDoubtSeq, nil)).Txn; reply.Kind != command.ReplyAck || n.p.Locks().Len() > 0 {
				t.Errorf("the commit gets %+v, and %d locks stay", reply, n.p.Locks().Len())
			}
		})
	}
}

func TestOnlyARebuiltStateGetsPastAGiveUp(t *testing.T) {
	r := replicaWithEveryRecord(t)
	old := r.p.Meta()
	passes := func(r *replica, index uint64) bool {
		r.open()
		b := r.e.Batch()
		defer b.Discard()
		_, err := r.p.Apply(b, index, 1, command.Append(nil, &command.Command{Kind: command.KindGiveUp, Level: feature.LostKeys}))
		return !errors.Is(err, engine.ErrCorrupt)
	}
	n, _ := rebuild(r, layout.DamageMark(0), old.Applied+3)
	if passes(r, old.Applied+3) || !passes(n, old.Applied+2) || !passes(n, old.Applied+3) || passes(n, old.Applied+4) {
		t.Error("a state must pass the entry that it was rebuilt for and earlier ones, and no other")
	}
	// Two entries before it may have been acknowledged with other results.
	if m := n.p.Meta(); m.Revision <= old.Revision+2*command.Version(engine.MaxApplyBytes/engine.WriteOverhead) || m.LastRemoval != m.Revision {
		t.Errorf("revision %d and last removal %d after revision %d", m.Revision, m.LastRemoval, old.Revision)
	}
}

// A vote that counts keys stays unless keys of its own range are lost. Dropping it tears its transaction.
func TestRebuildKeepsAVoteThatCountsIntactKeys(t *testing.T) {
	for lost, votes := range map[string]int{"{a}/1": 0, "{b}/1": 1} {
		r := newReplica(t, 0)
		r.apply(&command.Command{Kind: command.KindPut, Key: []byte("{a}/1")})
		r.apply(&command.Command{Kind: command.KindPut, Key: []byte("{b}/1")})
		r.apply(txnCommand(command.KindPrepare, 1, &command.Prepare{
			If:   []command.TxnCondition{{Test: command.TestCount, Key: []byte("{a}/"), Range: &command.Range{Min: 1, Max: 1}}},
			Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte("{a}/2")}},
		}))
		key := layout.AppendItemKey(nil, 0, []byte(lost))
		n, rebuilt := rebuild(r, engine.KeyRange{Start: key, End: append(bytes.Clone(key), 0)}, r.p.Meta().Applied+1)
		if len(n.p.InDoubt()) != votes || rebuilt.Transactions != (votes == 0) {
			t.Errorf("without %s: %d votes, reported: %t", lost, len(n.p.InDoubt()), rebuilt.Transactions)
		}
	}
}
