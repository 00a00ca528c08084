package watch

import (
	"slices"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// source is the node from which the feed reads the change log of a partition.
type source struct {
	read      bool      // the feed reads the partition; otherwise it has no node, and its index in feed.through means nothing
	narrow    int       // watchers of this partition alone
	watchedAt time.Time // when it was last seen to have a watcher

	node      ring.NodeID // 0: none
	attempt   int         // index into Cluster.Sources of the node to choose next, modulo their number
	retryAt   time.Time   // earliest time to choose a node
	compacted int         // number of consecutive nodes that no longer had the next changes
}

const (
	// reviewInterval is how often partitions that have a source are checked for a better one, in units of Config.Retry.
	reviewInterval = 10
	// preferredRetry is the time after which the preferred source of a partition is tried again after a failure.
	preferredRetry = 3 * time.Second
)

// manageSources chooses sources until the feed is closed. It closes the feed if it is idle, and the watchers that are cut off.
func (f *feed) manageSources() {
	defer f.cancel()
	ticks := time.Tick(f.hub.cfg.Retry)
	for round := 0; ; round++ {
		if f.chooseSources(round%reviewInterval == 0) {
			return
		}
		select {
		case <-f.ctx.Done():
			return
		case <-ticks:
		}
	}
}

// chooseSources chooses a source for each partition without one, and for all partitions if review is set. It returns true if the
// feed is closed.
func (f *feed) chooseSources(review bool) (closed bool) {
	f.hub.mu.Lock()
	defer f.hub.mu.Unlock()
	if !f.closed && len(f.watchers) == 0 && time.Since(f.idleSince) > f.hub.cfg.IdleTimeout {
		f.close(ErrLagged)
	}
	if review && !f.closed {
		f.closeCutOff()
	}
	if f.closed {
		return true
	}
	now := time.Now()
	for p := range f.sources {
		s := &f.sources[p]
		if f.wide > 0 || s.narrow > 0 {
			s.watchedAt = now
		} else if s.read && now.Sub(s.watchedAt) > f.hub.cfg.IdleTimeout {
			*s = source{}
		}
		if s.read && (review || s.node == 0 && !now.Before(s.retryAt)) {
			f.chooseSource(ring.PartitionID(p), s)
		}
	}
	return false
}

func (f *feed) chooseSource(p ring.PartitionID, s *source) {
	nodes := f.hub.cluster.Sources(p)
	if len(nodes) == 0 {
		return
	}
	switch {
	case s.node == 0:
	case s.node == nodes[0]:
		s.attempt = 0
		return
	case !slices.Contains(nodes, s.node):
	case s.attempt == 0 || time.Since(s.retryAt) > preferredRetry:
		s.attempt = 0 // switch to the preferred source
	default:
		return
	}
	node := nodes[s.attempt%len(nodes)]
	if node == s.node {
		return
	}
	s.node = node
	po := f.pollers[node]
	if po == nil {
		po = &poller{feed: f, node: node, interrupt: make(chan struct{}, 1)}
		f.pollers[node] = po
		f.hub.tasks.Go(po.run)
		return
	}
	po.restartRead()
}

// sourceFailed removes a partition's source, so that another one is chosen. It does nothing if the source has changed since.
func (f *feed) sourceFailed(p ring.PartitionID, node ring.NodeID) {
	s := &f.sources[p]
	if s.node != node {
		return
	}
	s.node, s.attempt, s.retryAt = 0, s.attempt+1, time.Now().Add(f.hub.cfg.Retry)
}

// sourceCompacted handles a source that no longer has the next changes of a partition. If no source has them, all watchers have
// missed changes and are closed.
func (f *feed) sourceCompacted(p ring.PartitionID, node ring.NodeID) {
	s := &f.sources[p]
	if s.compacted++; s.compacted < len(f.hub.cluster.Sources(p)) {
		f.sourceFailed(p, node)
		return
	}
	f.hub.cfg.Logger.Warn("watchers closed: the change log was compacted before they read it", "partition", p, "index", f.through[p])
	f.close(ErrLagged)
}
