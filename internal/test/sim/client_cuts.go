package sim

import (
	"context"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/keyread"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/rangecut"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/internal/test/check/sortedmap"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// cutRead connects one request of package rangecut to the nodes, like package listing. It implements rangecut.Nodes.
type cutRead struct {
	*snapshotRead
	kept  []keptView
	ended bool
}

// keptView is the view of one attempt at one process.
type keptView struct {
	*rangecut.View
	id uint64
	at *scheduler
}

// readViews reads the whole range in the views that open returns, with a cut or without one. The items are in any order.
func (c *cutRead) readViews(
	ctx context.Context, open func(context.Context, rangeread.Range) (uint64, []rangeread.Share, error),
) (items []sortedmap.Item, err error) {
	s := c.snapshotRead
	id, shares, err := open(ctx, s.keys)
	if err != nil {
		return nil, err
	}
	if s.cuts == 0 {
		return s.views[id], nil
	}
	for _, share := range shares {
		var part []sortedmap.Item
		err := s.ask(ctx, share.Node, func(ctx context.Context, l *snapshotLeader) error {
			return cutHost{l, c}.Use(ctx, id, func(v *rangecut.View) error {
				page, err := l.scan(v.View, share.Partitions, s.everything(), false)
				part = s.withWrites(page.Items, v)
				return err
			})
		})
		if err != nil {
			return nil, err
		}
		items = append(items, part...)
	}
	s.n.w.stats.RangeCuts++
	return items, nil
}

func (s *snapshotRead) withWrites(items []sortedmap.Item, v *rangecut.View) []sortedmap.Item {
	for _, w := range v.Writes(s.keys) {
		s.n.w.stats.RangeCutWrites++
		if items = slices.DeleteFunc(items, func(it sortedmap.Item) bool { return it.Key == string(w.Key) }); !w.Deleted {
			items = append(items, sortedmap.Item{Key: string(w.Key), Value: string(w.Value)})
		}
	}
	return items
}

func (c *cutRead) end() {
	for _, v := range c.kept {
		v.Close()
	}
	c.kept, c.ended = nil, true
}

// Pacer implements rangecut.Cluster. Under faults readers disagree about it, so their freezes overlap in any way.
func (c *cutRead) Pacer() ring.NodeID {
	if c.cuts++; c.calm {
		return c.n.w.runningNodes()[0].id
	}
	return c.n.id
}

// Ask implements rangecut.Cluster.
func (c *cutRead) Ask(ctx context.Context, id ring.NodeID, r rangecut.Request) ([]rangecut.Txn, error) {
	var txns []rangecut.Txn
	err := c.ask(ctx, id, func(ctx context.Context, l *snapshotLeader) (err error) {
		l.stall()
		txns, err = c.handle(ctx, l, r)
		return err
	})
	if err != nil {
		return nil, err
	}
	return txns, nil
}

// Tell implements rangecut.Cluster.
func (c *cutRead) Tell(id ring.NodeID, r rangecut.Request) {
	if to := c.n.w.nodeByID(id); to != nil && !c.dead() { // a deferred call runs when the process ends
		c.n.w.carryUnlessLocal(c.n, to, func() {
			l := &snapshotLeader{scheduler: to.sched}
			l.Go(func() { _, _ = c.handle(context.Background(), l, r) })
		})
	}
}

func (c *cutRead) handle(ctx context.Context, l *snapshotLeader, r rangecut.Request) ([]rangecut.Txn, error) {
	return rangecut.Node{Host: cutHost{l, c}, Turns: l.n.cutTurns}.Handle(ctx, r)
}

// cutHost implements rangecut.Host.
type cutHost struct {
	*snapshotLeader
	reader *cutRead
}

func (h cutHost) Await(ctx context.Context, fn func(*worker.Worker, func())) error {
	_, err := await(ctx, h.scheduler, func(done func(bool)) {
		h.n.enqueue(func(wk *worker.Worker) { fn(wk, func() { h.after(0, func() { done(true) }) }) })
	})
	return err
}

func (h cutHost) View(partitions []ring.PartitionID) (engine.View, error) {
	if !h.leads(partitions) || slices.ContainsFunc(h.led, func(r leadership) bool { return keyread.Applied(0, r.progress, 0) != nil }) {
		return nil, rangeread.ErrMoved
	}
	return h.n.engine.View(), nil
}

func (h cutHost) Keep(id uint64, v *rangecut.View) error {
	if h.reader.kept = append(h.reader.kept, keptView{v, id, h.scheduler}); h.reader.ended {
		h.reader.end()
	}
	return nil
}

func (h cutHost) Use(_ context.Context, id uint64, fn func(*rangecut.View) error) error {
	for _, v := range h.reader.kept {
		if v.id == id && v.at == h.scheduler {
			return fn(v.View)
		}
	}
	return rangeread.ErrMoved
}
