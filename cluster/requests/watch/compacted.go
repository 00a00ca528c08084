package watch

import (
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// sourcePatience is how long watchers wait for a source that may have changes which the others have compacted. It covers a restart,
// and is below the default timeout of a request, so that the first request gets ErrTooOld.
const sourcePatience = 8 * time.Second

// outages has the time since which a source has failed to answer for a partition. All watchers that catch up share it, so a source
// that is down for long delays only the first ones, and a client that repeats its request does not begin the wait anew.
type outages struct {
	mu    sync.Mutex // guards since
	since map[outage]time.Time
}

type outage struct {
	partition ring.PartitionID
	node      ring.NodeID
}

// note notes whether a source has answered, and returns for how long it has not.
func (o *outages) note(p ring.PartitionID, node ring.NodeID, answered bool) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	key := outage{p, node}
	if answered {
		delete(o.since, key)
		return 0
	}
	if _, known := o.since[key]; !known {
		o.since[key] = time.Now()
	}
	return time.Since(o.since[key])
}

// search is one watcher's search for a source that still has the next changes of a partition.
type search struct {
	hub       *Hub
	partition ring.PartitionID
	hopeless  []ring.NodeID // they have compacted the changes, or failed for sourcePatience
	compacted bool          // one of them has compacted the changes
}

// note notes a source's answer. NoReplica also stands for an error.
func (s *search) note(node ring.NodeID, status ReadStatus) {
	failing := s.hub.outages.note(s.partition, node, status != NoReplica)
	s.compacted = s.compacted || status == Compacted
	if (status == Compacted || failing >= sourcePatience) && !slices.Contains(s.hopeless, node) {
		s.hopeless = append(s.hopeless, node)
	}
}

// failed reports whether the changes count as no longer kept. That is safe even if a source that is down has them: the client reads
// all keys again.
func (s *search) failed() bool {
	nodes := s.hub.cluster.Sources(s.partition)
	hope := func(node ring.NodeID) bool { return !slices.Contains(s.hopeless, node) }
	return s.compacted && len(nodes) > 0 && !slices.ContainsFunc(nodes, hope)
}
