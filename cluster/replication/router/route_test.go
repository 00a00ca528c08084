package router

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// Node 1 routes a stale read. Nodes without an answer in the table have no replica.
func TestStaleReadFindsAReplica(t *testing.T) {
	type nodes = []ring.NodeID
	type answers = map[ring.NodeID]error
	remoteDamage := errors.New("answer of another node: corrupt data")
	for name, c := range map[string]struct {
		placed  nodes
		leader  ring.NodeID
		answers answers
		asked   nodes
		want    error
	}{
		"the own replica first":     {nodes{2, 1, 3}, 2, answers{1: nil, 2: nil}, nodes{1}, nil},
		"it moves from this node":   {nodes{2}, 0, answers{1: nil}, nodes{2, 1}, nil},
		"it moves to this node":     {nodes{1}, 2, answers{2: nil}, nodes{1, 2}, nil},
		"it moves between others":   {nodes{3}, 2, answers{2: nil}, nodes{2}, nil},
		"two replicas are damaged":  {nodes{1, 2, 3}, 2, answers{1: engine.ErrCorrupt, 2: remoteDamage, 3: nil}, nodes{1, 2, 3}, nil},
		"no other replica answers":  {nodes{1, 2, 3}, 2, answers{1: engine.ErrCorrupt, 2: transport.ErrUnreachable}, nodes{1, 2, 3}, engine.ErrCorrupt},
		"an absent key is a result": {nodes{1, 2, 3}, 2, answers{1: engine.ErrNotFound, 2: nil}, nodes{1}, engine.ErrNotFound},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := New(func() ring.NodeID { return 1 })
				s := &meta.State{Partitions: 1, Placement: make([][]replica.ID, 1)}
				for _, node := range c.placed {
					s.Placement[0] = append(s.Placement[0], replica.MakeID(node, 1))
				}
				r.SetState(s)
				r.Learn(0, c.leader, 1)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				var asked nodes
				err := r.Route(ctx, 0, Options{Repeatable: true, Stale: true}, func(_ context.Context, to ring.NodeID) error {
					asked = append(asked, to)
					if err, ok := c.answers[to]; ok {
						return err
					}
					return &replica.NotLeaderError{}
				})
				if !errors.Is(err, c.want) || !slices.Equal(asked, c.asked) {
					t.Errorf("got %v from nodes %v, want %v from %v", err, asked, c.want, c.asked)
				}
			})
		})
	}
}
