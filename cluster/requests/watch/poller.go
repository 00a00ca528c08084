package watch

import (
	"context"
	"errors"

	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

// poller reads from one node the change logs of all partitions that have this node as their source.
type poller struct {
	feed      *feed
	node      ring.NodeID
	interrupt chan struct{} // holds a token if a read must restart with more partitions
	first     int           // rotates the order of partitions, since a read may be full before the last one
}

// pollBytes is the approximate limit of one read.
const pollBytes = 1 << 20

func (po *poller) restartRead() { routine.Signal(po.interrupt) }

func (po *poller) run() {
	for po.feed.ctx.Err() == nil {
		wants := po.wants()
		if len(wants) == 0 {
			return
		}
		answers, err := po.read(wants)
		po.handle(wants, answers, err)
	}
}

// wants returns the partitions to read. If there are none, the poller must end.
func (po *poller) wants() []Want {
	f := po.feed
	f.hub.mu.Lock()
	defer f.hub.mu.Unlock()
	var wants []Want
	po.first++
	for i := range f.sources {
		p := (i + po.first) % len(f.sources)
		if f.sources[p].node == po.node {
			wants = append(wants, Want{ring.PartitionID(p), f.through[p]})
		}
	}
	if len(wants) == 0 {
		delete(f.pollers, po.node)
	}
	return wants
}

// read waits for new changes. If restartRead interrupts it, it returns what it has and no error.
func (po *poller) read(wants []Want) ([]Answer, error) {
	ctx, cancel := context.WithCancel(po.feed.ctx)
	defer cancel()
	type result struct {
		answers []Answer
		err     error
	}
	done := make(chan result, 1)
	go func() { // joined below
		answers, err := po.feed.hub.cluster.Read(ctx, po.node, Query{Wants: wants, Wait: po.feed.hub.cfg.Poll, MaxBytes: pollBytes})
		done <- result{answers, err}
	}()
	select {
	case r := <-done:
		return r.answers, r.err
	case <-po.interrupt:
		cancel()
		r := <-done
		return r.answers, nil
	}
}

// handle delivers the changes that were read, and removes this source from the partitions that it could not serve.
func (po *poller) handle(wants []Want, answers []Answer, err error) {
	f := po.feed
	after := make(map[ring.PartitionID]uint64, len(wants))
	for _, w := range wants {
		after[w.Partition] = w.After
	}
	f.hub.mu.Lock()
	defer f.hub.mu.Unlock()
	if errors.Is(err, ErrClosed) {
		f.close(ErrClosed)
		return
	}
	if err != nil && f.ctx.Err() == nil {
		f.hub.cfg.Logger.Debug("reading change logs failed", "node_id", po.node, "err", err)
		for p := range after {
			f.sourceFailed(p, po.node)
		}
	}
	for i := range answers {
		a := &answers[i]
		from, asked := after[a.Partition]
		switch {
		case !asked:
		case a.Status == Found:
			f.deliver(from, a)
		case a.Status == NoReplica:
			f.sourceFailed(a.Partition, po.node)
		case f.through[a.Partition] == from && f.sources[a.Partition].node == po.node && !f.closed:
			f.sourceCompacted(a.Partition, po.node)
		}
	}
	for w := range f.hub.filling {
		routine.Signal(w.wake)
	}
}
