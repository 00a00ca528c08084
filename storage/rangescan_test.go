package storage_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// scanMeter counts what the scans of batches read, and their gets.
type scanMeter struct {
	engine.Engine
	keys, bytes, gets int
}

func (m *scanMeter) Batch() engine.Batch { return scanMeterBatch{m.Engine.Batch(), m} }

type scanMeterBatch struct {
	engine.Batch
	m *scanMeter
}

func (b scanMeterBatch) Get(key []byte) ([]byte, error) {
	b.m.gets++
	return b.Batch.Get(key)
}

func (b scanMeterBatch) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	return b.Batch.Scan(start, end, keysOnly, func(key, value []byte) (bool, error) {
		b.m.keys, b.m.bytes = b.m.keys+1, b.m.bytes+len(key)+len(value)
		return fn(key, value)
	})
}

// The worker of every replica applies the entry, and serves no other partition meanwhile. So the work must not grow with the expired
// keys that wait for their purge. At least it must not be repeated for every transaction.
func TestRangesDoNotStepOverAllExpiredKeysAgainAndAgain(t *testing.T) {
	const expired, pops = 20_000, 50
	m := &scanMeter{Engine: memdb.New()}
	r := newReplicaOn(t, 0, m)
	r.fill("{jobs}/a", expired, nil, 5)
	r.fill("{jobs}/b", pops, nil, 0)
	for _, due := r.p.NextExpiry(); due; _, due = r.p.NextExpiry() {
		r.apply(&command.Command{Kind: command.KindExpire, Clock: 5, Limit: storage.MaxExpire})
	}
	m.keys = 0
	for i := range uint64(pops) {
		first := command.Range{Limit: 1}
		r.finish(rangeTxn(command.KindSingle, i+1, onRange(command.OpList, "{jobs}/", first), onRange(command.OpDeleteRange, "{jobs}/", first)))
	}
	if m.keys > 2*expired {
		t.Errorf("%d pops of one key each have read %d keys", pops, m.keys)
	}
}

// No limit of a transaction counts the values of the keys that it counts. So it must not read them again and again.
func TestCountsDoNotReadValuesWithoutLimit(t *testing.T) {
	m := &scanMeter{Engine: memdb.New()}
	r := newReplicaOn(t, 0, m)
	r.fill("{t}/", 1000, make([]byte, 30_000), 0)
	c := rangeTxn(command.KindSingle, 1)
	for i := range command.MaxTxnRanges {
		count := &command.Range{Start: fmt.Appendf(nil, "{t}/%04d", i), Max: 1000}
		c.Txn.Prepare.If = append(c.Txn.Prepare.If, command.TxnCondition{Test: command.TestCount, Key: []byte("{t}/"), Range: count})
	}
	m.bytes, m.gets = 0, 0
	for i, got := range r.apply(c).Txn.Vote.If {
		if !got.Holds || int(got.Version) != 1000-i {
			t.Errorf("count %d: %+v", i, got)
		}
	}
	if m.bytes > 2*engine.MaxApplyBytes || m.gets > 1000 {
		t.Errorf("one entry has scanned %d MiB, and made %d gets", m.bytes>>20, m.gets)
	}
	r.fill("{t}/", 10, nil, 0)
	c.Txn.ID.Seq++
	m.keys, m.gets = 0, 0
	if r.apply(c); m.keys+m.gets > 0 {
		t.Errorf("the next entry has scanned %d keys, and made %d gets", m.keys, m.gets)
	}
}

// What a partition remembers of ranges changes no result. The second replica forgets it before each entry. Long keys exceed its memory.
func TestRememberedRangesChangeNoResult(t *testing.T) {
	for seed, prefix := range []string{"{t}", "{t}", "{t}" + strings.Repeat("k", 1000)} {
		rng := rand.New(rand.NewPCG(uint64(seed), 0))
		m := &scanMeter{Engine: memdb.New()}
		forgetful := &scanMeter{Engine: memdb.New()}
		a, b := newReplicaOn(t, 0, m), newReplicaOn(t, 0, forgetful)
		d := rangeDraws{rng: rng, prefix: prefix}
		saved := 0
		for step := range 300 {
			data := command.Append(nil, d.next())
			b.open()
			before := forgetful.keys - m.keys
			got, want := a.applyEntry(data), b.applyEntry(data)
			if !bytes.Equal(command.AppendResult(nil, got), command.AppendResult(nil, want)) {
				t.Fatalf("seed %d, step %d: the results differ", seed, step)
			}
			saved += forgetful.keys - m.keys - before
		}
		if a.verify(); saved == 0 || !bytes.Equal(a.snapshot(), b.snapshot()) {
			t.Errorf("seed %d: the replicas differ, or memory has saved nothing (%d keys)", seed, saved)
		}
	}
}

// rangeDraws draws commands on 600 keys, most of which expire.
type rangeDraws struct {
	rng    *rand.Rand
	prefix string
	clock  command.Millis
	seq    uint64
	open   *command.Txn // a prepare, whose ranges defer expiries
}

func (d *rangeDraws) key(i int) []byte { return fmt.Appendf(nil, "%s%03d", d.prefix, i) }

func (d *rangeDraws) next() *command.Command {
	d.seq++
	from := d.rng.IntN(400)
	bounds := command.Range{Start: d.key(from), End: d.key(from + d.rng.IntN(500)), Limit: uint32(1 + d.rng.IntN(1<<d.rng.IntN(10)))}
	switch n := d.rng.IntN(20); {
	case n < 4:
		var puts []command.TxnOp
		for i := range 1 + d.rng.IntN(200) {
			puts = append(puts, command.TxnOp{Kind: command.OpPut, Key: d.key(from + i), Value: make([]byte, d.rng.IntN(9)), TTL: 1 << d.rng.IntN(1+6*(n%2))})
		}
		return rangeTxn(command.KindSingle, d.seq, puts...)
	case n < 7:
		d.clock++
		return &command.Command{Kind: command.KindExpire, Clock: d.clock, Limit: storage.MaxExpire}
	case n == 7:
		return &command.Command{Kind: command.KindPurge, Limit: 50}
	case n == 8:
		return &command.Command{Kind: command.KindPut, Key: d.key(from), Value: make([]byte, d.rng.IntN(2*engine.MaxValueBytes))}
	case n == 9:
		return &command.Command{Kind: command.KindDelete, Key: d.key(from)}
	case d.open != nil && n < 17:
		defer func() { d.open = nil }()
		return &command.Command{Kind: command.KindAbort, Txn: &command.Txn{ID: d.open.ID, Attempt: 1, Final: true}}
	case n == 10:
		c := rangeTxn(command.KindPrepare, d.seq, onRange(command.OpList, d.prefix, bounds))
		d.open = c.Txn
		return c
	case n < 13:
		bounds.Limit = 1 + bounds.Limit%8
		return rangeTxn(command.KindSingle, d.seq, onRange(command.OpDeleteRange, d.prefix, bounds))
	}
	bounds.KeysOnly = d.rng.IntN(2) == 0
	return rangeTxn(command.KindSingle, d.seq, onRange(command.OpList, d.prefix, bounds))
}
