package indexes

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/indexing"
)

const (
	// askTimeout is how long another node may take to report, plus four of the longest round trips.
	askTimeout = time.Second
	// catchUpTimeout is the part of that time in which a node tries to read a newer set. Its report must arrive even if it cannot.
	catchUpTimeout = askTimeout / 2
)

// question asks a node for its report. Both travel as JSON, so that builds may add fields.
type question struct {
	// Version is that of the set in question. A node that knows only an older one first reads the set at the leader.
	Version uint64 `json:"version"`
	// Counts asks for Bytes and Misfits.
	Counts bool `json:"counts,omitempty"`
}

type report struct {
	Version uint64                `json:"version"` // of the set that the node knows
	Indexes []fieldindex.Progress `json:"indexes"`
	// Starting says that the node has started in the last seconds, and has not reached the leader of the metadata group yet.
	Starting bool `json:"starting,omitempty"`
}

// answer answers a question about this node.
func (r *Registry) answer(ctx context.Context, _ ring.PartitionID, q question) (report, error) {
	set := r.Known()
	if set.Version < q.Version {
		soon, cancel := context.WithTimeout(ctx, catchUpTimeout)
		defer cancel()
		set = r.refresh(soon)
	}
	progress, err := r.Local(ctx, q.Counts)
	return report{Version: set.Version, Indexes: atLevel(progress, r.cfg.Level()), Starting: !r.trusted.Load()}, err
}

// atLevel removes from a node's progress what a cluster at some feature level does not send. Without Built, a node that lacks an index
// anywhere counts as lacking it everywhere, so health errs towards a warning.
func atLevel(progress []fieldindex.Progress, level feature.Level) []fieldindex.Progress {
	if level < feature.IndexedPartitions {
		for i := range progress {
			progress[i].Built = ""
		}
	}
	return progress
}

// Local returns how far this node is with each index that it knows. It asks no other node. Bytes and Misfits are set only with counts.
func (r *Registry) Local(ctx context.Context, counts bool) ([]fieldindex.Progress, error) {
	set := r.Known()
	if len(set.Indexes) == 0 {
		return nil, nil
	}
	var led []ring.PartitionID
	progress, err := executor.Ask(ctx, r.cfg.Executor, func(w *worker.Worker) (progress []fieldindex.Progress) {
		progress, led = w.IndexProgress() // after an error of Ask, nobody reads led
		return progress
	})
	if err != nil || !counts {
		return progress, err
	}
	// Any token may ask for the counts. Concurrent callers share one result, so that they cannot take more than one core.
	shared, _, _ := r.counting.Do("", func() (any, error) { return r.count(set, led), nil })
	all, _ := shared.(map[fieldindex.ID]indexCounts)
	for i := range progress {
		c := all[progress[i].ID]
		progress[i].Bytes, progress[i].Misfits = c.bytes, c.misfits
	}
	return progress, nil
}

type indexCounts struct {
	bytes   int64
	misfits int
}

// count counts the entries of some partitions. It leaves out what it cannot read: queries and the scrub report damage.
func (r *Registry) count(set fieldindex.Set, partitions []ring.PartitionID) map[fieldindex.ID]indexCounts {
	v := r.cfg.View()
	defer v.Close()
	bytes := make(map[fieldindex.ID]int64)
	for _, p := range partitions {
		usage, _ := indexing.NewReader(v).Usage(p)
		for id, n := range usage {
			bytes[id] += n
		}
	}
	all := make(map[fieldindex.ID]indexCounts)
	for _, x := range set.Indexes {
		misfits, _ := CountMisfits(v, x, partitions)
		all[x.ID] = indexCounts{bytes[x.ID], misfits}
	}
	return all
}

// Entries returns the size of this node's entries of a partition, and whether the partition has all indexes that the node knows.
func (r *Registry) Entries(p ring.PartitionID) (bytes int64, complete bool) {
	v := r.cfg.View()
	defer v.Close()
	entries := indexing.NewReader(v)
	return entries.Bytes(p), !slices.ContainsFunc(r.Known().Indexes, func(x *fieldindex.Index) bool {
		_, err := entries.Check(x.ID, []ring.PartitionID{p})
		return err != nil
	})
}

// nodeAnswer is what a running node has answered. report is nil if it has not.
type nodeAnswer struct {
	node   string
	report *report
}

// askAll asks all running nodes at once. They come in the order of their names.
func (r *Registry) askAll(ctx context.Context, q question) []nodeAnswer {
	ctx, cancel := context.WithTimeout(ctx, askTimeout+4*r.cfg.Router.LongestRoundTrip())
	defer cancel()
	var ids []ring.NodeID
	var answers []nodeAnswer
	for _, n := range r.cfg.Router.State().Present() {
		if r.cfg.Alive(n.ID) {
			ids = append(ids, n.ID)
			answers = append(answers, nodeAnswer{node: n.Name})
		}
	}
	router.FanOut(len(ids), func(i int) {
		if rep, err := router.CallNode(ctx, r.cfg.Router, ids[i], &r.method, 0, q); err == nil {
			answers[i].report = &rep
		}
	})
	slices.SortFunc(answers, func(a, b nodeAnswer) int { return strings.Compare(a.node, b.node) })
	return answers
}

// List returns all indexes with their state, ordered by name. It knows every create that was acknowledged before the call, unless the
// metadata group has no leader. Errors: ErrNotMember.
func (r *Registry) List(ctx context.Context) ([]fieldindex.Status, error) {
	if err := r.cfg.Router.CheckMember(); err != nil {
		return nil, err
	}
	return r.statuses(ctx, r.refresh(ctx), true), nil
}

// Statuses is List for the indexes that this node knows, without Bytes and Misfits. It asks no node if there are none.
func (r *Registry) Statuses(ctx context.Context) []fieldindex.Status {
	return r.statuses(ctx, r.Known(), false)
}

func (r *Registry) statuses(ctx context.Context, set fieldindex.Set, counts bool) (all []fieldindex.Status) {
	if len(set.Indexes) == 0 {
		return nil
	}
	answers := r.askAll(ctx, question{Version: set.Version, Counts: counts})
	for _, x := range set.Indexes {
		s := fieldindex.Status{Definition: x.Definition, HasBeenReady: set.HasBeenReady(x.ID), Building: map[string]fieldindex.Progress{}}
		for _, a := range answers {
			a.addTo(&s, x.ID, set.Version)
		}
		all = append(all, s)
	}
	return all
}

// addTo adds a node's part to the status of an index. A node that does not report the index lacks it. If it does not answer at all, it
// may just have stopped, so that counts only against a first build. version is that of the set with the index.
func (a *nodeAnswer) addTo(s *fieldindex.Status, id fieldindex.ID, version uint64) {
	if a.report == nil || a.report.Starting && a.report.Version < version {
		s.Unconfirmed = append(s.Unconfirmed, a.node)
	}
	if a.report == nil {
		if !s.HasBeenReady {
			s.Building[a.node] = fieldindex.Progress{ID: id}
		}
		return
	}
	at := slices.IndexFunc(a.report.Indexes, func(p fieldindex.Progress) bool { return p.ID == id })
	if at < 0 { // a node with a newer set has heard of a drop
		s.Building[a.node] = fieldindex.Progress{ID: id, Unknown: a.report.Version <= version && !a.report.Starting}
		return
	}
	p := a.report.Indexes[at]
	s.Refusals |= p.Refusals
	s.Bytes += p.Bytes
	s.Misfits = min(s.Misfits+p.Misfits, fieldindex.MaxMisfits)
	if p.Lacking > 0 {
		s.Building[a.node] = p
	}
}

// storeReady notes in the metadata group which first builds have ended. The next check repeats it after an error.
func (r *Registry) storeReady(ctx context.Context) {
	known := r.Known()
	if !slices.ContainsFunc(known.Indexes, func(x *fieldindex.Index) bool { return !known.HasBeenReady(x.ID) }) {
		return
	}
	statuses := r.statuses(ctx, known, false)
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	next, changed := known, false
	for i, x := range known.Indexes {
		if len(statuses[i].Building) == 0 && !known.HasBeenReady(x.ID) {
			next, changed = next.WithReady(x.ID)
		}
	}
	if changed {
		_, _ = r.store(ctx, next)
	}
}
