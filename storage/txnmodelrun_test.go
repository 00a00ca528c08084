package storage_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// theirs is the partition of the random tests, one of 2. Their keys belong to it.
const theirs = ring.PartitionID(1)

func theirKeys() [][]byte { return [][]byte{[]byte("a"), []byte("c"), []byte("f"), []byte("i")} }

// drawer draws commands of a few transactions. Each has the same prepare every time.
type drawer struct {
	parts map[command.TxnID]*command.Prepare
	clock command.Millis
	last  command.Txn // its ID and Attempt are often taken again

	ranges   bool // keys have a tag, and transactions have ranges
	ledgers  bool // with ranges: transactions append to modelJournal, and edit documents
	punctual bool // the first command gives all keys punctual TTLs, and each transaction ends with such a put

	protection   bool // with ledgers: keys get protected types
	untilUpgrade int  // with protection: the number of commands before feature.ProtectedKeys
}

func newDrawer() *drawer { return &drawer{parts: map[command.TxnID]*command.Prepare{}} }

func (w *drawer) id(t *rapid.T) command.TxnID {
	return command.TxnID{
		Node: ring.NodeID(rapid.IntRange(1, 2).Draw(t, "node")), Incarnation: uint32(rapid.IntRange(1, 2).Draw(t, "incarnation")),
		Seq: uint64(rapid.IntRange(1, 4).Draw(t, "seq")),
	}
}

func (w *drawer) part(t *rapid.T, id command.TxnID) *command.Prepare {
	if w.parts[id] != nil {
		return w.parts[id]
	}
	p := &command.Prepare{Partitions: 2, Participants: [][]ring.PartitionID{{1}, {1, 5}, {0, 1}}[rapid.IntRange(0, 2).Draw(t, "in")]}
	p.Protocol = command.Protocol(rapid.IntRange(2, 4).Draw(t, "protocol"))
	if len(p.Participants) == 1 {
		p.Protocol = command.OnePhase
	}
	for i := range rapid.SampledFrom([]int{0, 0, 1, 2}).Draw(t, "conditions") {
		p.If = append(p.If, drawTest(t, uint32(i)))
	}
	for i := range rapid.IntRange(0, 3).Draw(t, "then") {
		p.Then = append(p.Then, drawOp(t, uint32(i)))
	}
	if w.punctual {
		p.Then = append(p.Then, drawPunctualPut(t, uint32(len(p.Then))))
	}
	if p.HasElse = rapid.IntRange(0, 3).Draw(t, "else?") == 0; p.HasElse {
		for i := range rapid.IntRange(0, 2).Draw(t, "else") {
			p.Else = append(p.Else, drawOp(t, uint32(i)))
		}
	}
	if rapid.IntRange(0, 4).Draw(t, "token?") == 0 {
		p.IdempotencyKey = &command.IdempotencyKey{BodyHash: [32]byte{byte(rapid.IntRange(1, 2).Draw(t, "body"))}}
		p.IdempotencyKey.Hash[0] = rapid.SampledFrom([]byte("ac")).Draw(t, "token")
	}
	if w.ledgers {
		drawLedgerItems(t, p)
	} else if w.ranges {
		addRanges(t, p)
	}
	if w.protection {
		w.protectItems(t, p)
	}
	w.parts[id] = p
	return p
}

func drawTest(t *rapid.T, index uint32) command.TxnCondition {
	c := command.TxnCondition{
		Index: index, Test: command.Test(rapid.IntRange(1, 7).Draw(t, "test")), Key: rapid.SampledFrom(theirKeys()).Draw(t, "key"),
	}
	switch c.Test {
	case command.TestVersion:
		c.Want = command.Version(rapid.IntRange(0, 9).Draw(t, "version"))
	case command.TestValue:
		c.Value = []byte("1")
	case command.TestFencingToken:
		c.Key, c.Want = []byte("mutex"), 1
	case command.TestVersionIn, command.TestVersionNotIn:
		c.OneOf = []command.Version{}
		for range rapid.IntRange(0, 4).Draw(t, "versions") {
			c.OneOf = append(c.OneOf, command.Version(rapid.IntRange(0, 9).Draw(t, "version")))
		}
	}
	return c
}

func drawOp(t *rapid.T, index uint32) command.TxnOp {
	op := command.TxnOp{
		Index: index, Kind: command.OpKind(rapid.IntRange(1, 6).Draw(t, "op")), Key: rapid.SampledFrom(theirKeys()).Draw(t, "key"),
	}
	switch op.Kind {
	case command.OpPut:
		op.Value = []byte(rapid.SampledFrom([]string{"1", "x", "", strings.Repeat("l", 200), strings.Repeat("9", 5000)}).Draw(t, "value"))
		if rapid.IntRange(0, 30).Draw(t, "large") == 0 {
			op.Value = bytes.Repeat([]byte("h"), engine.MaxValueBytes+1)
		}
		switch rapid.IntRange(0, 3).Draw(t, "ttl?") {
		case 0:
			op.KeepTTL = true
		case 1:
			op.TTL = command.Millis(rapid.IntRange(1, 8).Draw(t, "ttl"))
		}
		if rapid.Bool().Draw(t, "type?") {
			op.ContentType = []byte("text/plain")
		}
	case command.OpTouch:
		op.TTL = command.Millis(rapid.IntRange(0, 8).Draw(t, "ttl"))
	case command.OpAdd:
		op.TTL = command.Millis(rapid.IntRange(0, 8).Draw(t, "ttl"))
		op.By = int64(rapid.IntRange(-2, 2).Draw(t, "by"))
		if rapid.Bool().Draw(t, "min?") {
			op.Min = new(int64(rapid.IntRange(-2, 1).Draw(t, "min")))
		}
		if rapid.Bool().Draw(t, "max?") {
			op.Max = new(int64(rapid.IntRange(0, 2).Draw(t, "max")))
		}
	}
	op.Punctual = op.TTL != 0 && op.Kind != command.OpAdd && rapid.Bool().Draw(t, "punctual")
	return op
}

// command draws any command. There are so few transactions that most conflict with others and repeat themselves.
func (w *drawer) command(t *rapid.T) *command.Command {
	if w.punctual && len(w.parts) == 0 {
		return w.putAllPunctual(t)
	}
	w.clock += command.Millis(rapid.SampledFrom([]int{0, 0, 0, 1, 3, 0, 0, int(storage.PastDecisionTTL),
		int(storage.IdempotencyTTL)}).Draw(t, "pass"))
	kind := command.Kind(rapid.SampledFrom([]int{1, 2, 3, 4, 4, 4, 4, 5, 5, 6, 7, 8, 9, 10, 10, 10, 11, 11, 12, 13, 14, 15, 3,
		21}).Draw(t, "kind"))
	if (w.ranges || w.punctual) && rapid.IntRange(0, 4).Draw(t, "busy?") < 4 {
		kind = busyKind(t)
	}
	c := &command.Command{Kind: kind, Clock: w.clock}
	switch kind {
	case command.KindExpire, command.KindPurge, command.KindGC:
		c.Limit = rapid.Uint32Range(0, 4).Draw(t, "limit")
		if kind == command.KindGC {
			c.Limit = storage.MaxGC // the model does not count
		}
	case command.KindPut, command.KindDelete:
		c.Key = rapid.SampledFrom(theirKeys()).Draw(t, "key")
		if w.ranges {
			c.Key = tagged(c.Key)
		}
		if kind == command.KindPut {
			c.Value = []byte(rapid.SampledFrom([]string{"0", "1", "x"}).Draw(t, "value"))
			c.ContentType = rapid.SampledFrom([]string{"", "text/plain"}).Draw(t, "type")
			c.TTL = command.Millis(rapid.SampledFrom([]int{0, 0, 2}).Draw(t, "ttl"))
		}
		if w.ledgers {
			c.Key = drawLedgerKey(t)
		}
		if w.ledgers && kind == command.KindPut {
			c.Value = drawLedgerValue(t, c.Key)
		}
	default:
		c.Txn = w.txn(t, kind)
		switch p := c.Txn.Prepare; {
		case p == nil:
		case kind == command.KindSingle && p.Protocol == command.Auto && rapid.Bool().Draw(t, "last agent?"):
			p.Others = command.OthersVoted | command.OtherVotes(rapid.IntRange(0, 7).Draw(t, "others")<<1)
		case (p.Protocol == command.OnePhase) != (kind == command.KindSingle):
			c.Kind = command.KindPrepare + command.KindSingle - kind
		}
	}
	if w.protection {
		w.protect(t, c)
	}
	return c
}

func (w *drawer) txn(t *rapid.T, kind command.Kind) *command.Txn {
	x := &command.Txn{ID: w.id(t)}
	switch kind {
	case command.KindClose, command.KindForget, command.KindWatermark:
		x.ID.Seq = 0
		x.ID.Incarnation += uint32(rapid.IntRange(0, 1).Draw(t, "next"))
		if kind == command.KindWatermark {
			x.Watermark = uint64(rapid.IntRange(1, 5).Draw(t, "mark"))
		}
		return x
	}
	x.Attempt = command.Attempt(rapid.SampledFrom([]int{1, 1, 1, 2, 3}).Draw(t, "attempt"))
	if w.last.Attempt != 0 && rapid.IntRange(0, 9).Draw(t, "again?") < 6 {
		x.ID, x.Attempt = w.last.ID, w.last.Attempt
	}
	w.last = command.Txn{ID: x.ID, Attempt: x.Attempt}
	part := w.part(t, x.ID)
	x.Primary = part.Participants[0]
	if rapid.IntRange(0, 19).Draw(t, "mark?") == 0 {
		x.Watermark = uint64(rapid.IntRange(1, 3).Draw(t, "mark"))
	}
	switch kind {
	case command.KindPrepare, command.KindSingle:
		copied := *part
		if rapid.IntRange(0, 15).Draw(t, "deny?") == 0 {
			copied.RejectReason = command.ReasonDiskFull
		}
		x.Prepare = &copied
	case command.KindDecide, command.KindCommit:
		x.Decision = command.Decision(rapid.SampledFrom([]int{1, 1, 1, 2, 3}).Draw(t, "decision"))
	case command.KindPropose:
		x.Decision = command.Decision(rapid.IntRange(1, 4).Draw(t, "value"))
	case command.KindAbort:
		x.Final = rapid.Bool().Draw(t, "final")
	}
	if kind == command.KindPropose || kind == command.KindInquire {
		x.Ballot.Round = uint64(rapid.IntRange(0, 2).Draw(t, "round"))
	}
	if kind == command.KindCommit && part.IdempotencyKey != nil && rapid.Bool().Draw(t, "answer?") {
		x.Response = []byte("answer")
	}
	return x
}

// TestTxnModel compares a partition with the model, with restarts, snapshots and lost batches in between.
func TestTxnModel(t *testing.T) {
	seed.Check(t, func(t *rapid.T) { checkTxnModel(t, newDrawer()) })
}

func checkTxnModel(t *rapid.T, w *drawer) {
	r, m := newReplica(t, theirs), newParticipant(theirs)
	for range rapid.IntRange(1, 150).Draw(t, "commands") {
		if w.ledgers && m.journalIsFull() {
			break
		}
		c := w.command(t)
		if rapid.IntRange(0, 9).Draw(t, "lost?") == 0 {
			r.lose(command.Append(nil, c))
		}
		before := r.p.Alarms()
		got, want := r.apply(c), m.step(c)
		checkReply(t, m, c, got, want)
		if alarm := got.Txn != nil && got.Txn.Alarm != ""; alarm != (r.p.Alarms() > before) {
			t.Fatalf("%d alarms, before it were %d: %s", r.p.Alarms(), before, renderTxnResult(got))
		}
		r.verify()
		r.checkReopened()
		switch rapid.IntRange(0, 9).Draw(t, "between") {
		case 0:
			r.open()
		case 1:
			b := r.snapshot()
			r = newReplica(t, theirs)
			r.must(r.install(b))
		}
		m.compare(t, r)
	}
	rest(t, r, m)
}

// lose applies an entry in a batch that is never committed, as before a crash.
func (r *replica) lose(data []byte) {
	r.t.Helper()
	b := r.e.Batch()
	_, err := r.p.Apply(b, r.p.Meta().Applied+1, 1, data)
	r.must(err)
	b.Discard()
	r.open()
}

// checkReply compares both replies, and checks that a named holder has locks.
func checkReply(t *rapid.T, m *participant, c *command.Command, got, want command.Result) {
	t.Helper()
	if c.Kind == command.KindGC {
		got.Count = 0
	}
	if x := got.Txn; x != nil {
		copied := *x
		if copied.Holder != nil && m.txns[copied.Holder.ID] == nil {
			t.Fatalf("%+v: the holder is %v, of which there is no record", c, copied.Holder)
		}
		if copied.Holder == nil && (copied.Kind == command.ReplyBlocked || want.Txn.Reason == command.ReasonConflict && m.fresh) {
			t.Fatalf("%+v: nobody is named who is in the way", c)
		}
		copied.Holder = nil
		copied.InDoubt = sortOpen(copied.InDoubt)
		got.Txn = &copied
	}
	if want.Txn != nil {
		want.Txn.InDoubt = sortOpen(want.Txn.InDoubt)
	}
	if g, w := renderTxnResult(got), renderTxnResult(want); g != w {
		t.Fatalf("kind %d %+v:\ngot  %swant %s", c.Kind, c.Txn, g, w)
	}
}

// sortOpen returns only the IDs, in order.
func sortOpen(open []*command.InDoubtTxn) []*command.InDoubtTxn {
	var out []*command.InDoubtTxn
	for _, o := range open {
		out = append(out, &command.InDoubtTxn{ID: o.ID})
	}
	slices.SortFunc(out, func(a, b *command.InDoubtTxn) int { return a.ID.Compare(b.ID) })
	return out
}

// rest ends all transactions, raises the watermarks and advances the clock. Nothing must be left of them (I13).
func rest(t *rapid.T, r *replica, m *participant) {
	for id, x := range m.txns {
		if x.state == command.TxnYes {
			r.apply(&command.Command{Kind: command.KindAbort, Txn: &command.Txn{ID: id, Attempt: x.attempt, Primary: x.home, Final: true}})
		}
	}
	for node := range 2 {
		for number := range 3 {
			id := command.TxnID{Node: ring.NodeID(node + 1), Incarnation: uint32(number + 1)}
			r.apply(&command.Command{Kind: command.KindWatermark, Txn: &command.Txn{ID: id, Watermark: 100}})
		}
	}
	clock := m.clock + storage.IdempotencyTTL + storage.PastDecisionTTL
	for {
		at, ok := r.p.NextGC()
		if !ok {
			break
		}
		if at > clock {
			t.Fatalf("something waits until %d, it is %d", at, clock)
		}
		if res := r.apply(&command.Command{Kind: command.KindGC, Clock: clock, Limit: 3}); res.Count == 0 {
			t.Fatalf("sweepable at %d, but nothing was", at)
		}
		r.verify()
	}
	if got := r.cells(); strings.Contains(strings.ReplaceAll(got, "marks", ""), "=") && !strings.HasPrefix(got, "marks=") {
		t.Fatalf("left: %s", got)
	}
	if r.p.Locks().Len() != 0 || len(r.p.InDoubt()) != 0 {
		t.Fatalf("still open: %v", r.p.InDoubt())
	}
}

// TestTxnDeterminism applies the same entries to two engines, in different batches and with restarts on one of them, and
// compares the contents byte by byte.
func TestTxnDeterminism(t *testing.T) {
	e, err := badgerdb.Open(badgerdb.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	seed.Check(t, func(t *rapid.T) {
		one, many := newReplicaOn(t, theirs, memdb.New()), newReplicaOn(t, theirs, e)
		w := newDrawer()
		w.ranges = rapid.Bool().Draw(t, "ranges?")
		w.ledgers = w.ranges && rapid.Bool().Draw(t, "ledgers?")
		w.protection, w.untilUpgrade = w.ledgers && rapid.Bool().Draw(t, "protection?"), 5
		var entries [][]byte
		for range rapid.IntRange(1, 150).Draw(t, "commands") {
			c := w.command(t)
			if c.Kind == command.KindGC {
				c.Limit = rapid.Uint32Range(0, 3).Draw(t, "limit")
			}
			entries = append(entries, command.Append(nil, c))
		}
		for _, data := range entries {
			one.applyEntry(data)
			if rapid.IntRange(0, 3).Draw(t, "restart") == 0 {
				one.open()
			}
		}
		many.applyAll(entries)
		if !bytes.Equal(one.snapshot(), many.snapshot()) {
			t.Fatalf("the replicas differ:\n%s%s", one.cells(), many.cells())
		}
		many.drop()
	})
}

// drop deletes the partition.
func (r *replica) drop() {
	d := snapshot.NewDropper(r.e, r.id)
	for done := false; !done; {
		var err error
		done, err = d.Step()
		r.must(err)
	}
}
