package worker_test

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

func TestReadsWaitForExclusiveLocks(t *testing.T) {
	m := ready(t)
	m.askAndSettle(put(0, keyIn(0, "x"), "old"))
	c := txnPart{p: 0, seq: 1, puts: []string{"x"}, gets: []string{"y"}, value: "new"}
	before := m.ask(read(0, "x")) // answered before the vote, so it may see the old value
	if m.vote(c) != command.ReplyYes {
		t.Fatal("no vote")
	}
	before.want(t, nil)
	m.askAndSettle(read(0, "y"))
	m.askAndSettle(read(1, "x"))
	m.askAndSettle(&worker.Op{Group: 0, Kind: worker.Read})
	one, two := m.askAndWait(read(0, "x")), m.askAndWait(read(0, "y", "x"))
	m.askAndSettle(c.commit())
	one.want(t, nil)
	two.want(t, nil)
	if got := m.get(0, keyIn(0, "x")); got != "new" {
		t.Fatalf("answered while the value was %q", got)
	}
}

func TestPlainWritesWaitForLocks(t *testing.T) {
	for name, end := range map[string]func(txnPart) *worker.Op{"commit": txnPart.commit, "abort": txnPart.abort} {
		t.Run(name, func(t *testing.T) {
			m := ready(t)
			c := txnPart{p: 0, seq: 1, puts: []string{"x"}, gets: []string{"y"}}
			if m.vote(c) != command.ReplyYes {
				t.Fatal("no vote")
			}
			m.askAndSettle(put(0, keyIn(0, "z"), "free"))
			x, y := m.askAndWait(put(0, keyIn(0, "x"), "mine")), m.askAndWait(put(0, keyIn(0, "y"), "mine"))
			single := m.askAndWait(txnPart{p: 0, seq: 2, kind: command.KindSingle, puts: []string{"y"}, value: "single"}.op())
			m.askAndSettle(end(c))
			x.want(t, nil)
			y.want(t, nil)
			single.wantReply(t, command.ReplyCommitted, command.ReasonNone)
			if m.get(0, keyIn(0, "x")) != "mine" || m.get(0, keyIn(0, "y")) != "single" {
				t.Fatal("not in the order of arrival")
			}
		})
	}
}

// Prepares that are proposed and not applied block others already. All of this happens before the first turn.
func TestProposedPreparesHoldLocks(t *testing.T) {
	m := ready(t)
	first := txnPart{p: 0, seq: 2, age: 2, puts: []string{"x"}}
	yes, no := m.ask(first.op()), m.ask(txnPart{p: 0, seq: 3, age: 3, puts: []string{"x"}}.op())
	older, write := m.ask(txnPart{p: 0, seq: 1, age: 1, gets: []string{"x"}}.op()), m.ask(put(0, keyIn(0, "x"), "v"))
	m.settle()
	yes.wantReply(t, command.ReplyYes, command.ReasonNone)
	no.wantReply(t, command.ReplyNo, command.ReasonConflict)
	older.wantPending(t)
	write.wantPending(t)
	m.askAndSettle(first.abort())
	older.wantReply(t, command.ReplyYes, command.ReasonNone)
	write.wantPending(t)
	m.askAndSettle(txnPart{p: 0, seq: 1, gets: []string{"x"}}.abort())
	write.want(t, nil)
}

// A refusal is recorded. The same attempt gets the same answer even if the lock is free by now.
func TestRefusalIsRecorded(t *testing.T) {
	m := ready(t)
	first := txnPart{p: 0, seq: 1, age: 1, puts: []string{"x"}}
	second := txnPart{p: 0, seq: 2, age: 2, puts: []string{"x"}}
	if m.vote(first) != command.ReplyYes || m.vote(second) != command.ReplyNo {
		t.Fatal("the younger one was not refused")
	}
	m.askAndSettle(first.abort())
	if m.vote(second) != command.ReplyNo {
		t.Fatal("the refusal was forgotten")
	}
	second.attempt = 2
	if m.vote(second) != command.ReplyYes {
		t.Fatal("the next attempt was refused")
	}
}

// No transaction holds y, but an older one than T3 waits for it. A refusal by the lock queue becomes one in the log.
func TestPrepareIsRefusedBecauseOfWaitingRequest(t *testing.T) {
	m := ready(t)
	if m.vote(txnPart{p: 0, seq: 9, age: 9, puts: []string{"x"}}) != command.ReplyYes {
		t.Fatal("no vote")
	}
	m.askAndWait(txnPart{p: 0, seq: 2, age: 2, puts: []string{"x", "y"}}.op())
	a := m.ask(txnPart{p: 0, seq: 3, age: 3, puts: []string{"y"}}.op())
	m.settle()
	a.wantReply(t, command.ReplyNo, command.ReasonConflict)
}

func TestDuplicatesShareAnAnswer(t *testing.T) {
	m := ready(t)
	first := txnPart{p: 0, seq: 2, age: 2, puts: []string{"x"}}
	if m.vote(first) != command.ReplyYes {
		t.Fatal("no vote")
	}
	waiter := txnPart{p: 0, seq: 1, age: 1, puts: []string{"x"}}
	var answers []*answer
	for range 9 {
		answers = append(answers, m.askAndWait(waiter.op()))
	}
	m.askAndSettle(first.abort())
	for _, a := range answers {
		a.wantReply(t, command.ReplyYes, command.ReasonNone)
	}
	one, two := m.ask(waiter.op()), m.ask(waiter.op())
	m.settle()
	one.wantReply(t, command.ReplyYes, command.ReasonNone)
	two.wantReply(t, command.ReplyYes, command.ReasonNone)
}

// If a later attempt has to wait, the locks of the earlier, dead one are released, since the older transaction waits for them.
func TestLaterAttemptReleasesLocksOfEarlierOne(t *testing.T) {
	m := ready(t)
	young := txnPart{p: 0, seq: 5, age: 5, puts: []string{"x"}}
	if m.vote(young) != command.ReplyYes {
		t.Fatal("no vote")
	}
	old := txnPart{p: 0, seq: 1, age: 1, puts: []string{"x"}}
	waits := m.askAndWait(old.op())
	young.attempt = 2
	again := m.askAndWait(young.op())
	waits.wantReply(t, command.ReplyYes, command.ReasonNone)
	m.askAndSettle(old.commit())
	again.wantReply(t, command.ReplyYes, command.ReasonNone)
}

// An abort or a recovery ends the wait of a prepare. It is answered from the transaction's record.
func TestAbortEndsWaitOfPrepare(t *testing.T) {
	for name, kind := range map[string]command.Kind{"abort": command.KindAbort, "refuse": command.KindRefuse} {
		t.Run(name, func(t *testing.T) {
			m := ready(t)
			first := txnPart{p: 0, seq: 2, age: 2, puts: []string{"x"}}
			if m.vote(first) != command.ReplyYes {
				t.Fatal("no vote")
			}
			waiter := txnPart{p: 0, seq: 1, age: 1, puts: []string{"x"}}
			waits, write := m.askAndWait(waiter.op()), m.askAndWait(put(0, keyIn(0, "x"), "v"))
			m.askAndSettle(waiter.command(kind, nil))
			waits.wantReply(t, command.ReplyNo, command.ReasonRefused)
			if sealed := reply(t, waits.op.Result).Sealed; sealed != (kind == command.KindRefuse) {
				t.Fatalf("sealed: %v", sealed)
			}
			m.askAndSettle(first.abort())
			write.want(t, nil)
		})
	}
}

func TestLockWaitEndsAtDeadline(t *testing.T) {
	m := ready(t)
	if m.vote(txnPart{p: 0, seq: 9, age: 9, puts: []string{"x"}}) != command.ReplyYes {
		t.Fatal("no vote")
	}
	short := put(0, keyIn(0, "x"), "v")
	short.Deadline = m.now + time.Second
	get := read(0, "x")
	get.Deadline = m.now + time.Second
	prepare := txnPart{p: 0, seq: 1, attempt: 2, puts: []string{"x"}}.op()
	prepare.Deadline = m.now + time.Second
	single := txnPart{p: 0, seq: 2, kind: command.KindSingle, puts: []string{"x"}}.op()
	single.Deadline = m.now + time.Second
	soon := []*answer{m.askAndWait(short), m.askAndWait(get)}
	refused := []*answer{m.askAndWait(prepare), m.askAndWait(single)}
	last := m.askAndWait(put(0, keyIn(0, "x"), "v"))
	m.passTime(900 * time.Millisecond)
	for _, a := range append(soon, refused...) {
		a.wantPending(t)
	}
	m.passTime(200 * time.Millisecond)
	for _, a := range soon {
		a.want(t, worker.ErrLocked)
	}
	for _, a := range refused {
		a.wantReply(t, command.ReplyNo, command.ReasonConflict)
	}
	m.passTime(worker.MaxWait - 2*time.Second)
	last.wantPending(t)
	m.passTime(2 * time.Second)
	last.want(t, worker.ErrLocked)
	if m.exists(keyIn(0, "x")) {
		t.Fatal("the refused write had an effect")
	}
}

// A repeated prepare extends the time that the first may wait.
func TestDuplicateExtendsDeadline(t *testing.T) {
	m := ready(t)
	if m.vote(txnPart{p: 0, seq: 9, age: 9, puts: []string{"x"}}) != command.ReplyYes {
		t.Fatal("no vote")
	}
	waiter := txnPart{p: 0, seq: 1, age: 1, puts: []string{"x"}}
	first, second := waiter.op(), waiter.op()
	first.Deadline, second.Deadline = m.now+time.Second, m.now+3*time.Second
	as := []*answer{m.askAndWait(first), m.askAndWait(second)}
	m.passTime(2900 * time.Millisecond)
	for _, a := range as {
		a.wantPending(t)
	}
	m.passTime(200 * time.Millisecond)
	for _, a := range as {
		a.wantReply(t, command.ReplyNo, command.ReasonConflict)
	}
}

func TestPendingIdempotencyKeyIsAnsweredAtOnce(t *testing.T) {
	m := ready(t)
	if m.vote(txnPart{p: 0, seq: 2, age: 2, puts: []string{"x"}, token: true}) != command.ReplyYes {
		t.Fatal("no vote")
	}
	a := m.ask(txnPart{p: 0, seq: 1, age: 1, puts: []string{"y"}, token: true}.op())
	m.settle()
	a.wantReply(t, command.ReplyNo, command.ReasonIdempotencyKeyBusy)
}

func TestExactViewAndLockedKeys(t *testing.T) {
	m := ready(t)
	m.askAndSettle(put(0, keyIn(0, "x"), "old"))
	c := txnPart{p: 0, seq: 1, puts: []string{"x", "y"}, gets: []string{"z"}, value: "new"}
	if m.vote(c) != command.ReplyYes {
		t.Fatal("no vote")
	}
	span := &worker.Op{Group: 0, Kind: worker.Read, Span: &engine.KeyRange{}}
	m.askAndSettle(span)
	want := map[string]bool{keyIn(0, "x"): true, keyIn(0, "y"): true}
	if len(span.Locked) != 2 || !want[string(span.Locked[0])] || !want[string(span.Locked[1])] {
		t.Fatalf("locked: %q", span.Locked)
	}
	op := read(0, "x", "y")
	op.Exact = true
	a := m.askAndWait(op)
	m.worker.Submit(c.commitAsync())
	m.worker.Submit(ignoreResult(put(0, keyIn(0, "z"), "after")))
	m.settle()
	a.want(t, nil)
	defer op.View.Close()
	set, err := storage.ReadKeys(op.View, 0, [][]byte{[]byte(keyIn(0, "x")), []byte(keyIn(0, "y")), []byte(keyIn(0, "z"))}, nil, func(int64) error { return nil })
	if err != nil || string(set.Items[0].Value) != "new" || string(set.Items[1].Value) != "new" {
		t.Fatalf("%+v, %v", set, err)
	}
}

// commitAsync is commit without a check of the result.
func (c txnPart) commitAsync() *worker.Op { return ignoreResult(c.commit()) }

func ignoreResult(op *worker.Op) *worker.Op {
	op.Done = func(*worker.Op) {}
	return op
}

// inDoubtReports collects the calls of OnInDoubt with their times.
type inDoubtReports struct {
	at   []time.Duration
	txns []command.InDoubtTxn
}

func (m *testNode) collectInDoubt() *inDoubtReports {
	s := &inDoubtReports{}
	m.onInDoubt = func(_ ring.PartitionID, o command.InDoubtTxn) { s.at, s.txns = append(s.at, m.now), append(s.txns, o) }
	return s
}

func TestInDoubtTransactionsAreReported(t *testing.T) {
	for _, c := range []struct {
		name    string
		waiter  bool
		first   time.Duration // first report, up to 200 ms later
		repeats int           // in 2 s more
	}{
		{"a waiter", true, 200 * time.Millisecond, 4},
		{"no request waits", false, 2 * time.Second, 4},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newTestNode(t)
			s := m.collectInDoubt()
			m.bootstrap()
			m.open()
			m.settle()
			p := txnPart{p: 1, seq: 1, puts: []string{"x"}, groups: []ring.PartitionID{0, 1}}
			if m.vote(p) != command.ReplyYes {
				t.Fatal("no vote")
			}
			start := m.now
			if c.waiter {
				m.askAndWait(read(1, "x"))
			}
			m.passTime(c.first - 100*time.Millisecond)
			if len(s.at) != 0 {
				t.Fatalf("reported %v after the vote", s.at[0]-start)
			}
			m.passTime(300 * time.Millisecond)
			if len(s.at) != 1 || s.txns[0].ID != p.id() || len(s.txns[0].Participants) != 2 {
				t.Fatalf("reported %+v", s.txns)
			}
			m.passTime(2 * time.Second)
			if n := len(s.at) - 1; n != c.repeats {
				t.Fatalf("reported %d more times in 2 s", n)
			}
			m.askAndSettle(p.commit())
			reports := len(s.at)
			m.passTime(3 * time.Second)
			if len(s.at) != reports {
				t.Fatal("reported a finished transaction")
			}
		})
	}
}

func TestWaitingRequestsAreAnsweredOnClose(t *testing.T) {
	m := ready(t)
	if m.vote(txnPart{p: 0, seq: 9, age: 9, puts: []string{"x"}}) != command.ReplyYes {
		t.Fatal("no vote")
	}
	as := []*answer{m.askAndWait(put(0, keyIn(0, "x"), "v")), m.askAndWait(read(0, "x"))}
	as = append(as, m.askAndWait(txnPart{p: 0, seq: 1, attempt: 2, puts: []string{"x"}}.op()))
	if got := m.worker.Status()[0]; got.InDoubt != 1 || got.KeyLockWaiters != 3 || got.Alarms != 0 {
		t.Fatalf("status %+v", got)
	}
	m.worker.Close()
	for _, a := range as {
		a.want(t, replica.ErrDropped)
	}
}

// Records of finished transactions are deleted after a while.
func TestLeaderDeletesFinishedTxns(t *testing.T) {
	m := ready(t)
	c := txnPart{p: 0, seq: 1, puts: []string{"x"}}
	if m.vote(c) != command.ReplyYes {
		t.Fatal("no vote")
	}
	m.askAndSettle(c.commit())
	m.askAndSettle(txnPart{p: 0, seq: 0}.command(command.KindWatermark, func(t *command.Txn) { t.Watermark, t.Attempt, t.Primary = 2, 0, 0 }))
	if st := m.state(c); st.State != command.TxnForgotten || st.Decision != command.DecideThen {
		t.Fatalf("behind the mark: %+v", st)
	}
	m.passTime(16 * time.Minute)
	if st := m.state(c); st.State != command.TxnForgotten || st.Decision != command.Undecided {
		t.Fatalf("16 minutes later: %+v", st)
	}
}

func (m *testNode) state(c txnPart) command.TxnStatus {
	m.t.Helper()
	v := m.engine.View()
	defer v.Close()
	st, err := storage.ReadTxn(v, c.p, c.id())
	if err != nil {
		m.t.Fatal(err)
	}
	return st
}
