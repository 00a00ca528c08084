package router

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

const (
	reachInterval = time.Second // and whenever a stream is up or gone
	reachTimeout  = 500 * time.Millisecond
	// levelRelay is the feature level of the builds that answer NumberReach and relay calls.
	levelRelay feature.Level = 1
)

// reach is which nodes have streams to which, by the last answers of the nodes.
type reach struct {
	known atomic.Pointer[worker.Reachability]
	stale chan struct{} // holds a token when the nodes should be asked again
}

func newReach() reach { return reach{stale: make(chan struct{}, 1)} }

func (r *reach) load() worker.Reachability {
	if known := r.known.Load(); known != nil {
		return *known
	}
	return nil
}

func (r *reach) refresh() { routine.Signal(r.stale) }

// StreamChanged must be called when a stream to a node is up or gone.
func (r *Router) StreamChanged() { r.reach.refresh() }

// WatchReach asks the other nodes every second which nodes they reach, until ctx ends. It reports changes.
func (r *Router) WatchReach(ctx context.Context, changed func(worker.Reachability)) {
	ticks := time.Tick(reachInterval)
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		case <-r.reach.stale:
		}
		if r.self() == 0 {
			continue
		}
		now := r.askReach(ctx)
		if maps.EqualFunc(now, r.reach.load(), slices.Equal) {
			continue
		}
		r.reach.known.Store(&now)
		changed(now)
		r.AnnounceSoon()
	}
}

// askReach asks every node that there is a stream to. Nodes that do not answer are missing in the result.
func (r *Router) askReach(ctx context.Context) worker.Reachability {
	own := r.connected()
	found := worker.Reachability{r.self(): own}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	var mu sync.Mutex // guards found
	var wg sync.WaitGroup
	for _, id := range own {
		if r.peers.Level(id) < levelRelay {
			continue
		}
		wg.Go(func() {
			sent := time.Now()
			resp, err := r.peers.Call(ctx, id, uint8(NumberReach), AppendPartition(nil, 0))
			if err != nil {
				return
			}
			r.NoteRoundTrip(id, time.Since(sent))
			mu.Lock()
			defer mu.Unlock()
			found[id] = decodeNodes(resp)
		})
	}
	wg.Wait()
	return found
}

// connected are the nodes that this node has a stream to, in order.
func (r *Router) connected() []ring.NodeID {
	var ids []ring.NodeID
	for _, p := range r.peers.Peers() {
		if p.Connected {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// appendNodes appends the numbers of nodes, u32 each.
func appendNodes(dst []byte, ids []ring.NodeID) []byte {
	for _, id := range ids {
		dst = binary.BigEndian.AppendUint32(dst, uint32(id))
	}
	return dst
}

func decodeNodes(b []byte) []ring.NodeID {
	var ids []ring.NodeID
	for ; len(b) >= 4; b = b[4:] {
		ids = append(ids, ring.NodeID(binary.BigEndian.Uint32(b)))
	}
	return ids
}
