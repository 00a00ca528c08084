package sim

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/rangecut"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/internal/test/check/sortedmap"
	"github.com/ringkv/ringkv/ring"
)

const snapshotTimeout = 1500 * time.Millisecond

// snapshot reads a part of a dataset, or all of it, as a page or as a stream.
func (c *rangeClient) snapshot(d *dataset, then func()) {
	w := c.w
	op := sortedmap.List(sortedmap.Prefix(d.prefix), 0)
	if w.chance(0.25) {
		op.Span = d.someSpan()
	}
	if w.chance(0.3) {
		op.Limit, op.Reverse = 1+w.rng.IntN(6), w.chance(0.3)
	}
	c.readSnapshot(d, w.randomNode(), op, func(*snapshotRead) { then() })
}

// readSnapshot has a gateway execute a list. then gets nil if no node has answered.
func (c *rangeClient) readSnapshot(d *dataset, gateway *node, op sortedmap.Op, then func(*snapshotRead)) {
	w := c.w
	if gateway == nil {
		then(nil)
		return
	}
	timeout := snapshotTimeout
	if d.l.calm {
		timeout = calmTimeout
	}
	var ended *snapshotRead
	end := w.atTheLatest(timeout+answerSlack, func() { then(ended) })
	s, call := d.newSnapshotRead(gateway, op.Span), d.history.Begin(c.id, sortedmap.Do(op))
	s.Go(func() {
		ctx, cancel := sched.WithTimeout(context.Background(), s, timeout)
		defer cancel()
		switch page, err := s.list(ctx, op); {
		case err == nil:
			w.stats.RangeSnapshots++
			if page.Next == nil { // the page says that there are no more keys
				op.Limit = 0
				call.SetRequest(sortedmap.Do(op))
			}
			d.end(call, found(page.Items...))
		case s.calm, !errors.Is(err, rangeread.ErrMoved) && !errors.Is(err, rangeread.ErrNoMoment):
			w.violate("a snapshot of %v fails: %w", op.Span, err)
		default:
			w.stats.RangeSnapshotsFailed++
			call.Abort()
		}
		ended = s
		end()
	})
}

// snapshotRead connects one request of package rangeread to the nodes, like package listing.
type snapshotRead struct {
	*scheduler // of the gateway
	partitions []ring.PartitionID
	keys       rangeread.Range
	stalls     float64 // how often a goroutine of a leader waits for long, so that whole transactions pass it
	cutsAtOnce float64 // how often a whole range is cut without the attempts before, so that cuts meet all kinds of writes
	calm       bool    // see checkProgress
	cuts       int     // attempts
	limit      int     // the items of one read; it must exceed the keys of the range
	views      map[uint64][]sortedmap.Item
}

var (
	_ rangeread.Cluster               = (*snapshotRead)(nil)
	_ rangeread.Items[sortedmap.Item] = (*snapshotRead)(nil)
	_ rangeread.Views                 = (*snapshotRead)(nil)
)

func (w *world) newSnapshotRead(gateway *node, span sortedmap.Span) *snapshotRead {
	return &snapshotRead{
		scheduler: gateway.sched, partitions: w.allGroups()[1:], keys: rangeread.Range{Start: []byte(span.Start), End: []byte(span.End)},
		cutsAtOnce: 0.4, limit: 100, views: make(map[uint64][]sortedmap.Item),
	}
}

func (d *dataset) newSnapshotRead(gateway *node, span sortedmap.Span) *snapshotRead {
	w := d.l.w
	s := w.newSnapshotRead(gateway, span)
	s.calm = d.l.calm
	if prefix := d.prefixOf(span); ring.HasTag([]byte(prefix)) {
		s.partitions = []ring.PartitionID{d.partitionOf(prefix)}
	}
	switch {
	case d.slowCuts:
		s.stalls, s.cutsAtOnce = 0.4, 1
	case s.calm:
	case d.slow:
		s.stalls, s.cutsAtOnce = 0.5, 0
	case w.chance(0.5):
		s.stalls = 0.2
	}
	return s
}

// list reads a page or a stream as package listing does: a range that keeps changing is cut.
func (s *snapshotRead) list(ctx context.Context, op sortedmap.Op) (rangeread.Page[sortedmap.Item], error) {
	c := &cutRead{snapshotRead: s}
	defer c.end()
	w, q := s.n.w, s.everything()
	finder := &rangecut.Finder{Scheduler: s, Nodes: c}
	afterAttempts := func(cuts *int) (rangeread.Page[sortedmap.Item], error) {
		items, err := c.readViews(ctx, finder.OpenViews)
		if err == nil && s.cuts > 0 {
			*cuts++
		}
		return pageOf(items, q), err
	}
	switch {
	case op.Limit > 0:
		q.Limit, q.Reverse = op.Limit, op.Reverse
	case w.chance(s.cutsAtOnce):
		items, err := c.readViews(ctx, rangecut.Reader{Scheduler: s, Cluster: c}.OpenViews)
		return pageOf(items, q), err
	case w.chance(0.2):
		return afterAttempts(&w.stats.BusyStreamsCut)
	}
	return rangecut.ReadPage(ctx, finder, s, q, func() (rangeread.Page[sortedmap.Item], error) {
		return afterAttempts(&w.stats.BusyPagesCut)
	})
}

// pageOf returns the page that q asks for, given all items of its range in any order.
func pageOf(items []sortedmap.Item, q rangeread.Query) rangeread.Page[sortedmap.Item] {
	slices.SortFunc(items, func(a, b sortedmap.Item) int { return strings.Compare(a.Key, b.Key) })
	if q.Reverse {
		slices.Reverse(items)
	}
	if len(items) <= q.Limit {
		return rangeread.Page[sortedmap.Item]{Items: items}
	}
	next := []byte(items[q.Limit-1].Key)
	if !q.Reverse {
		next = append(next, 0)
	}
	return rangeread.Page[sortedmap.Item]{Items: items[:q.Limit], Next: next}
}

func (s *snapshotRead) everything() rangeread.Query {
	return rangeread.Query{Range: s.keys, Limit: s.limit, MaxBytes: math.MaxInt32}
}

// Shares implements rangeread.Cluster.
func (s *snapshotRead) Shares(attempt int) []rangeread.Share { return s.Leaders(s.partitions, attempt) }

// Leaders implements rangecut.Cluster.
func (s *snapshotRead) Leaders(partitions []ring.PartitionID, attempt int) (shares []rangeread.Share) {
	led := make(map[ring.NodeID][]ring.PartitionID)
	for _, p := range partitions {
		id := (&request{w: s.n.w, gateway: s.n, group: p, attempt: attempt}).chooseTarget()
		if s.calm { // a hint that was dropped must not cost the reader a second cut
			if leader, _ := s.n.w.leaderOf(p); leader != nil {
				id = leader.id
			}
		}
		led[id] = append(led[id], p)
	}
	for _, id := range slices.Sorted(maps.Keys(led)) {
		shares = append(shares, rangeread.Share{Node: id, Partitions: led[id]})
	}
	return shares
}

// ask has a node execute a step in a goroutine of its own. It returns ErrMoved if no answer arrives in time.
func (s *snapshotRead) ask(ctx context.Context, id ring.NodeID, step func(context.Context, *snapshotLeader) error) error {
	w, to := s.n.w, s.n.w.nodeByID(id)
	if to == nil {
		return rangeread.ErrMoved
	}
	ctx, cancel := sched.WithTimeout(ctx, s, txnAttemptTime)
	defer cancel()
	answer, err := await(ctx, s.scheduler, func(done func(error)) {
		w.carryUnlessLocal(s.n, to, func() {
			leader := &snapshotLeader{scheduler: to.sched, stalls: s.stalls}
			leader.Go(func() {
				err := step(context.Background(), leader)
				w.carryUnlessLocal(to, s.n, func() { done(err) })
			})
		})
	})
	if err != nil {
		return rangeread.ErrMoved
	}
	return answer
}

// carryUnlessLocal delivers a message if the receiver runs. One to the sender itself takes no time, so a node that was paused reads
// before it has heard of new leaders.
func (w *world) carryUnlessLocal(from, to *node, arrive func()) {
	if from == to {
		w.after(0, arrive)
		return
	}
	w.sendOnce(from, to, arrive)
}

// Read implements rangeread.Items.
func (s *snapshotRead) Read(ctx context.Context, share rangeread.Share, q rangeread.Query) (
	rangeread.Page[sortedmap.Item], []rangeread.Mark, error,
) {
	var page rangeread.Page[sortedmap.Item]
	var marks []rangeread.Mark
	err := s.ask(ctx, share.Node, func(_ context.Context, l *snapshotLeader) (err error) {
		page, marks, err = l.read(share.Partitions, q, true)
		return err
	})
	if err != nil {
		return rangeread.Page[sortedmap.Item]{}, nil, err
	}
	return page, marks, nil
}

// Complete implements rangeread.Items. No value is large.
func (*snapshotRead) Complete(_ context.Context, items []sortedmap.Item) ([]sortedmap.Item, error) {
	return items, nil
}

// Describe implements rangeread.Items.
func (*snapshotRead) Describe(it *sortedmap.Item) ([]byte, int) {
	return []byte(it.Key), len(it.Key) + len(it.Value)
}

// Open implements rangeread.Views. It returns the items at once, since checkView shows that views do not change.
func (s *snapshotRead) Open(ctx context.Context, id uint64, share rangeread.Share) ([]rangeread.Mark, error) {
	var marks []rangeread.Mark
	err := s.ask(ctx, share.Node, func(_ context.Context, l *snapshotLeader) error {
		page, noted, err := l.read(share.Partitions, s.everything(), false)
		s.views[id], marks = append(s.views[id], page.Items...), noted
		return err
	})
	return marks, err
}

// Close implements rangeread.Views.
func (s *snapshotRead) Close(id uint64, _ ring.NodeID) { delete(s.views, id) }

// Verify implements rangeread.Cluster.
func (s *snapshotRead) Verify(ctx context.Context, id ring.NodeID, c rangeread.Check) error {
	return s.ask(ctx, id, func(ctx context.Context, l *snapshotLeader) error {
		l.stall()
		return rangeread.Verify(ctx, l, l.n.changes, c)
	})
}

// Unconfirmed implements rangeread.Cluster. Each node has confirmed by itself.
func (*snapshotRead) Unconfirmed() []ring.NodeID { return nil }
