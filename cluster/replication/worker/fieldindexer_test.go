package worker_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/storage/layout"
)

// defineIndex stores a set with one index over all keys in the metadata group. With the ID 0 the set is empty.
func (m *testNode) defineIndex(id fieldindex.ID) {
	m.t.Helper()
	var set fieldindex.Set
	x, err := fieldindex.New(id, fieldindex.Definition{Name: "x", Fields: []fieldindex.Field{{Pointer: "/a", Type: fieldindex.Text}}})
	if err == nil && id != 0 {
		set, _, err = set.Add(x)
	}
	value, encodeErr := set.Encode()
	if err := errors.Join(err, encodeErr); err != nil {
		m.t.Fatal(err)
	}
	m.askAndSettle(put(ring.MetaPartition, fieldindex.MetaKey, string(value)))
}

func (m *testNode) runTicks(n int) {
	for range n {
		m.now += 100 * time.Millisecond
		m.worker.Tick(m.now)
		m.settle()
	}
}

func (m *testNode) indexProgress() fieldindex.Progress {
	m.t.Helper()
	progress, _ := m.worker.IndexProgress()
	if len(progress) != 1 {
		m.t.Fatalf("the node has %d indexes, want 1", len(progress))
	}
	return progress[0]
}

// fieldEntries counts the entries of all field indexes.
func (m *testNode) fieldEntries() (n int) {
	m.t.Helper()
	v := m.engine.View()
	defer v.Close()
	start, end := layout.BucketRange(layout.IndexPartition, layout.BucketFieldEntry)
	err := v.Scan(start, end, true, func(_, _ []byte) (bool, error) {
		n++
		return true, nil
	})
	if err != nil {
		m.t.Fatal(err)
	}
	return n
}

// The values of withKeys are no JSON, so each record has a second entry as a misfit.
const entriesPerKey = 2

func TestFieldIndexIsBuiltInStepsWhileTheNodeServes(t *testing.T) {
	const keys = 1500
	m := newTestNode(t)
	m.withKeys(keys)
	m.worker.SetDiskUsage(worker.Low, nil)
	m.defineIndex(1)
	m.runTicks(5)
	if p := m.indexProgress(); p.Percent != 0 || p.Lacking != 2 || p.StalledFor < 400*time.Millisecond || p.RefusingFor == 0 {
		t.Fatalf("on a nearly full disk: %+v", p)
	}
	m.worker.SetDiskUsage(worker.Normal, nil)
	a := m.ask(put(0, "0", "before the position"))
	m.runTicks(1)
	a.want(t, nil)
	if p := m.indexProgress(); p.Percent == 0 || p.Lacking != 2 || p.StalledFor != 0 { // beside requests a tick allows only some steps
		t.Fatalf("after one tick: %+v", p)
	}
	m.powerCut()
	m.open()
	m.runTicks(4)
	if p, n := m.indexProgress(), m.fieldEntries(); p != (fieldindex.Progress{ID: 1, Percent: 100}) || n != entriesPerKey*(keys+1) {
		t.Fatalf("in the end: %+v, with %d entries", p, n)
	}
}

func TestMisfitsAreConvertedInStepsWhileTheIndexServes(t *testing.T) {
	const keys = 1500
	m := newTestNode(t)
	m.withKeys(keys)
	m.defineIndex(1)
	want := func(when string, encoding indexing.Encoding) {
		t.Helper()
		v := m.engine.View()
		defer v.Close()
		got, err := indexing.NewReader(v).Encoding(1)
		if p := m.indexProgress(); got != encoding || err != nil || p.Lacking > 0 || p.RefusingFor > 0 {
			t.Fatalf("%s, the index is %v, want %v: %+v, %v", when, got, encoding, p, err)
		}
	}
	m.runTicks(5)
	want("below the level", indexing.Legacy)
	m.worker.SetDiskUsage(worker.Low, nil)
	if err := m.worker.Raise(feature.Totals); err != nil {
		t.Fatal(err)
	}
	m.runTicks(5)
	want("on a nearly full disk", indexing.Converting)
	m.worker.SetDiskUsage(worker.Normal, nil)
	a := m.ask(put(0, "0", "before the position"))
	m.runTicks(1)
	a.want(t, nil)
	want("after one tick beside a request", indexing.Converting)
	m.powerCut()
	m.open()
	m.runTicks(4)
	want("in the end", indexing.Current)
	if n := m.fieldEntries(); n != entriesPerKey*(keys+1) {
		t.Errorf("%d entries, want %d", n, entriesPerKey*(keys+1))
	}
}

func TestDropFreesANearlyFullDisk(t *testing.T) {
	m := newTestNode(t)
	m.withKeys(100)
	m.defineIndex(1)
	m.runTicks(2)
	m.worker.SetDiskUsage(worker.Tight, nil)
	before := m.fieldEntries()
	m.defineIndex(0)
	if m.runTicks(2); before == 0 || m.fieldEntries() > 0 {
		t.Errorf("%d of %d entries are left", m.fieldEntries(), before)
	}
}

func TestNodeWithoutIndexesStoresNothingForThem(t *testing.T) {
	m := newTestNode(t)
	m.withKeys(3)
	m.worker.RebuildFieldIndexes()
	m.runTicks(3)
	v := m.engine.View()
	defer v.Close()
	if checks, err := indexing.NewReader(v).Checks(); len(checks) > 0 || err != nil {
		t.Errorf("the engine has a catalog: %d checks, %v", len(checks), err)
	}
}

func TestNodeKeepsTheNewestDefinitions(t *testing.T) {
	m := newTestNode(t)
	m.withKeys(3)
	m.worker.AdoptIndexes(fieldindex.Set{Version: 1 << 40}) // as read at a leader that is far ahead
	m.defineIndex(1)
	if progress, _ := m.worker.IndexProgress(); len(progress) > 0 {
		t.Errorf("the node has gone back to an older set: %+v", progress)
	}
}

func TestFieldIndexesAreDiscardedDurablyBeforeTheirLossIsForgotten(t *testing.T) {
	m, losses := newTestNode(t), &recordedLosses{}
	m.losses = losses
	m.withKeys(10)
	m.defineIndex(1)
	m.runTicks(2)
	losses.onForget = func(engine.KeyRange) {
		if m.indexProgress().Lacking == 0 {
			t.Error("a loss is forgotten while the index counts as complete")
		}
	}
	start, end := layout.BucketRange(layout.IndexPartition, layout.BucketFieldEntry)
	losses.lost = []engine.KeyRange{{Start: start, End: end}}
	m.worker.MarkLosses()
	if len(losses.lost) > 0 || m.worker.Damaged(0) || m.worker.Damaged(1) {
		t.Fatalf("the losses are %v, or a replica counts as damaged", losses.lost)
	}
	m.rng = rand.New(worstCase{})
	m.powerCut()
	m.open()
	if p := m.indexProgress(); p.Lacking != 2 {
		t.Fatalf("after a power cut: %+v", p)
	}
	if m.runTicks(2); m.indexProgress().Lacking > 0 || m.fieldEntries() != entriesPerKey*10 {
		t.Errorf("after the rebuild: %+v, with %d entries", m.indexProgress(), m.fieldEntries())
	}
}

func TestUnreadableItemStopsOnlyTheBuildOfItsPartition(t *testing.T) {
	m := newTestNode(t)
	m.withKeys(10)
	b := m.engine.Batch()
	key := fmt.Sprintf("%04d%s", 0, strings.Repeat("x", 1000))
	if err := errors.Join(b.Set(layout.AppendItemKey(nil, 0, []byte(key)), []byte{0xff}), b.Commit()); err != nil {
		t.Fatal(err)
	}
	m.defineIndex(1)
	if m.runTicks(3); m.indexProgress().Lacking != 1 || !m.worker.Damaged(0) || m.worker.Damaged(1) {
		t.Errorf("%+v; damaged: %t and %t", m.indexProgress(), m.worker.Damaged(0), m.worker.Damaged(1))
	}
}

func awaitAll(p ring.PartitionID) *worker.Op {
	return &worker.Op{Group: p, Kind: worker.Read, Span: &engine.KeyRange{}, AwaitSpan: true}
}

// Two keys take turns at being locked, so that both are never free at once.
func TestReadOfASpanWaitsOnlyForEarlierTransactions(t *testing.T) {
	m := ready(t)
	x, y := txnPart{p: 0, seq: 1, puts: []string{"x"}}, txnPart{p: 0, seq: 2, puts: []string{"y"}}
	laterX := txnPart{p: 0, seq: 3, puts: []string{"x"}}
	if m.vote(x) != command.ReplyYes || m.vote(y) != command.ReplyYes {
		t.Fatal("no vote")
	}
	read := m.askAndWait(awaitAll(0))
	m.askAndSettle(x.commit())
	if m.vote(laterX) != command.ReplyYes {
		t.Fatal("the read delays a writer")
	}
	read.wantPending(t)
	m.askAndSettle(y.commit())
	read.want(t, nil)
}

func TestReadOfASpanNamesTheTransactionThatItWaitedFor(t *testing.T) {
	m := ready(t)
	quick, stuck := txnPart{p: 0, seq: 1, puts: []string{"x"}}, txnPart{p: 0, seq: 2, puts: []string{"y"}}
	if m.vote(quick) != command.ReplyYes || m.vote(stuck) != command.ReplyYes {
		t.Fatal("no vote")
	}
	op := awaitAll(0)
	op.Deadline = m.now + time.Second
	read := m.askAndWait(op)
	m.askAndSettle(quick.commit())
	m.runTicks(11)
	read.want(t, worker.ErrLocked)
	if e, ok := errors.AsType[*worker.PreparedError](op.Err); !ok || e.Txn != stuck.id() {
		t.Errorf("the error is %#v", op.Err)
	}
}
