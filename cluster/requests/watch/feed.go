package watch

import (
	"context"
	"slices"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// feed reads change logs and queues each change for the watchers of its key. It reads a partition while that has watchers, and for
// IdleTimeout after that. The hub's mutex guards all fields.
type feed struct {
	hub    *Hub
	ctx    context.Context
	cancel context.CancelFunc
	closed bool

	through []uint64 // by partition: the index up to which changes were delivered
	sources []source // by partition
	pollers map[ring.NodeID]*poller

	watchers      map[*Watcher]struct{}
	byPrefix      map[string][]*Watcher // registered watchers
	prefixLengths map[int]int           // number of prefixes in byPrefix, by length
	wide          int                   // watchers of all partitions
	idleSince     time.Time             // when the last watcher closed
}

func newFeed(h *Hub) *feed {
	partitions := h.cluster.Partitions()
	f := &feed{
		hub: h, through: make([]uint64, partitions), sources: make([]source, partitions), pollers: make(map[ring.NodeID]*poller),
		watchers: make(map[*Watcher]struct{}), byPrefix: make(map[string][]*Watcher),
		prefixLengths: make(map[int]int), idleSince: time.Now(),
	}
	f.ctx, f.cancel = context.WithCancel(h.ctx)
	h.tasks.Go(f.manageSources)
	return f
}

// close closes all watchers with err and stops the feed.
func (f *feed) close(err error) {
	if f.closed {
		return
	}
	f.closed = true
	for w := range f.watchers {
		w.closeWith(err)
	}
	if f.hub.feed == f {
		f.hub.feed = nil
	}
	f.cancel()
}

// reads reports whether the feed reads all partitions of a scope.
func (f *feed) reads(s *scope) bool {
	return !slices.ContainsFunc(f.sources[s.first:][:s.count], func(s source) bool { return !s.read })
}

// add adds a watcher. The feed starts to read those of its partitions that it does not read yet, after the given indexes.
func (f *feed) add(w *Watcher, indexes []uint64) {
	w.feed = f
	f.watchers[w] = struct{}{}
	f.count(w, 1)
	for i, index := range indexes {
		p := w.first + ring.PartitionID(i)
		if s := &f.sources[p]; !s.read {
			s.read, s.watchedAt, f.through[p] = true, time.Now(), index
			f.chooseSource(p, s)
		}
	}
}

func (f *feed) count(w *Watcher, n int) {
	if w.narrow {
		f.sources[w.first].narrow += n
	} else {
		f.wide += n
	}
}

func (f *feed) remove(w *Watcher) {
	delete(f.watchers, w)
	f.count(w, -1)
	if w.registered {
		f.unregister(w)
	}
	if len(f.watchers) == 0 {
		f.idleSince = time.Now()
	}
}

// register delivers all changes after f.through to w. The watcher must get earlier changes by itself.
func (f *feed) register(w *Watcher) {
	w.registered = true
	if w.pos.aheadOf(w.of(f.through)) {
		ahead := w.pos.clone()
		w.ahead = &ahead
	}
	key := string(w.prefix)
	if len(f.byPrefix[key]) == 0 {
		f.prefixLengths[len(key)]++
	}
	f.byPrefix[key] = append(f.byPrefix[key], w)
}

func (f *feed) unregister(w *Watcher) {
	key := string(w.prefix)
	ws := f.byPrefix[key]
	i := slices.Index(ws, w)
	ws[i] = ws[len(ws)-1]
	ws[len(ws)-1] = nil
	if f.byPrefix[key] = ws[:len(ws)-1]; len(ws) > 1 {
		return
	}
	delete(f.byPrefix, key)
	if f.prefixLengths[len(key)]--; f.prefixLengths[len(key)] == 0 {
		delete(f.prefixLengths, len(key))
	}
}

// deliver queues the changes of an answer. It drops the answer unless it starts at the partition's current index: then it was read
// twice.
func (f *feed) deliver(after uint64, a *Answer) {
	if f.closed || f.through[a.Partition] != after || a.Through <= after {
		return
	}
	for i := range a.Changes {
		var e *Event
		for length := range f.prefixLengths {
			key := a.Changes[i].Key
			if length > len(key) {
				continue
			}
			for _, w := range f.byPrefix[string(key[:length])] {
				if w.exact && length < len(key) {
					continue
				}
				if e == nil {
					e = f.hub.newEvent(a.Partition, &a.Changes[i])
				}
				w.push(e)
			}
		}
	}
	f.through[a.Partition], f.sources[a.Partition].compacted = a.Through, 0
}
