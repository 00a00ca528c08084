// Package fakenode stands in for the executor, the engine and the change log of a node, in the tests of the packages that read keys.
package fakenode

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// Partitions is the size of the ring of a Node.
const Partitions = 4

var groups = [...]ring.PartitionID{0, 1, 2, 3, ring.MetaPartition}

// Node is the executor and the change log of a node that leads all partitions.
type Node struct {
	*executor.Executor // nil: a method that Node lacks must not be called
	Router             *router.Router

	// Transactions hold the keys that differ. They have committed, and a read that waits for a key sees that.
	before, After             map[string]string
	EngineBefore, engineAfter engine.Engine

	Refuses    func(ring.PartitionID) bool // the node does not lead a partition now
	AllDamaged bool

	Calls                      atomic.Int64 // of the executor and of views
	Failing                    int64        // the number of the call that fails
	ExecutorFault, EngineFault error
}

// New returns node 1 with the keys of before, which transactions change into those of after.
func New(t *testing.T, before, after map[string]string) *Node {
	r := router.New(func() ring.NodeID { return 1 })
	r.SetState(&meta.State{Partitions: Partitions})
	for _, p := range groups {
		r.Learn(p, 1, 1)
	}
	n := &Node{Router: r, before: before, After: after, Refuses: func(ring.PartitionID) bool { return false }}
	n.EngineBefore, n.engineAfter = engineWith(t, r.Ring(), before), engineWith(t, r.Ring(), after)
	return n
}

// engineWith returns an engine with a replica of each partition, and a complete key index.
func engineWith(t *testing.T, r *ring.Ring, items map[string]string) engine.Engine {
	t.Helper()
	e := memdb.New()
	err := storage.CreateIndex(e)
	for _, p := range groups {
		v := e.View()
		part, failure := storage.OpenPartition(v, p)
		if v.Close(); failure != nil {
			t.Fatal(failure)
		}
		index := uint64(0)
		apply := func(c command.Command) {
			b := e.Batch()
			index++
			_, failure := part.Apply(b, index, 1, command.Append(nil, &c))
			err = errors.Join(err, failure, part.Flush(b), b.Commit())
		}
		apply(command.Command{Kind: command.KindDelete, Key: []byte("absent")})
		for key, value := range items {
			if token := strings.HasPrefix(key, meta.TokenPrefix); token && p == ring.MetaPartition || !token && r.Partition([]byte(key)) == p {
				apply(command.Command{Kind: command.KindPut, Key: []byte(key), Value: []byte(value)})
			}
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// call counts a call, and returns fault if it is the one that fails.
func (n *Node) call(fault error) error {
	if n.Calls.Add(1) == n.Failing {
		return fault
	}
	return nil
}

// Leading refuses the partitions of Refuses.
func (n *Node) Leading(partitions []ring.PartitionID) (l executor.Leaderships) {
	for _, p := range partitions {
		err := n.call(n.ExecutorFault)
		if n.Refuses(p) {
			err = &replica.NotLeaderError{Partition: p}
		}
		if err != nil {
			l.Refused = append(l.Refused, executor.Refusal{Partition: p, Err: err})
		}
	}
	return l
}

// ConfirmAll is Leading, and one more call.
func (n *Node) ConfirmAll(_ context.Context, partitions []ring.PartitionID) (executor.Leaderships, error) {
	return n.Leading(partitions), n.call(n.ExecutorFault)
}

// Locks returns the keys that the transactions change.
func (n *Node) Locks(context.Context, *executor.Leaderships, []byte, []byte) ([]executor.LockedPartition, error) {
	if err := n.call(n.ExecutorFault); err != nil {
		return nil, err
	}
	locked, all := make([]executor.LockedPartition, Partitions), maps.Clone(n.before)
	maps.Copy(all, n.After)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if p := n.Router.Ring().Partition([]byte(key)); n.before[key] != n.After[key] {
			locked[p].Partition, locked[p].Keys = p, append(locked[p].Keys, []byte(key))
		}
	}
	return slices.DeleteFunc(locked, func(l executor.LockedPartition) bool { return l.Keys == nil }), nil
}

// View shows what the transactions have written.
func (n *Node) View(context.Context, ring.PartitionID, [][]byte, [][]byte) (engine.View, error) {
	if err := n.call(n.ExecutorFault); err != nil {
		return nil, err
	}
	return faultyView{n.engineAfter.View(), n}, nil
}

// Damaged returns AllDamaged.
func (n *Node) Damaged(ring.PartitionID) bool { return n.AllDamaged }

// Suspended reports that the cluster is not suspended.
func (*Node) Suspended() bool { return false }

// Do drops the function.
func (*Node) Do(func(*worker.Worker)) bool { return true }

// HurryPurges does nothing.
func (*Node) HurryPurges() {}

// NoteReads does nothing.
func (*Node) NoteReads() {}

// Through returns an index that never changes.
func (*Node) Through(ring.PartitionID) uint64 { return 1 }

// Read returns no changes.
func (*Node) Read(ring.PartitionID, uint64, int) (change.History, error) {
	return change.History{}, nil
}

// Engine returns EngineBefore, with the faults.
func (n *Node) Engine() executor.Engine { return faultyEngine{n} }

type faultyEngine struct{ n *Node }

func (e faultyEngine) View() engine.View { return faultyView{e.n.EngineBefore.View(), e.n} }

type faultyView struct {
	engine.View
	n *Node
}

func (v faultyView) Get(key []byte) ([]byte, error) {
	if err := v.n.call(v.n.EngineFault); err != nil {
		return nil, err
	}
	return v.View.Get(key)
}

func (v faultyView) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	if err := v.n.call(v.n.EngineFault); err != nil {
		return err
	}
	return v.View.Scan(start, end, keysOnly, fn)
}

func (v faultyView) ScanReverse(start, end []byte, fn func(key, value []byte) (bool, error)) error {
	if err := v.n.call(v.n.EngineFault); err != nil {
		return err
	}
	return v.View.ScanReverse(start, end, fn)
}
