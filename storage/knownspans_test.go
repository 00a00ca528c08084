package storage_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// What a partition remembers of ranges changes no result. One replica has batches of many entries that are taken back at random writes,
// verifies commands as a leader does, and seldom restarts. The other one restarts before each entry, and its plain listings are the model.
// Long keys exceed the memory of a partition.
func TestRememberedRangesChangeNoResult(t *testing.T) {
	undone, remembered, restores := 0, 0, 0
	for seed := range uint64(2) {
		e := &failingEngine{Engine: memdb.New(), err: engine.ErrTooLarge}
		many, forgetful := newBatcher(t, e), newReplica(t, 0)
		a := many.replicas[0]
		d := rangeDraws{rng: rand.New(rand.NewPCG(seed, 0)), prefix: "{t}" + strings.Repeat("k", 1000*int(seed%2)), state: forgetful}
		for step := range 400 {
			c := d.next()
			switch n := d.rng.IntN(100); {
			case n < 10:
				many.commit()
				v := e.View()
				a.must(a.p.VerifyRanges(v, command.Append(nil, c)))
				v.Close()
			case n < 11:
				many.commit()
				a.must(a.install(forgetful.snapshot()))
			case n < 16 && !many.batch.Empty():
				e.left = 1 + d.rng.IntN(20)
			}
			remembered += min(a.p.KnownKeyBytes(), 1)
			forgetful.open()
			model, isList := forgetful.listModel(c)
			got, want := many.apply(0, c), forgetful.apply(c)
			e.left = 0
			if !bytes.Equal(command.AppendResult(nil, got), command.AppendResult(nil, want)) {
				t.Fatalf("seed %d, step %d: the results differ", seed, step)
			}
			if isList && got.Txn.Kind == command.ReplyCommitted && !slices.EqualFunc(got.Txn.Vote.Then.Results[0].Items, model, isItem) {
				t.Fatalf("seed %d, step %d: the list differs from the %d stored items", seed, step, len(model))
			}
		}
		many.commit()
		if a.verify(); !bytes.Equal(a.snapshot(), forgetful.snapshot()) {
			t.Errorf("seed %d: the replicas differ", seed)
		}
		undone, restores = undone+many.full, restores+int(forgetful.p.Meta().Restore.ID)
	}
	if undone < 5 || remembered < 100 || restores < 2 {
		t.Errorf("only %d entries were taken back, %d met remembered keys, and %d restores began", undone, remembered, restores)
	}
}

// listModel returns what a transaction finds that begins with a list, by a listing.
func (r *replica) listModel(c *command.Command) (items []storage.Item, isList bool) {
	if c.Kind != command.KindSingle || c.Txn.Prepare.Then[0].Kind != command.OpList {
		return nil, false
	}
	op := &c.Txn.Prepare.Then[0]
	span := op.Range.Span(op.Key)
	items, _ = r.scan(storage.ScanOptions{Start: span.Start, End: span.End, Limit: int(op.Range.Limit), KeysOnly: op.Range.KeysOnly})
	return items, true
}

func isItem(got command.ListedItem, want storage.Item) bool {
	return bytes.Equal(got.Key, want.Key) && got.Version == want.Version && bytes.Equal(got.Value, want.Value)
}

// rangeDraws draws commands on 600 keys, most of which expire.
type rangeDraws struct {
	rng     *rand.Rand
	prefix  string
	state   *replica // has applied all of them
	clock   command.Millis
	seq     uint64
	open    *command.Txn // a prepare, whose ranges defer expiries
	planned []*command.Command
}

func (d *rangeDraws) key(i int) []byte { return fmt.Appendf(nil, "%s%03d", d.prefix, i) }

func (d *rangeDraws) bounds() command.Range {
	from := d.rng.IntN(400)
	return command.Range{
		Start: d.key(from), End: d.key(from + d.rng.IntN(500)), Limit: uint32(1 + d.rng.IntN(1<<d.rng.IntN(10))), KeysOnly: d.rng.IntN(2) == 0,
	}
}

func (d *rangeDraws) deletion() command.TxnOp {
	r := d.bounds()
	return onRange(command.OpDeleteRange, d.prefix, command.Range{Start: r.Start, End: r.End, Limit: 1 + r.Limit%8})
}

func (d *rangeDraws) next() (c *command.Command) {
	if d.seq++; d.seq > 100 && d.seq%150 < 50 && d.open == nil && d.planned == nil && d.state.p.Meta().Restore.ID < d.seq/150 {
		d.planRestore()
	}
	if len(d.planned) > 0 {
		c, d.planned = d.planned[0], append([]*command.Command(nil), d.planned[1:]...)
		return c
	}
	switch n := d.rng.IntN(22); {
	case n < 4:
		return rangeTxn(command.KindSingle, d.seq, d.puts(n%2 == 0)...)
	case n < 7:
		d.clock++
		return &command.Command{Kind: command.KindExpire, Clock: d.clock, Limit: uint32(1 + d.rng.IntN(storage.MaxExpire))}
	case n == 7:
		return &command.Command{Kind: command.KindPurge, Limit: 50}
	case n == 8:
		return &command.Command{Kind: command.KindPut, Key: d.bounds().Start, Value: make([]byte, d.rng.IntN(2*engine.MaxValueBytes))}
	case n == 9:
		return &command.Command{Kind: command.KindDelete, Key: d.bounds().Start}
	case d.open != nil && n < 17:
		defer func() { d.open = nil }()
		if n%2 == 0 {
			return &command.Command{Kind: command.KindCommit, Txn: &command.Txn{ID: d.open.ID, Attempt: 1, Decision: command.DecideThen}}
		}
		return &command.Command{Kind: command.KindAbort, Txn: &command.Txn{ID: d.open.ID, Attempt: 1, Final: true}}
	case n < 12:
		add := command.TxnOp{Kind: command.OpAdd, Key: d.bounds().Start, By: 1} // it keeps the expiry time of a deferred key
		c = rangeTxn(command.KindPrepare, d.seq, onRange(command.OpList, d.prefix, d.bounds()), d.deletion(), add)
		d.open = c.Txn
		return c
	case n < 14:
		return rangeTxn(command.KindSingle, d.seq, d.deletion())
	}
	c = rangeTxn(command.KindSingle, d.seq, onRange(command.OpList, d.prefix, d.bounds()))
	r := d.bounds()
	count := &command.Range{Start: r.Start, End: r.End, Max: 1000}
	c.Txn.Prepare.If = []command.TxnCondition{{Test: command.TestCount, Key: []byte(d.prefix), Range: count}}
	return c
}

// puts returns up to 200 puts of adjacent keys. Some have values so long that a scan goes on with keys only.
func (d *rangeDraws) puts(brief bool) (ops []command.TxnOp) {
	from, value := d.rng.IntN(400), []byte("7")
	if d.rng.IntN(30) == 0 {
		value = make([]byte, 12<<10)
	}
	for i := range 1 + d.rng.IntN(200) {
		op := command.TxnOp{Kind: command.OpPut, Key: d.key(from + i), Value: value, TTL: 1}
		if !brief {
			op.TTL <<= d.rng.IntN(7)
		}
		ops = append(ops, op)
	}
	return ops
}

// planRestore empties the partition, loads a backup, and finishes that or undoes it. No entry may exceed the limits of a purge or an undo.
func (d *rangeDraws) planRestore() {
	after := d.state.p.Meta().Restore.ID
	step := func(s command.RestoreStep, records []byte) *command.Command {
		return &command.Command{Kind: command.KindRestore, Level: feature.Restores, Restore: &command.Restore{
			Step: s, ID: after + 1, After: after, Revision: 5000, Records: records,
		}}
	}
	var records []byte
	for i := range 60 {
		it := command.RestoredItem{Key: d.key(10 * i), Value: []byte("1"), Version: command.Version(1 + i), TTL: command.Millis(i % 9)}
		records = command.AppendRestoredItem(records, &it)
	}
	purge := &command.Command{Kind: command.KindPurge, Limit: storage.MaxPurge}
	end := []command.RestoreStep{command.RestoreFinish, command.RestoreUndo}[d.rng.IntN(2)]
	d.planned = []*command.Command{
		rangeTxn(command.KindSingle, d.seq, onRange(command.OpDeleteRange, d.prefix, command.Range{})), purge, purge,
		step(command.RestoreBegin, nil), step(command.RestoreLoad, records), step(end, nil), step(end, nil),
	}
}
