package lostkeys

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

const (
	pollPause = 50 * time.Millisecond
	patience  = 30 * time.Second // with a group that makes no progress
	election  = 5 * time.Second  // for how long an inquiry waits for leaders
)

// survey is how the replicas of a group stand.
type survey struct {
	leader   ring.NodeID
	replicas map[ring.NodeID]*worker.Standing
	removed  []ring.NodeID // members that have not answered, and whose nodes the operator removes
}

// inquiry says whom surveys ask, and until when they wait for a leader.
type inquiry struct {
	nodes []ring.NodeID
	until time.Time
}

func (s *Service) newInquiry() inquiry {
	in := inquiry{until: time.Now().Add(election)}
	for _, n := range s.cfg.Router.State().Nodes {
		if n.State != meta.Left {
			in.nodes = append(in.nodes, n.ID)
		}
	}
	return in
}

// survey fails unless the group has a leader, all its members have answered, and none installs a snapshot. It does not wait for a node that
// the operator removes: a damaged group changes no members, so that node would stay one for ever.
func (s *Service) survey(ctx context.Context, in inquiry, p ring.PartitionID) (*survey, error) {
	for {
		v, err := s.surveyOnce(ctx, in.nodes, p)
		if !errors.Is(err, errNoLeader) || time.Now().After(in.until) || !routine.Sleep(ctx, pollPause) {
			return v, err
		}
	}
}

var errNoLeader = errors.New("the partition has no leader; if it gets none, " + salvageAdvice)

func (s *Service) surveyOnce(ctx context.Context, nodes []ring.NodeID, p ring.PartitionID) (*survey, error) {
	answers := s.askAll(ctx, nodes, p, request{Step: stepStanding})
	v := &survey{replicas: make(map[ring.NodeID]*worker.Standing)}
	members, term := s.cfg.Router.ReplicaNodes(p), uint64(0)
	for id, a := range answers {
		if st := a.Standing; st != nil && st.Members != nil && st.Term > term {
			v.leader, members, term = id, st.Members, st.Term
		}
	}
	var silent []string
	for _, id := range members {
		n, known := s.cfg.Router.State().Node(id)
		switch a, answered := answers[id]; {
		case a.Standing != nil && a.Standing.Installing:
			return nil, fmt.Errorf("%s installs a raft snapshot of the partition, which may have the keys; wait for that", s.name(id))
		case a.Standing != nil:
			v.replicas[id] = a.Standing
		case answered:
		case known && (n.Removing || n.State == meta.Left):
			v.removed = append(v.removed, id)
		default:
			silent = append(silent, s.name(id))
		}
	}
	switch {
	case len(silent) > 0:
		return nil, fmt.Errorf(`no answer from %s, which may have the keys; start it, or if it is permanently lost, run "ringkv remove %s --no-wait"`,
			strings.Join(silent, ", "), silent[0])
	case v.leader == 0:
		return nil, errNoLeader
	}
	return v, nil
}

func (v *survey) nodes() []ring.NodeID { return slices.Sorted(maps.Keys(v.replicas)) }

// follows reports whether a replica can get the entries that it lacks. Otherwise it waits for a snapshot, which no damaged leader sends.
func (v *survey) follows(id ring.NodeID) bool {
	st := v.replicas[id]
	return st.Last > 0 && st.Last+1 >= v.replicas[v.leader].First
}

// healthy returns a replica from which the others are repaired, 0 if there is none.
func (v *survey) healthy() ring.NodeID {
	for _, id := range v.nodes() {
		if st := v.replicas[id]; st.Condition == replica.Healthy && st.Meta.Applied > 0 && v.follows(id) {
			return id
		}
	}
	return 0
}

// base returns the replica that has applied most and can apply the rest, 0 if there is none. It prefers the leader.
func (v *survey) base() (base ring.NodeID) {
	var most uint64
	for _, id := range append([]ring.NodeID{v.leader}, v.nodes()...) {
		if st := v.replicas[id]; st.Meta.Applied > most && st.Meta.Applied+1 >= st.First && v.follows(id) {
			base, most = id, st.Meta.Applied
		}
	}
	return base
}

// others returns the replicas besides base that have ever had a state.
func (v *survey) others(base ring.NodeID) (following, unused []ring.NodeID) {
	unused = slices.Clone(v.removed)
	for _, id := range v.nodes() {
		switch {
		case id == base || v.replicas[id].Last == 0:
		case v.follows(id):
			following = append(following, id)
		default:
			unused = append(unused, id)
		}
	}
	return following, unused
}

// awaitHalted returns a survey once all replicas that follow know that an index is committed, and are halted.
func (s *Service) awaitHalted(ctx context.Context, p ring.PartitionID, index uint64) (v *survey, err error) {
	err = poll(ctx, func() (progress uint64, err error) {
		if v, err = s.survey(ctx, s.newInquiry(), p); err != nil {
			return 0, err
		}
		for _, id := range v.nodes() {
			st := v.replicas[id]
			if progress += st.Commit + st.Meta.Applied; v.follows(id) && (st.Commit < index || st.Condition != replica.Halted) {
				err = fmt.Errorf("the replica on %s has not stopped", s.name(id))
			}
		}
		return progress, err
	})
	return v, err
}

// poll calls try until it succeeds. It returns its error once its progress has not grown for a while.
func poll(ctx context.Context, try func() (progress uint64, err error)) error {
	for most, since := uint64(0), time.Now(); ; {
		progress, err := try()
		if progress > most {
			most, since = progress, time.Now()
		}
		if err == nil || time.Since(since) > patience || !routine.Sleep(ctx, pollPause) {
			return err
		}
	}
}

// stop proposes a KindGiveUp, and returns its index once it is committed. The replica halts at it, so no result says that.
func (s *Service) stop(ctx context.Context, p ring.PartitionID) (index uint64, err error) {
	s.stopping.Lock()
	defer s.stopping.Unlock()
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	before, err := executor.Ask(ctx, s.cfg.Executor, func(w *worker.Worker) *worker.Standing {
		if st, ok := w.Standing(p); ok && w.ProposeGiveUp(p) {
			return &st
		}
		return nil
	})
	if err != nil || before == nil {
		return 0, errors.Join(err, errors.New("it does not lead the partition any more"))
	}
	type found struct{ index, next uint64 }
	for from := before.Last + 1; ; {
		f, err := executor.Ask(ctx, s.cfg.Executor, func(w *worker.Worker) (f found) {
			f.index, f.next = findGiveUp(w, p, from, before.Term)
			return f
		})
		if err != nil || f.index != 0 {
			return f.index, err
		}
		if f.next == from && !routine.Sleep(ctx, pollPause) {
			return 0, errors.New("the group has not committed the entry")
		}
		from = f.next
	}
}

// findGiveUp looks at some committed entries from an index on. It returns that of a KindGiveUp of the term or 0, and where to go on.
func findGiveUp(w *worker.Worker, p ring.PartitionID, from, term uint64) (index, next uint64) {
	st, ok := w.Standing(p)
	if next = max(from, st.First); !ok || next > st.Commit {
		return 0, next
	}
	entries, _ := w.LogEntries(p, next, st.Commit+1, logBytes) // after an error the caller looks again
	for _, e := range entries {
		if next = e.Index + 1; e.Term == term && e.Type == normalEntry && command.KindOf(e.Data) == command.KindGiveUp {
			return e.Index, next
		}
	}
	return 0, next
}
