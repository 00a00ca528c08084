package worker_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// Locks that are due together expire at one tick, with no more fsyncs than as many keys take.
func TestManyLocksExpireAtOneTick(t *testing.T) {
	const locks = 3000
	m := ready(t)
	for n := range uint64(locks) {
		l := command.Lease{Name: fmt.Append(nil, n), Waiter: waiterID(n + 2), Owner: "o", TTL: 500}
		m.ask(&worker.Op{Kind: worker.Write, Data: command.Append(nil, &command.Command{Kind: command.KindAcquireLease, Lease: &l})})
	}
	m.settle()
	m.passTicks(100 * time.Millisecond)
	m.askAndSettle(acquire(1, 500, 0)) // expires last
	next := m.askAndWait(acquire(locks+2, 10_000, 60_000))
	m.now += time.Second
	before := m.log.Stats().Syncs
	m.passTicks(100 * time.Millisecond)
	next.wantLease(t, command.LeaseGranted)
	if syncs := m.log.Stats().Syncs - before; syncs > locks/storage.MaxExpire+3 {
		t.Errorf("%d fsyncs for %d locks", syncs, locks)
	}
}

// The leader gives a touch the level at which its values count once.
func TestTouchOfFiveLargeValues(t *testing.T) {
	m := ready(t)
	p := &command.Prepare{Protocol: command.OnePhase, Participants: []ring.PartitionID{0}, Partitions: 2}
	for i := range uint32(5) {
		key := keyIn(0, fmt.Sprint("k", i, "-"))
		m.askAndSettle(put(0, key, strings.Repeat("v", 1<<20)))
		p.Then = append(p.Then, command.TxnOp{Index: i, Kind: command.OpTouch, Key: []byte(key), TTL: 5000})
	}
	single := &command.Txn{ID: command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, Attempt: 1, Prepare: p}
	a := m.ask(&worker.Op{Kind: worker.Write, Data: command.TxnCommand(command.KindSingle, single)})
	m.settle()
	if a.want(t, nil); a.op.Result.Txn.Kind != command.ReplyCommitted {
		t.Errorf("%+v", a.op.Result.Txn)
	}
}
