package keys

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/cluster/internal/keyread"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// A node without a replica of a partition sends a stale get to a replica in its own zone, if the leader is in another one. A follower
// cannot tell how far behind it is. So the node asks the leader for its applied index, at most once in floorKept, and the follower
// answers only if it has reached that floor. After any failure the get goes to the leader.
const (
	floorKept = time.Second

	// A node has zonePatience and two round trips for each answer. One that takes longer is not asked for silentSkipped.
	zonePatience  = 50 * time.Millisecond
	silentSkipped = 5 * time.Second
	// refusalSkipped is how long the gets of a partition go to the leader after a refusal.
	refusalSkipped = 100 * time.Millisecond
	// zoneDetour is by how much the round trip to the replica may exceed that to the leader.
	zoneDetour = 2 * time.Millisecond
)

// zoneReads is what a node remembers between such gets.
type zoneReads struct {
	index router.Method[struct{}, uint64]

	mu          sync.Mutex // guards what follows
	floors      map[ring.PartitionID]floor
	silentUntil map[ring.NodeID]time.Time
}

// floor is an applied index of the leader.
type floor struct {
	index     uint64
	until     time.Time // when it is outdated
	skipUntil time.Time // see refusalSkipped
}

func (s *Store) newZoneReads() *zoneReads {
	return &zoneReads{
		index: router.Register(s.cfg.Router, router.NumberReplicaIndex,
			router.EncodeNothing, router.DecodeNothing, encodeIndex, decodeFixed[uint64], s.replicaIndex),
		floors: make(map[ring.PartitionID]floor), silentUntil: make(map[ring.NodeID]time.Time),
	}
}

// replicaIndex returns the index of the state from which this node answers stale gets.
func (s *Store) replicaIndex(_ context.Context, p ring.PartitionID, _ struct{}) (uint64, error) {
	v := s.cfg.Engine.View()
	defer v.Close()
	m, err := keyread.ReplicaMeta(v, p)
	return m.Applied, s.cfg.Reported(p, err)
}

// getInZone is a stale get at another node of this node's zone. It returns false if the request must be routed as usual.
func (s *Store) getInZone(ctx context.Context, p ring.PartitionID, key []byte) (item Item, ok bool, err error) {
	leader := s.cfg.Router.Leader(p)
	near := s.replicaInZone(p, leader)
	if near == 0 {
		return Item{}, false, nil
	}
	f, usable := s.zone.floorFor(p, near, leader)
	if !usable {
		return Item{}, false, nil
	}
	if time.Now().After(f.until) {
		f.until = time.Now().Add(floorKept)
		f.index, err = callInTime(ctx, s, leader, &s.zone.index, p, struct{}{})
		if err != nil {
			return Item{}, false, nil //nolint:nilerr // the usual route reports what is wrong
		}
		s.zone.setFloor(p, f)
	}
	item, err = callInTime(ctx, s, near, &s.get, p, getRequest{key: key, stale: true, floor: f.index})
	if err == nil {
		err = ClaimFor(ctx, p).Take(int64(len(item.Value)))
		return item, true, err
	}
	return Item{}, errors.Is(err, engine.ErrNotFound), err
}

// replicaInZone returns another node of this node's zone on which p is placed. It is 0 if there is none, or if this node or the leader
// is at least as near.
func (s *Store) replicaInZone(p ring.PartitionID, leader ring.NodeID) ring.NodeID {
	r := s.cfg.Router
	state := r.State()
	if state == nil || leader == 0 {
		return 0
	}
	self, _ := state.Node(r.Self())
	inZone := func(id ring.NodeID) bool {
		n, _ := state.Node(id)
		return n.Zone == self.Zone
	}
	if self.Zone == "" || inZone(leader) || s.cfg.Level() < feature.ZoneReads {
		return 0
	}
	placed := r.ReplicaNodes(p)
	if slices.Contains(placed, self.ID) {
		return 0
	}
	for _, id := range placed {
		if inZone(id) && r.Reaches(id) && r.RelayTo(id) == 0 && r.RoundTrip(id) <= r.RoundTrip(leader)+zoneDetour {
			return id
		}
	}
	return 0
}

// callInTime makes one call for getInZone, and notes its failure.
func callInTime[Req, Resp any](
	ctx context.Context, s *Store, to ring.NodeID, m *router.Method[Req, Resp], p ring.PartitionID, req Req,
) (Resp, error) {
	deadline := time.Now().Add(zonePatience + 2*s.cfg.Router.RoundTrip(to))
	limited, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	resp, err := router.CallNode(limited, s.cfg.Router, to, m, p, req)
	if err != nil && !errors.Is(err, engine.ErrNotFound) && ctx.Err() == nil {
		s.zone.noteFailure(p, to, !time.Now().Before(deadline))
	}
	return resp, err
}

// floorFor returns the last floor of p, and false while p or one of the nodes is skipped.
func (z *zoneReads) floorFor(p ring.PartitionID, near, leader ring.NodeID) (floor, bool) {
	z.mu.Lock()
	defer z.mu.Unlock()
	f, now := z.floors[p], time.Now()
	return f, now.After(f.skipUntil) && now.After(z.silentUntil[near]) && now.After(z.silentUntil[leader])
}

func (z *zoneReads) setFloor(p ring.PartitionID, f floor) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.floors[p] = f
}

func (z *zoneReads) noteFailure(p ring.PartitionID, id ring.NodeID, silent bool) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if silent {
		z.silentUntil[id] = time.Now().Add(silentSkipped)
		return
	}
	f := z.floors[p]
	f.skipUntil = time.Now().Add(refusalSkipped)
	z.floors[p] = f
}
