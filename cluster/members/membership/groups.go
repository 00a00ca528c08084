package membership

import (
	"context"
	"encoding/binary"
	"math"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/status/monitor"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
)

// Groups knows which members the raft groups of the partitions have, by asking their leaders.
type Groups struct {
	router   *router.Router
	executor *executor.Executor
	monitor  *monitor.Monitor
	query    router.Method[groupsQuery, groupsAnswer]
}

// NewGroups returns Groups, and has the router answer other nodes.
func NewGroups(r *router.Router, e *executor.Executor, m *monitor.Monitor) *Groups {
	g := &Groups{router: r, executor: e, monitor: m}
	// This build does not send NumberMembers. Release 0.9.0 sends it to a node to which its first stream has not opened yet.
	router.Register(r, router.NumberMembers, router.EncodeNothing, router.DecodeNothing, encodeMembers, decodeMembers, g.membersLocal)
	g.query = router.RegisterJSON(r, router.NumberGroups, g.answer)
	return g
}

func (g *Groups) membersLocal(ctx context.Context, p ring.PartitionID, _ struct{}) (worker.Members, error) {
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
