package worker_test

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// Each transaction arrives before the one ahead of it ends, so their shared locks overlap. Each holds its lock for 300 ms, and so
// comes to count as stuck.
func TestOverlappingTransactionsDoNotKeepWhatHasExpired(t *testing.T) {
	for name, create := range map[string]func(*testNode) command.TxnCondition{
		"key": func(m *testNode) command.TxnCondition {
			m.putTTLIn(0, keyIn(0, "k"), time.Second)
			return command.TxnCondition{Test: command.TestExists, Key: []byte(keyIn(0, "k"))}
		},
		"client lock": func(m *testNode) command.TxnCondition {
			a := m.ask(acquire(1, 1000, 0))
			m.settle()
			return command.TxnCondition{Test: command.TestFencingToken, Key: []byte(keyIn(0, "m")), Want: a.wantLease(t, command.LeaseGranted)}
		},
	} {
		m := ready(t)
		condition := create(m)
		prepare := func(seq uint64) *worker.Op {
			return txnPart{seq: seq}.command(command.KindPrepare, func(x *command.Txn) {
				x.Prepare = &command.Prepare{
					Protocol: command.Auto, Participants: []ring.PartitionID{0}, Partitions: 2, Ordered: true, If: []command.TxnCondition{condition},
				}
			})
		}
		holds := reply(t, m.askAndSettle(prepare(1))).Vote.If[0].Holds
		seq := uint64(1)
		for ; holds && seq < 10; seq++ {
			m.passTicks(300 * time.Millisecond)
			next := m.ask(prepare(seq + 1))
			m.settle()
			m.askAndSettle(txnPart{seq: seq}.abort())
			next.wantReply(t, command.ReplyYes, command.ReasonNone)
			holds = next.op.Result.Txn.Vote.If[0].Holds
		}
		if steps := seq - 1; steps < 4 || steps > 6 {
			t.Errorf("a %s with a TTL of 1 s is there for %d steps of 300 ms", name, steps)
		}
	}
}
