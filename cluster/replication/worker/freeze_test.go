package worker_test

import (
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/consistentcut"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// frozen is the answer to a Freeze.
type frozen struct {
	holders []worker.Holder
	ok      bool
}

// freeze freezes one key in partition 0, and the votes of transaction 9.
func (m *testNode) freeze(id uint64, key string) *frozen {
	f := new(frozen)
	m.worker.Freeze(worker.Freeze{
		ID: id, Partitions: []ring.PartitionID{0}, Limit: time.Second,
		Span: &engine.KeyRange{Start: []byte(key), End: []byte(key + "\x00")}, Txns: map[command.TxnID]bool{txnPart{seq: 9}.id(): true},
		Done: func(holders []worker.Holder, ok bool) { *f = frozen{holders, ok} },
	})
	m.settle()
	return f
}

func (m *testNode) thaw(id uint64) bool {
	_, ok := m.worker.Thaw(id)
	m.settle()
	return ok
}

func TestFreezeDelaysOnlyItsRangeAndVotes(t *testing.T) {
	x := keyIn(0, "x")
	for name, c := range map[string]struct {
		frozen string
		op     *worker.Op
		waits  bool
	}{
		"put":                 {x, put(0, x, "1"), true},
		"put elsewhere":       {x, put(0, keyIn(0, "y"), "1"), false},
		"prepare":             {x, txnPart{seq: 1, puts: []string{"x"}}.op(), true},
		"single":              {x, txnPart{seq: 1, kind: command.KindSingle, puts: []string{"x"}}.op(), true},
		"prepare that reads":  {x, txnPart{seq: 1, gets: []string{"x"}, puts: []string{"y"}}.op(), false},
		"frozen vote":         {x, txnPart{seq: 9, puts: []string{"y"}}.op(), true},
		"frozen last agent":   {x, txnPart{seq: 9, last: true, groups: bothGroups, puts: []string{"y"}}.op(), true},
		"abort":               {x, txnPart{seq: 9}.abort(), false},
		"deletion of a range": {tag() + "1", txnPart{seq: 1}.onTag(command.OpDeleteRange, 1), true},
		"deletion elsewhere":  {x, txnPart{seq: 1}.onTag(command.OpDeleteRange, 1), false},
	} {
		m := ready(t)
		m.freeze(1, c.frozen)
		a := m.ask(c.op)
		if m.settle(); (a.times == 0) != c.waits {
			t.Errorf("%s: answered %d times during the freeze", name, a.times)
		}
		m.thaw(1)
		a.want(t, nil)
	}
}

func TestFreezeWaitsForEarlierProposals(t *testing.T) {
	m := newLeader(t)
	m.follow(21)
	m.ask(txnPart{seq: 1, puts: []string{"x"}}.op())
	f := m.freeze(1, keyIn(0, "x"))
	if m.askAndWait(put(0, keyIn(0, "y"), "later")); f.ok {
		t.Fatal("frozen before the prepare is applied")
	}
	if m.follow(22); !f.ok || len(f.holders) != 1 {
		t.Errorf("%+v, want one holder", f)
	}
}

func TestFreezesDoNotAddUp(t *testing.T) {
	m, x := ready(t), keyIn(0, "x")
	m.freeze(1, x)
	hasty := put(0, x, "1")
	hasty.Deadline = m.now + 200*time.Millisecond
	failed, write := m.askAndWait(hasty), m.askAndWait(put(0, x, "2"))
	m.passTicks(600 * time.Millisecond)
	failed.want(t, worker.ErrLocked)
	m.freeze(2, x)
	m.thaw(1)
	write.wantPending(t)
	m.passTicks(600 * time.Millisecond)
	if write.want(t, nil); m.thaw(2) {
		t.Error("a freeze that has ended counts as unbroken")
	}
}

func TestFreezeBesideAHold(t *testing.T) {
	m, x := ready(t), keyIn(0, "x")
	m.hold(7)
	write := m.askAndWait(put(0, x, "1"))
	m.freeze(1, x)
	m.worker.Release(7)
	m.hold(8)
	m.thaw(1)
	write.wantPending(t)
	m.worker.Release(8)
	m.settle()
	write.want(t, nil)
}

func TestFreezeEndsWithItsTerm(t *testing.T) {
	m, x := newLeader(t), keyIn(0, "x")
	m.follow(21)
	m.freeze(1, x)
	m.freeze(2, x)
	write := m.askAndWait(put(0, x, "1"))
	led, _ := m.worker.Thaw(1)
	if !m.worker.StillLeads(led) {
		t.Fatal("does not lead")
	}
	m.worker.Deliver(0, appendFrom(6, 21, 5, 0, 20))
	if m.settle(); m.thaw(2) || write.err == nil {
		t.Errorf("a freeze outlasts its leader; its write has %v", write.err)
	}
	if m.leadAgain(21, 5)(); m.worker.StillLeads(led) {
		t.Error("a later term counts as the same")
	}
}

func TestNoKeyExpiresDuringAFreeze(t *testing.T) {
	m, x := ready(t), keyIn(0, "x")
	m.putTTLIn(0, x, 100*time.Millisecond)
	m.freeze(1, x)
	if m.passTicks(800 * time.Millisecond); !m.exists(x) {
		t.Error("the key has expired")
	}
	if m.thaw(1); m.exists(x) {
		t.Error("the key stays after the freeze")
	}
}

func TestDeferredExpiryWaitsForAFreeze(t *testing.T) {
	m, x, reader := ready(t), keyIn(0, "x"), txnPart{seq: 1, gets: []string{"x"}}
	m.putTTLIn(0, x, 100*time.Millisecond)
	m.vote(reader)
	m.passTicks(800 * time.Millisecond)
	m.freeze(1, x)
	v := m.engine.View()
	defer v.Close()
	_, changes, err := consistentcut.Apply(v, 0, 0, []consistentcut.Settled{{ID: reader.id(), Attempt: 1, Decision: command.DecideThen}})
	written := slices.DeleteFunc(changes, func(c change.Change) bool { return c.Kind == change.Expire })
	if len(written) > 0 || err != nil {
		t.Errorf("a transaction that only reads has written %+v: %v", written, err)
	}
	m.ask(reader.commit())
	if m.passTicks(200 * time.Millisecond); !m.exists(x) {
		t.Error("the key has expired")
	}
	if m.thaw(1); m.exists(x) {
		t.Error("the key stays after the freeze")
	}
}

// A put that took the frozen commit for proposed would meet its lock in the log, and be proposed again until the thaw.
func TestNoWriteFollowsAFrozenCommit(t *testing.T) {
	m, x, y := ready(t), keyIn(0, "x"), keyIn(0, "y")
	holder := txnPart{seq: 1, gets: []string{"x"}, puts: []string{"y"}}
	m.putTTLIn(0, x, 100*time.Millisecond)
	m.vote(holder)
	m.passTicks(800 * time.Millisecond)
	m.freeze(1, x)
	m.askAndWait(holder.commit())
	write := m.ask(put(0, y, "later"))
	if err := m.turn(); err != nil || m.worker.Busy() {
		t.Fatalf("the put keeps the worker busy (error: %v)", err)
	}
	m.thaw(1)
	if write.want(t, nil); m.get(0, y) != "later" {
		t.Errorf("y is %q", m.get(0, y))
	}
}

func TestAbortOvertakesAFrozenPrepare(t *testing.T) {
	m, x, txn := ready(t), keyIn(0, "x"), txnPart{seq: 1, puts: []string{"x"}}
	m.freeze(1, x)
	vote, write := m.askAndWait(txn.op()), m.askAndWait(put(0, x, "1"))
	m.askAndSettle(txn.abort())
	m.thaw(1)
	vote.wantReply(t, command.ReplyNo, command.ReasonRefused)
	write.want(t, nil)
}

func TestPrepareOvertakesFrozenWrites(t *testing.T) {
	m, x, reader := ready(t), keyIn(0, "x"), txnPart{seq: 1, gets: []string{"x"}}
	m.freeze(1, x)
	write := m.askAndWait(put(0, x, "1"))
	agent := m.askAndWait(txnPart{seq: 2, last: true, groups: bothGroups, puts: []string{"x"}}.op())
	m.vote(reader)
	m.thaw(1)
	agent.wantReply(t, command.ReplyNo, command.ReasonConflict)
	write.wantPending(t)
	m.askAndSettle(reader.commit())
	write.want(t, nil)
}
