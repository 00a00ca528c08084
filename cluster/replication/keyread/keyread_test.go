package keyread_test

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/keyread"
	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// node has one replica, and lets a hazard happen while a view is opened.
type node struct {
	t      *testing.T
	engine engine.Engine
	part   *storage.Partition
	atView hazard
}

type hazard func(*node)

func (n *node) View() engine.View {
	n.atView(n)
	return n.engine.View()
}

func (n *node) apply(c *command.Command) {
	b := n.engine.Batch()
	_, err := n.part.Apply(b, n.part.Meta().Applied+1, 1, command.Append(nil, c))
	if err := errors.Join(err, n.part.Flush(b), b.Commit()); err != nil {
		n.t.Fatal(err)
	}
	n.part.Committed()
}

func nothing(*node)  {}
func put(n *node)    { n.apply(&command.Command{Kind: command.KindPut, Key: []byte("a")}) }
func remove(n *node) { n.part.Close() }

func restore(n *node) { n.restoreStep(command.RestoreBegin) }
func finish(n *node)  { n.restoreStep(command.RestoreFinish) }

func (n *node) restoreStep(step command.RestoreStep) {
	n.apply(&command.Command{Kind: command.KindRestore, Restore: &command.Restore{Step: step, ID: 1}})
}

// lock prepares a transaction that writes the key "a".
func lock(n *node) {
	n.apply(&command.Command{Kind: command.KindPrepare, Txn: &command.Txn{
		ID: command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, Attempt: 1,
		Prepare: &command.Prepare{
			Protocol: command.Auto, Participants: []ring.PartitionID{0, 9}, Partitions: 1, Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte("a")}},
		},
	}})
}

var errGone = errors.New("gone")

// The replica has applied one entry. Each hazard happens before the read, or between its look at the locks and its view.
func TestEveryHazardAtEveryStep(t *testing.T) {
	one, two := [][]byte{[]byte("a")}, [][]byte{[]byte("a"), []byte("b")}
	for _, c := range []struct {
		name           string
		read           keyread.Read
		before, atView hazard
		want           error
	}{
		{"leader", keyread.Read{Keys: two}, nothing, put, nil},
		{"follower", keyread.Read{Keys: two, Index: 1}, nothing, put, nil},
		{"behind", keyread.Read{Keys: one, Index: 2}, nothing, nothing, readindex.ErrUnconfirmed},
		{"catches up with a lock", keyread.Read{Keys: one, Index: 2}, nothing, lock, readindex.ErrUnconfirmed},
		{"locked", keyread.Read{Keys: one}, lock, nothing, worker.ErrLocked},
		{"one of two locked", keyread.Read{Keys: two, Index: 2}, lock, nothing, worker.ErrLocked},
		{"another key locked", keyread.Read{Keys: two[1:]}, lock, nothing, nil},
		{"the only key locked meanwhile", keyread.Read{Keys: one}, nothing, lock, nil},
		{"one of two locked meanwhile", keyread.Read{Keys: two}, nothing, lock, worker.ErrLocked},
		{"gone", keyread.Read{Keys: one}, remove, nothing, errGone},
		{"gone meanwhile", keyread.Read{Keys: one}, nothing, remove, errGone},
		{"follower gone meanwhile", keyread.Read{Keys: one, Index: 1}, nothing, remove, errGone},
		{"restore begins meanwhile", keyread.Read{Keys: one}, nothing, restore, worker.ErrRestoring},
		{"restore ends meanwhile", keyread.Read{Keys: one}, restore, finish, worker.ErrRestoring},
		{"not confirmed", keyread.Read{Keys: one, Err: replica.ErrDropped}, nothing, nothing, replica.ErrDropped},
	} {
		n := &node{t: t, engine: memdb.New(), atView: c.atView}
		v := n.engine.View()
		part, err := storage.OpenPartition(v, 0)
		if v.Close(); err != nil {
			t.Fatal(err)
		}
		n.part, c.read.Locks, c.read.Progress = part, part.LockFilter(), part.Progress()
		n.apply(&command.Command{Kind: command.KindDelete, Key: []byte("a")}) // a restore needs an empty partition
		c.before(n)
		reads := []keyread.Read{{Partition: 1}, c.read} // the first has no replica, which must not concern the second
		keyread.Open(n, reads).Close()
		for i, want := range []error{errGone, c.want} {
			got := reads[i].Err
			if _, gone := errors.AsType[*replica.NotLeaderError](got); gone {
				got = errGone
			}
			if got != want {
				t.Errorf("%s: read %d ends with %v, want %v", c.name, i, got, want)
			}
		}
	}
}
