package watch_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/command"
)

// fake is a cluster whose nodes may lack partitions, lag, compact their change logs, and be down.
type fake struct {
	mu         sync.Mutex
	id         string
	parts      [][]entry // by partition; the entry at index i+1
	nodes      map[ring.NodeID]*fakeNode
	changed    chan struct{} // closed and replaced with every change
	indexDelay time.Duration // how old applied indexes are when they are returned
}

type entry []change.Change

type fakeNode struct {
	down    bool
	through []uint64 // applied index by partition; 0: no replica
	floor   []uint64 // by partition: changes up to this index are compacted
}

var errDown = errors.New("node is down")

func newFake(partitions int, nodes ...ring.NodeID) *fake {
	f := &fake{id: "c", parts: make([][]entry, partitions), nodes: map[ring.NodeID]*fakeNode{}, changed: make(chan struct{})}
	for _, n := range nodes {
		f.nodes[n] = &fakeNode{through: make([]uint64, partitions), floor: make([]uint64, partitions)}
	}
	return f
}

// do runs change and wakes waiting reads.
func (f *fake) do(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
	close(f.changed)
	f.changed = make(chan struct{})
}

// commit appends an entry that puts keys. All nodes apply it that have applied the entry before.
func (f *fake) commit(p ring.PartitionID, keys ...string) {
	f.do(func() {
		index := uint64(len(f.parts[p]) + 1)
		var e entry
		for i, k := range keys {
			e = append(e, change.Change{
				Index: index, Number: uint32(i), Last: i+1 == len(keys), Kind: change.Put, Key: []byte(k),
				Version: command.Version(index), Value: fmt.Appendf(nil, "%d.%d.%d", p, index, i),
			})
		}
		f.parts[p] = append(f.parts[p], e)
		for _, n := range f.nodes {
			if n.through[p] == index-1 {
				n.through[p] = index
			}
		}
	})
}

// committed returns the values committed under a prefix, by partition.
func (f *fake) committed(prefix string) [][]string {
	f.mu.Lock()
	defer f.mu.Unlock()
	out := make([][]string, len(f.parts))
	for p, entries := range f.parts {
		for _, e := range entries {
			for _, c := range e {
				if bytes.HasPrefix(c.Key, []byte(prefix)) {
					out[p] = append(out[p], string(c.Value))
				}
			}
		}
	}
	return out
}

// view is the cluster as seen by one node.
type view struct {
	*fake
	self ring.NodeID
}

func (s view) ID() string      { return s.id }
func (s view) Partitions() int { return len(s.parts) }

func (s view) AppliedIndexes(context.Context) ([]uint64, error) {
	s.mu.Lock()
	indexes := make([]uint64, len(s.parts))
	for p := range indexes {
		indexes[p] = uint64(len(s.parts[p]))
	}
	s.mu.Unlock()
	time.Sleep(s.indexDelay)
	return indexes, nil
}

func (s view) PartitionIndex(ctx context.Context, p ring.PartitionID) (uint64, error) {
	all, err := s.AppliedIndexes(ctx)
	return all[p], err
}

func (view) CutOff() error                     { return nil }
func (view) CutOffFrom(ring.PartitionID) error { return nil }

func (s view) Sources(p ring.PartitionID) []ring.NodeID {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []ring.NodeID
	for id := range s.nodes {
		if id != s.self {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	if s.nodes[s.self].through[p] > 0 {
		out = append([]ring.NodeID{s.self}, out...)
	}
	return out
}

func (s view) Read(ctx context.Context, node ring.NodeID, q watch.Query) ([]watch.Answer, error) {
	timer := time.NewTimer(q.Wait)
	defer timer.Stop()
	for {
		s.mu.Lock()
		n, changed := s.nodes[node], s.changed
		answers, err := s.answers(n, q)
		s.mu.Unlock()
		if len(answers) > 0 || err != nil || q.Wait == 0 {
			return answers, err
		}
		select {
		case <-changed:
		case <-timer.C:
			return nil, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (s view) answers(n *fakeNode, q watch.Query) (out []watch.Answer, err error) {
	if n.down {
		return nil, errDown
	}
	left := q.MaxBytes
	for _, w := range q.Wants {
		a := watch.Answer{Partition: w.Partition}
		switch {
		case n.through[w.Partition] == 0 && len(s.parts[w.Partition]) > 0:
			a.Status = watch.NoReplica
		case w.After < n.floor[w.Partition]:
			a.Status = watch.Compacted
		case q.MaxBytes == 0 || n.through[w.Partition] <= w.After:
			continue
		default:
			for a.Through = w.After; a.Through < n.through[w.Partition] && (left > 0 || a.Through == w.After); a.Through++ {
				for _, c := range s.parts[w.Partition][a.Through] {
					a.Changes = append(a.Changes, c)
					left -= c.Size()
				}
			}
		}
		out = append(out, a)
	}
	return out, nil
}

// hub returns a hub on a node. It is closed after the test.
func (f *fake) hub(t *testing.T, self ring.NodeID, c watch.Config) *watch.Hub {
	t.Helper()
	c.Cluster = view{f, self}
	h := watch.New(c)
	t.Cleanup(h.Close)
	return h
}
