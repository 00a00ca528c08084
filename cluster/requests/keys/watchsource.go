package keys

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/changelog"
	"github.com/ringkv/ringkv/storage/layout"
)

// WatchSource gives the watchers of this node the changes of all partitions (watch.Cluster). It reads those of this node's replicas
// from the change log, and others from other nodes.
type WatchSource struct {
	cfg       Config
	changes   *changelog.Log
	clusterID func() string
	stop      <-chan struct{}
	watched   watchedTimes

	appliedIndex   router.Method[struct{}, uint64]
	appliedIndexes router.Method[[]ring.PartitionID, []uint64]
	history        router.Method[watch.Query, []watch.Answer]
}

// NewWatchSource returns the WatchSource of a node. stop is closed when the node stops.
func NewWatchSource(cfg Config, changes *changelog.Log, clusterID func() string, stop <-chan struct{}) *WatchSource {
	s := &WatchSource{cfg: cfg, changes: changes, clusterID: clusterID, stop: stop}
	s.appliedIndex = router.Register(cfg.Router, router.NumberAppliedIndex,
		router.EncodeNothing, router.DecodeNothing, encodeIndex, decodeFixed[uint64], s.appliedIndexLocal)
	s.appliedIndexes = router.Register(cfg.Router, router.NumberAppliedIndexes,
		encodePartitions, decodePartitions, encodeIndexes, decodeIndexes, s.appliedIndexesLocal)
	s.history = router.Register(cfg.Router, router.NumberHistory,
		encodeHistoryQuery, decodeHistoryQuery, encodeHistoryAnswers, decodeHistoryAnswers, s.historyLocal)
	return s
}

// ID implements watch.Cluster.
func (s *WatchSource) ID() string { return s.clusterID() }

// Partitions implements watch.Cluster.
func (s *WatchSource) Partitions() int {
	if state := s.cfg.Router.State(); state != nil {
		return state.Partitions
	}
	return 0
}

// Sources implements watch.Cluster: this node if it can, then the leader, then the other replicas.
func (s *WatchSource) Sources(p ring.PartitionID) []ring.NodeID {
	all := s.cfg.Router.ReplicaNodes(p)
	out := make([]ring.NodeID, 0, len(all)+1)
	for _, node := range []ring.NodeID{s.cfg.Router.Self(), s.cfg.Router.Leader(p)} {
		if node != 0 && !slices.Contains(out, node) && (node != s.cfg.Router.Self() || s.keepsUp(p)) {
			out = append(out, node)
		}
	}
	for _, node := range all {
		if node != s.cfg.Router.Self() && !slices.Contains(out, node) {
			out = append(out, node)
		}
	}
	return out
}

// keepsUp reports whether this node's replica of p is in the placement and hears from its leader. A replica that other nodes reach
// and this node does not gets no entries. On a nearly full disk a follower refuses snapshots, and then entries. On a disk that hangs
// it applies none.
func (s *WatchSource) keepsUp(p ring.PartitionID) bool {
	leader := s.cfg.Router.Leader(p)
	switch {
	case s.changes.Through(p) == 0:
		return false
	case leader == s.cfg.Router.Self():
		return true
	case s.cfg.DiskUsage() > worker.Normal, leader != 0 && s.cfg.Executor.Stalled():
		return false
	}
	return slices.Contains(s.cfg.Router.ReplicaNodes(p), s.cfg.Router.Self()) && (leader == 0 || s.cfg.Router.RelayTo(leader) == 0)
}

// CutOff returns an error if a watcher of all partitions may miss changes here that it would get at another node: this node reaches no
// leader, or it lacks one and reaches at most half of the members. If it reaches more, no node can do better.
func (s *WatchSource) CutOff() error {
	state := s.cfg.Router.State()
	if state == nil {
		return router.ErrNotMember
	}
	members := state.Present()
	reached, led := 0, 0
	for _, m := range members {
		if s.cfg.Router.Reaches(m.ID) {
			reached++
		}
	}
	minority := 2*reached <= len(members)
	for p := range ring.PartitionID(state.Partitions) {
		if s.reachesLeader(p) {
			led++
		}
	}
	if led == 0 || led < state.Partitions && minority {
		return fmt.Errorf("%w: this node reaches %d of %d members and the leaders of %d of %d partitions; watch at another node",
			router.ErrUnavailable, reached, len(members), led, state.Partitions)
	}
	for p := ring.PartitionID(0); minority && int(p) < state.Partitions; p++ {
		s.verifyLeader(p)
	}
	return nil
}

// CutOffFrom returns an error if a watcher of one partition may miss changes here: this node does not reach its leader.
func (s *WatchSource) CutOffFrom(p ring.PartitionID) error {
	if !s.reachesLeader(p) {
		return fmt.Errorf("%w: this node reaches no leader of partition %d; watch at another node", router.ErrUnavailable, p)
	}
	s.verifyLeader(p)
	return nil
}

func (s *WatchSource) reachesLeader(p ring.PartitionID) bool {
	leader := s.cfg.Router.Leader(p)
	return leader != 0 && s.cfg.Router.Reaches(leader)
}

// verifyLeader asks the known leader of p whether it still leads, if this node reaches no majority of the replicas. It does not wait: the
// router notes a refusal. A leader that has stepped down announces nothing, and its successor may be out of reach.
func (s *WatchSource) verifyLeader(p ring.PartitionID) {
	r := s.cfg.Router
	leader, replicas := r.Leader(p), r.ReplicaNodes(p)
	placed := len(replicas)
	if leader == 0 || leader == r.Self() || 2*len(slices.DeleteFunc(replicas, r.Reaches)) < placed {
		return
	}
	body := router.EncodeNothing(p, struct{}{})
	r.SendAsync(leader, router.NumberAppliedIndex, time.Now().Add(historyGrace), body, func(_ []byte, _ traffic.Waits, err error) {
		if err != nil {
			r.ShouldRetry(p, leader, router.Options{}, router.DecodeError(p, err))
		}
	})
}

// The most that another node may ask for.
const (
	maxHistoryWants = 4096 // as many as a cluster can have partitions
	maxHistoryWait  = 30 * time.Second
	maxHistoryBytes = 4 << 20
)

// historyGrace is how much longer than its wait for changes a node may take to answer.
const historyGrace = 2 * time.Second

// Read implements watch.Cluster.
func (s *WatchSource) Read(ctx context.Context, node ring.NodeID, q watch.Query) ([]watch.Answer, error) {
	if node != s.cfg.Router.Self() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, q.Wait+historyGrace)
		defer cancel()
	}
	answers, err := router.CallNode(ctx, s.cfg.Router, node, &s.history, 0, q)
	if errors.Is(err, worker.ErrSuspended) { // this also reaches the watchers of a node without replicas
		return nil, watch.ErrClosed
	}
	return answers, err
}

// historyLocal answers from this node's change log. It waits for changes for up to q.Wait.
func (s *WatchSource) historyLocal(ctx context.Context, _ ring.PartitionID, q watch.Query) ([]watch.Answer, error) {
	s.watched.note(&q, s.Partitions(), s.cfg.Executor.Now())
	listener := s.changes.Listen()
	defer listener.Close()
	waited := time.After(q.Wait)
	for !s.cfg.Executor.Suspended() || !slices.ContainsFunc(q.Wants, s.isSuspended) {
		if answers, err := s.answerAll(q); len(answers) > 0 || err != nil || q.Wait == 0 {
			return answers, err
		}
		select {
		case <-listener.C:
		case <-waited:
			return nil, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-s.stop:
			return nil, router.ErrClosed
		}
	}
	return nil, worker.ErrSuspended
}

// isSuspended reports whether this node's replica is suspended at or after a watcher's position. One that is behind may lack a resume.
func (s *WatchSource) isSuspended(want watch.Want) bool {
	if s.changes.Through(want.Partition) < want.After {
		return false
	}
	v := s.cfg.Engine.View()
	defer v.Close()
	m, err := layout.ReadMeta(v, want.Partition)
	return err == nil && m.Mode() == layout.Suspended
}

// answerAll returns the changes that are there now, up to q.MaxBytes.
func (s *WatchSource) answerAll(q watch.Query) ([]watch.Answer, error) {
	var answers []watch.Answer
	left := q.MaxBytes
	for _, want := range q.Wants {
		a, ok, err := s.answer(want, q.Prefix, left, q.MaxBytes == 0)
		if err != nil {
			return nil, err
		}
		if !ok {
			continue
		}
		answers = append(answers, a)
		for i := range a.Changes {
			left -= a.Changes[i].Size()
		}
		if left <= 0 && q.MaxBytes > 0 {
			break
		}
	}
	return answers, nil
}

// answer answers for one partition; ok is false if there are no changes. With check it only checks that the change log still
// has all changes behind want.After.
func (s *WatchSource) answer(want watch.Want, prefix []byte, maxBytes int, check bool) (a watch.Answer, ok bool, err error) {
	a = watch.Answer{Partition: want.Partition}
	switch {
	case !s.keepsUp(want.Partition):
		err = changelog.ErrNoReplica
	case check:
		err = s.changes.Check(want.Partition, want.After)
	case s.changes.Through(want.Partition) <= want.After:
		return a, false, nil
	default:
		a.History, err = s.changes.Read(want.Partition, want.After, maxBytes)
	}
	switch {
	case errors.Is(err, changelog.ErrNoReplica):
		a.Status, err = watch.NoReplica, nil
	case errors.Is(err, changelog.ErrCompacted):
		a.Status, err = watch.Compacted, nil
	case err == nil:
		err = s.findValues(&a, prefix, maxBytes)
	}
	return a, a.Status != watch.Found || !check, err
}

// findValues adds the values under a prefix that are too long for the change log, unless they were replaced since. It shortens the
// answer to the entry with which it reaches maxBytes. The limits of a transaction bound one entry.
func (s *WatchSource) findValues(a *watch.Answer, prefix []byte, maxBytes int) error {
	missing := func(c change.Change) bool {
		return c.Kind == change.Put && c.Value == nil && bytes.HasPrefix(c.Key, prefix)
	}
	if !slices.ContainsFunc(a.Changes, missing) {
		return nil
	}
	v := s.cfg.Engine.View()
	defer v.Close()
	for i := range a.Changes {
		c := &a.Changes[i]
		if missing(*c) {
			if err := storage.ReadChangeValue(v, a.Partition, c); err != nil {
				return err
			}
		}
		if maxBytes -= c.Size(); maxBytes <= 0 && i+1 < len(a.Changes) && a.Changes[i+1].Index != c.Index {
			a.Changes, a.Through = a.Changes[:i+1], c.Index
			break
		}
	}
	return nil
}
