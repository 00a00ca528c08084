package watch

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
)

// catchUp is the state of a resumed watcher that reads change logs from its cursor to the feed's position. Each round reads up to
// the feed's position at its start. After a short round the watcher registers at the feed, and one last round reads up to that
// point. All later changes come through its queue, which thus need not hold those made during a long catch-up.
type catchUp struct {
	hub    *Hub
	once   sync.Once // releases the slot
	target []uint64  // by partition of the scope: where this round ends
	next   int       // index into target of the partition to read
	events int       // of this round
	rounds int
	last   bool // this is the last round
}

const (
	catchUpBytes = 256 << 10 // approximate limit of one read
	// catchUpMemory is what a read takes before it begins: it may end with a value of 1 MiB, and its events are copies.
	catchUpMemory = 2 * (catchUpBytes + 1<<20)
	shortRound    = 256 // events; after a round with fewer the watcher registers
	maxRounds     = 10  // the watcher registers after this many rounds in any case
)

func (c *catchUp) releaseSlot() { c.once.Do(func() { <-c.hub.slots }) }

// startCatchUp waits for a slot and checks that all changes after the cursor are still kept.
func (w *Watcher) startCatchUp(ctx context.Context) error {
	if err := w.hub.takeSlot(ctx); err != nil {
		return err
	}
	w.catch = &catchUp{hub: w.hub}
	if err := w.nextRound(); err != nil {
		return err
	}
	return w.checkKept(ctx)
}

func (h *Hub) takeSlot(ctx context.Context) error {
	select {
	case h.slots <- struct{}{}:
		return nil
	case <-time.After(h.cfg.SlotWait):
		return &LimitError{What: "watches catching up on this node", Limit: h.cfg.MaxCatchUps}
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-h.ctx.Done():
		return ErrClosed
	}
}

// nextRound starts a round up to the feed's current position.
func (w *Watcher) nextRound() error {
	c := w.catch
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	if w.feed.closed {
		return w.closeErr()
	}
	if c.rounds > 0 && c.events < shortRound || c.rounds >= maxRounds {
		w.feed.register(w)
		c.last = true
	}
	c.target, c.next, c.events = slices.Clone(w.of(w.feed.through)), 0, 0
	c.rounds++
	return nil
}

// checkKept returns ErrTooOld if all sources of a partition have compacted changes after the cursor. It waits up to sourcePatience
// for sources that cannot answer, since they may still have the changes.
func (w *Watcher) checkKept(ctx context.Context) error {
	var wants []Want
	searches := make(map[ring.PartitionID]*search)
	for i, index := range w.pos.through {
		if p := w.first + ring.PartitionID(i); index < w.catch.target[i] {
			wants = append(wants, Want{p, index})
			searches[p] = &search{hub: w.hub, partition: p}
		}
	}
	for attempt := 0; len(wants) > 0; attempt++ {
		left := w.hub.checkOnce(ctx, wants, attempt, searches)
		for _, want := range left {
			if searches[want.Partition].failed() {
				return ErrTooOld
			}
		}
		if wants = left; len(wants) == 0 {
			return nil
		}
		if attempt > 0 {
			if err := w.pause(ctx); err != nil {
				return fmt.Errorf("read change log of partition %d: %w", wants[0].Partition, err)
			}
		}
	}
	return nil
}

// checkOnce asks one source of each wanted partition, all at once; attempt selects it. It returns the wants that this source cannot
// serve, and notes the answers in searches.
func (h *Hub) checkOnce(ctx context.Context, wants []Want, attempt int, searches map[ring.PartitionID]*search) (left []Want) {
	byNode := make(map[ring.NodeID][]Want)
	for _, want := range wants {
		node := ring.NodeID(0)
		if nodes := h.cluster.Sources(want.Partition); len(nodes) > 0 {
			node = nodes[attempt%len(nodes)]
		}
		byNode[node] = append(byNode[node], want)
	}
	left = byNode[0]
	delete(byNode, 0)
	refused := make(chan []Want)
	for node, wants := range byNode {
		go func() { refused <- h.checkAt(ctx, node, wants, searches) }()
	}
	for range byNode {
		left = append(left, <-refused...)
	}
	slices.SortFunc(left, func(a, b Want) int { return int(a.Partition) - int(b.Partition) })
	return left
}

// checkAt is checkOnce for the wants of one node.
func (h *Hub) checkAt(ctx context.Context, node ring.NodeID, wants []Want, searches map[ring.PartitionID]*search) (left []Want) {
	answers, err := h.cluster.Read(ctx, node, Query{Wants: wants})
	for _, want := range wants {
		i := slices.IndexFunc(answers, func(a Answer) bool { return a.Partition == want.Partition })
		status := Found
		switch {
		case err != nil:
			status = NoReplica
		case i >= 0:
			status = answers[i].Status
		}
		if ctx.Err() == nil { // else the source is not to blame
			searches[want.Partition].note(node, status)
		}
		if status != Found {
			left = append(left, want)
		}
	}
	return left
}

func (w *Watcher) pause(ctx context.Context) error {
	select {
	case <-time.After(w.hub.cfg.Retry):
		return w.closeErr()
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-w.hub.ctx.Done():
		return ErrClosed
	}
}

// catchUp reads until batch has events or the watcher has caught up. It returns false after wait, so that the caller can send a
// heartbeat while a partition is unavailable.
func (w *Watcher) catchUp(ctx context.Context, wait time.Duration) (more bool, err error) {
	limited, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for w.catch != nil && len(w.batch) == 0 {
		if limited.Err() != nil {
			return false, context.Cause(ctx) // nil if only limited has ended
		}
		if err := w.readNext(limited); err != nil && limited.Err() == nil { // if the error is permanent, the next call returns it
			return false, err
		}
	}
	return true, nil
}

// readNext reads the next changes of the round into batch, which may stay empty.
func (w *Watcher) readNext(ctx context.Context) error {
	c := w.catch
	for c.next < len(c.target) && w.pos.through[c.next] >= c.target[c.next] {
		c.next++
	}
	if c.next < len(c.target) {
		return w.readPartition(ctx, w.first+ring.PartitionID(c.next))
	}
	if c.last {
		c.releaseSlot()
		w.catch = nil
		return nil
	}
	return w.nextRound()
}

// readPartition reads the next changes of a partition, and of others that its source has, up to catchUpBytes.
func (w *Watcher) readPartition(ctx context.Context, p ring.PartitionID) error {
	if err := w.closeErr(); err != nil {
		return err
	}
	memory := budget.Claim{Pool: w.hub.cfg.Memory}
	defer memory.Release()
	answers, err := w.findChanges(ctx, p, &memory)
	if err != nil {
		return err
	}
	w.batchEnd = make([]uint64, len(w.pos.through))
	for _, a := range answers {
		target := w.catch.target[a.Partition-w.first]
		for i := range a.Changes {
			c := &a.Changes[i]
			if c.Index <= target && w.matches(c.Key) && !w.pos.covers(a.Partition, c) {
				e := w.hub.newEvent(a.Partition, c)
				e.hold()
				w.batch = append(w.batch, e)
			}
		}
		w.batchEnd[a.Partition-w.first] = min(a.Through, target)
	}
	w.catch.events += len(w.batch)
	if len(w.batch) == 0 {
		w.finishBatch()
	}
	return nil
}

// findChanges asks the sources of a partition in turn until one has changes. If none keeps them, it closes the watcher. It holds memory
// only while it reads, and for its answers.
func (w *Watcher) findChanges(ctx context.Context, p ring.PartitionID, memory *budget.Claim) ([]Answer, error) {
	h := w.hub
	s := search{hub: h, partition: p}
	useless := func(a Answer) bool {
		inScope := a.Partition >= p && int(a.Partition-w.first) < len(w.pos.through)
		return !inScope || a.Status != Found || a.Through <= w.pos.at(a.Partition)
	}
	for attempt := 0; ; attempt++ {
		if nodes := h.cluster.Sources(p); len(nodes) > 0 && memory.Wait(ctx, catchUpMemory) == nil {
			node := nodes[attempt%len(nodes)]
			q := Query{Wants: []Want{{p, w.pos.at(p)}}, Wait: h.cfg.Poll, MaxBytes: catchUpBytes, Prefix: w.prefix}
			if attempt == 0 { // later attempts wait for p, and the refusal of another partition would end that wait
				q.Wants = append(q.Wants, w.wantsAfter(p, node)...)
			}
			answers, err := h.cluster.Read(ctx, node, q)
			switch {
			case err == nil && len(answers) > 0:
				if answers[0].Partition == p {
					s.note(node, answers[0].Status)
				}
				if answers = slices.DeleteFunc(answers, useless); len(answers) > 0 {
					return answers, nil
				}
			case ctx.Err() == nil:
				s.note(node, NoReplica)
			}
		}
		memory.Release()
		if s.failed() {
			w.closeWith(ErrLagged)
			return nil, ErrLagged
		}
		if err := w.pause(ctx); err != nil {
			return nil, fmt.Errorf("read change log of partition %d: %w", p, err)
		}
	}
}

// wantsAfter returns what the round lacks of the partitions after p of which node is a source.
func (w *Watcher) wantsAfter(p ring.PartitionID, node ring.NodeID) (wants []Want) {
	for i := int(p-w.first) + 1; i < len(w.catch.target); i++ {
		other := w.first + ring.PartitionID(i)
		if w.pos.through[i] < w.catch.target[i] && slices.Contains(w.hub.cluster.Sources(other), node) {
			wants = append(wants, Want{other, w.pos.through[i]})
		}
	}
	return wants
}
