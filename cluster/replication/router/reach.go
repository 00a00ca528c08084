package router

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

const (
	reachInterval = time.Second // and whenever a stream is up or gone
	reachTimeout  = 500 * time.Millisecond
)

// reach is which nodes have streams to which, by the last answers of the nodes.
//
// A node whose streams have changed asks all others, and its question says so. They ask it back within a second. Otherwise a node asks
// only one other node a second, in turn, which makes up for a lost question.
type reach struct {
	known atomic.Pointer[worker.Reachability]
	stale chan struct{} // holds a token when all nodes should be asked again
	news  sync.Map      // has the ring.NodeID of each node that has said that its streams have changed, until it is asked

	catchingUp atomic.Bool // this node has not caught up since its start
	lagging    sync.Map    // has the ring.NodeID of each node that has said so in its last answer
}

// streamsChanged follows the partition in a question.
const streamsChanged = 1

// stillCatchingUp follows the numbers of the nodes in an answer, which have four bytes each.
const stillCatchingUp = 1

func newReach() *reach { return &reach{stale: make(chan struct{}, 1)} }

func (r *reach) load() worker.Reachability {
	if known := r.known.Load(); known != nil {
		return *known
	}
	return nil
}

func (r *reach) refresh() { routine.Signal(r.stale) }

// StreamChanged must be called when a stream to a node is up or gone.
func (r *Router) StreamChanged() { r.reach.refresh() }

// SetCatchingUp says whether this node's replicas may lack writes from before its start. Meanwhile other nodes do not prefer it for stale reads.
func (r *Router) SetCatchingUp(is bool) { r.reach.catchingUp.Store(is) }

// WatchReach finds out which nodes the other nodes reach, until ctx ends. It reports changes.
func (r *Router) WatchReach(ctx context.Context, changed func(worker.Reachability)) {
	ticks := time.Tick(reachInterval)
	for turn := 0; ; turn++ {
		all := false
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		case <-r.reach.stale:
			all = true
		}
		if r.self() == 0 {
			continue
		}
		now := r.askReach(ctx, turn, all)
		if maps.EqualFunc(now, r.reach.load(), slices.Equal) {
			continue
		}
		r.reach.known.Store(&now)
		changed(now)
		r.AnnounceSoon()
	}
}

// askReach asks those nodes with a stream that are due, and keeps the last answers of the others. Nodes that do not answer are missing in
// the result, so they are due at the next call.
func (r *Router) askReach(ctx context.Context, turn int, all bool) worker.Reachability {
	own, before := r.connected(), r.reach.load()
	found := worker.Reachability{r.self(): own}
	all = all || !slices.Equal(own, before[r.self()])
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	var mu sync.Mutex // guards found
	note := func(id ring.NodeID, others []ring.NodeID) {
		mu.Lock()
		defer mu.Unlock()
		found[id] = others
	}
	var wg sync.WaitGroup
	for i, id := range own {
		others, known := before[id]
		_, news := r.reach.news.LoadAndDelete(id)
		switch tell := all || !known; {
		case !tell && !news && i != turn%len(own):
			note(id, others)
		default:
			wg.Go(func() {
				if others, err := r.askNodeForReach(ctx, id, tell); err == nil {
					note(id, others)
				}
			})
		}
	}
	wg.Wait()
	return found
}

func (r *Router) askNodeForReach(ctx context.Context, id ring.NodeID, changed bool) ([]ring.NodeID, error) {
	body, sent := AppendPartition(nil, 0), time.Now()
	if changed {
		body = append(body, streamsChanged)
	}
	resp, err := r.peers.Call(ctx, id, uint8(NumberReach), body)
	if err != nil {
		return nil, err
	}
	r.NoteRoundTrip(id, time.Since(sent))
	if len(resp)%4 == 1 && resp[len(resp)-1] == stillCatchingUp {
		r.reach.lagging.Store(id, true)
	} else {
		r.reach.lagging.Delete(id)
	}
	return decodeNodes(resp), nil
}

func (r *Router) answerReach(_ context.Context, from ring.NodeID, _ ring.PartitionID, body []byte) ([]byte, error) {
	if len(body) > 0 && body[0] == streamsChanged {
		r.reach.news.Store(from, true)
	}
	answer := appendNodes(nil, r.connected())
	if r.reach.catchingUp.Load() {
		answer = append(answer, stillCatchingUp)
	}
	return answer, nil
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
