package cluster

import (
	"context"
	"encoding/binary"
	"math"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/monitor"
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
)

// Move is a partition whose replicas are not where they belong yet.
type Move = monitor.Move

// groups knows which members the raft groups of the partitions have, by asking their leaders.
type groups struct {
	*localNode
	router       *router.Router
	method       router.Method[struct{}, worker.Members]
	executor     *executor.Executor
	clusterState *clusterState
	monitor      *monitor.Monitor
}

// maxMembersCalls is how many leaders are asked at a time.
const maxMembersCalls = 16

// moves returns the partitions whose groups do not match the placement.
func (g *groups) moves(ctx context.Context) ([]Move, error) {
	if !g.isMember() {
		return nil, ErrNotMember
	}
	s, _, err := g.clusterState.read(ctx)
	if err != nil {
		return nil, router.ReadError(err)
	}
	return g.movesTo(ctx, s)
}

// movesTo returns the partitions whose groups do not match the placement of s.
func (g *groups) movesTo(ctx context.Context, s *meta.State) ([]Move, error) {
	out, unknown := g.monitor.Moves(ctx, s)
	all := make([]worker.Members, len(unknown))
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(maxMembersCalls)
	for i, p := range unknown { // their leaders run an older build, or are not elected yet
		calls.Go(func() (err error) {
			all[i], err = g.members(ctx, p)
			return err
		})
	}
	if err := calls.Wait(); err != nil {
		return nil, router.ReadError(err)
	}
	for i, p := range unknown {
		target := s.Placement[p]
		if m := &all[i]; !m.AtTarget || !slices.Equal(m.Target, target) { // its leader may not have heard of the change yet
			out = append(out, Move{Partition: p, From: nodeNames(s, m.Current), To: nodeNames(s, target)})
		}
	}
	slices.SortFunc(out, func(a, b Move) int { return int(a.Partition) - int(b.Partition) })
	return out, nil
}

// nodeNames are the names of the nodes that replicas are on, in order.
func nodeNames(s *meta.State, ids []replica.ID) []string {
	out := make([]string, 0, len(ids))
	for _, id := range ids {
		if m, ok := s.Node(id.Node()); ok {
			out = append(out, m.Name)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// votes reports whether a node has a vote in a group, if only until a change of its members has ended.
func votes(g *worker.GroupMembers, id ring.NodeID) bool {
	return slices.Contains(g.Voters, id) || slices.Contains(g.Outgoing, id)
}

// members asks the leader of a group which replicas it has.
func (g *groups) members(ctx context.Context, p ring.PartitionID) (worker.Members, error) {
	return router.Call(ctx, g.router, &g.method, p, router.Options{Repeatable: true}, struct{}{})
}

func (g *groups) membersLocal(ctx context.Context, p ring.PartitionID, _ struct{}) (worker.Members, error) {
	if _, err := g.executor.ConfirmRead(ctx, p); err != nil { // a former leader may have outdated members
		return worker.Members{}, err
	}
	m, err := executor.Ask(ctx, g.executor, func(w *worker.Worker) *worker.Members {
		if m, ok := w.Members(p); ok {
			return &m
		}
		return nil
	})
	switch {
	case err != nil:
		return worker.Members{}, err
	case m == nil:
		return worker.Members{}, &replica.NotLeaderError{Partition: p}
	}
	return *m, nil
}

// encodeMembers encodes whether the group matches its target, u8, the epoch of the target, the IDs of the members, and those of the
// target: each list as its length and u64s.
func encodeMembers(m worker.Members) []byte {
	settled := byte(0)
	if m.AtTarget {
		settled = 1
	}
	dst := binary.AppendUvarint([]byte{settled}, uint64(m.Epoch))
	for _, ids := range [][]replica.ID{m.Current, m.Target} {
		dst = binary.AppendUvarint(dst, uint64(len(ids)))
		for _, id := range ids {
			dst = binary.BigEndian.AppendUint64(dst, uint64(id))
		}
	}
	return dst
}

func decodeMembers(b []byte) (worker.Members, error) {
	d := codec.Decoder{Rest: b}
	ids := func() []replica.ID {
		list := make([]replica.ID, d.Count(8))
		for i := range list {
			list[i] = replica.ID(d.Uint64())
		}
		return list
	}
	m := worker.Members{AtTarget: d.Enum(1) == 1, Epoch: uint32(d.UpTo(math.MaxUint32)), Current: ids(), Target: ids()}
	return m, d.Finish()
}
