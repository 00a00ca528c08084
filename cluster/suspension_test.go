package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

func (c *testCluster) suspend(i int) (id string) {
	c.t.Helper()
	eventually(c.t, func() (err error) {
		id, err = c.nodes[i].restores.Suspend(c.t.Context())
		return err
	})
	return id
}

// The cluster is suspended before each step of a transaction in turn, whose coordinator goes on after the cut has begun. The file with the
// ID must have the transaction if it commits, and only then.
func TestSuspensionAtEveryStepOfATransaction(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m := &changesModel{testCluster: newTestCluster(t, 1, func(c *Config) { c.Tick = 100 * time.Millisecond })}
		m.archive = m.beginArchive()
		for name, steps := range map[string][]txnStep{
			"auto":       {{0, command.KindPrepare}, {1, command.KindPrepare}, {0, command.KindCommit}, {1, command.KindCommit}},
			"2pc":        {{1, command.KindPrepare}, {0, command.KindPrepare}, {0, command.KindDecide}, {1, command.KindCommit}},
			"last agent": {{1, command.KindPrepare}, {0, command.KindSingle}, {1, command.KindCommit}},
		} {
			for at := range len(steps) + 1 {
				txn := m.newSteppedTxn(steps)
				txn.run(steps[:at])
				id, ended := m.suspend(0), make(chan bool)
				time.AfterFunc(10*time.Second, func() { ended <- txn.run(steps[at:]) }) // after the pause between two cuts
				m.extend(0, m.archive)
				committed := <-ended
				for _, key := range txn.keys {
					if _, archived := m.archive.keys[key]; archived != committed || m.archive.header.Suspension != id {
						t.Fatalf("%s, suspended before step %d: committed: %t; archived: %t, in a file with the ID %q for %q",
							name, at, committed, archived, m.archive.header.Suspension, id)
					}
				}
				m.must("resume", m.nodes[0].restores.Resume(t.Context(), false))
			}
		}
	})
}

type txnStep struct {
	p    ring.PartitionID
	kind command.Kind
}

// steppedTxn puts a new key in each of the partitions 0 and 1.
type steppedTxn struct {
	*changesModel
	keys     [2]string
	protocol command.Protocol
}

func (m *changesModel) newSteppedTxn(steps []txnStep) *steppedTxn {
	m.seq++
	txn := &steppedTxn{changesModel: m, protocol: command.Auto}
	if steps[2].kind == command.KindDecide {
		txn.protocol = command.TwoPhase
	}
	for i := 0; txn.keys[0] == "" || txn.keys[1] == ""; i++ {
		if key := fmt.Sprint(m.seq, "/", i); m.partitionOfKey(key) < 2 {
			txn.keys[m.partitionOfKey(key)] = key
		}
	}
	return txn
}

// run returns false if a partition has voted NO. Then it has aborted the transaction.
func (x *steppedTxn) run(steps []txnStep) bool {
	for _, s := range steps {
		txn := command.Txn{Decision: command.DecideThen}
		if s.kind == command.KindPrepare || s.kind == command.KindSingle {
			txn = command.Txn{Prepare: &command.Prepare{
				Protocol: x.protocol, Participants: []ring.PartitionID{0, 1}, Partitions: 4,
				Then: []command.TxnOp{{Index: uint32(s.p), Kind: command.OpPut, Key: []byte(x.keys[s.p])}},
			}}
		}
		if s.kind == command.KindSingle {
			txn.Prepare.Others = command.OthersVoted | command.OthersHold | command.OthersThen
		}
		if x.try(s.p, s.kind, x.seq, txn).Kind == command.ReplyNo {
			x.send(1-s.p, command.KindAbort, x.seq, command.Txn{Final: true})
			return false
		}
	}
	return true
}

// A suspension that has reached only some partitions gives no file an ID. Another request completes it, or ends it.
func TestInterruptedSuspension(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n, a := c.nodes[0], c.beginArchive()
		first := c.suspend(0)
		c.must("resume", n.restores.Resume(t.Context(), false))
		suspendOne := func(p ring.PartitionID, epoch uint64) {
			cmd := command.Append(nil, &command.Command{Kind: command.KindSuspend, Level: feature.Suspension, Epoch: epoch})
			_, err := n.store.ApplyLocal(t.Context(), p, cmd)
			c.must("suspend one partition", err)
			if c.extend(0, a); a.header.Suspension != "" || !n.Suspended() {
				t.Fatalf("with partition %d suspended, a file has the ID %q; the node is suspended: %t", p, a.header.Suspension, n.Suspended())
			}
		}
		suspendOne(0, 1<<40+1)
		c.must("resume", n.restores.Resume(t.Context(), false))
		c.must("put", c.put(0, "k"))
		suspendOne(2, 1<<41+1)
		id := c.suspend(0)
		if c.extend(0, a); id == first || a.header.Suspension != id || c.suspend(0) != id {
			t.Errorf("the IDs are %q and then %q, and a file has %q", first, id, a.header.Suspension)
		}
	})
}

func TestSuspensionAndRestoreExcludeEachOther(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n, file := c.nodes[0], c.backup("")
		c.suspend(0)
		if _, err := n.restores.Restore(t.Context(), bytes.NewReader(file), backups.RestoreOptions{}); !errors.Is(err, worker.ErrSuspended) || n.Restoring() {
			t.Errorf("got %v, want ErrSuspended; restoring: %t", err, n.Restoring())
		}
		c.must("resume", n.restores.Resume(t.Context(), false))
		c.interruptRestore(file)
		if _, err := n.restores.Suspend(t.Context()); !errors.Is(err, worker.ErrRestoring) || n.Suspended() {
			t.Errorf("got %v, want ErrRestoring; suspended: %t", err, n.Suspended())
		}
	})
}

// A standby may be promoted at any time after the suspension, and would lack a later token. A leaked token can still be revoked.
func TestSuspendedClusterOnlyRevokesTokens(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n := c.nodes[0]
		token, err := n.tokens.Create(t.Context(), [32]byte{1}, meta.Token{Name: "early"}, 0)
		c.must("create token", err)
		c.suspend(0)
		_, createErr := n.tokens.Create(t.Context(), [32]byte{2}, meta.Token{Name: "late"}, 0)
		_, limitErr := n.tokens.Limit(t.Context(), token.ID, 5)
		if !errors.Is(createErr, worker.ErrSuspended) || !errors.Is(limitErr, worker.ErrSuspended) {
			t.Errorf("a new token: %v; a new limit: %v", createErr, limitErr)
		}
		c.must("revoke token", n.tokens.Revoke(t.Context(), token.ID))
	})
}
