package listing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/rangecut"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
)

// SnapshotStream keeps the moment of a listing from its first page to its last. The zero value is ready for the first page. It is not
// safe for concurrent use.
type SnapshotStream struct {
	read   *snapshotRead // nil while no views are open
	id     uint64
	shares []rangeread.Share
}

// Close closes the views of all nodes.
func (s *SnapshotStream) Close() {
	for _, share := range s.shares {
		s.read.Close(s.id, share.Node)
	}
	*s = SnapshotStream{}
}

// snapshot is List for a page with Snapshot.
func (r *Lister) snapshot(ctx context.Context, partitions []ring.PartitionID, l List) (page Page, err error) {
	if l.Delimiter != "" {
		return Page{}, errors.New("a snapshot has no folders")
	}
	s := &snapshotRead{lister: r, partitions: partitions, list: l, claim: budget.Of(ctx)}
	err = s.untilLed(ctx, func() (err error) {
		page, err = s.run(ctx)
		return err
	})
	if err != nil {
		return Page{}, err
	}
	return page, nil
}

// untilLed calls read again after each election. It returns rangeread.ErrNoMoment, or an error of router.ReadError.
func (s *snapshotRead) untilLed(ctx context.Context, read func() error) error {
	s.before = s.claim.Bytes()
	for {
		s.leaderless.Store(nil)
		s.finder = rangecut.Finder{Scheduler: sched.System{}, Nodes: s, RoundTrip: s.lister.cfg.Router.LongestRoundTrip()}
		err := read()
		if errors.Is(err, rangeread.ErrNoMoment) {
			return err
		}
		if !errors.Is(err, errElection) {
			return router.ReadError(err)
		}
		s.claim.Set(s.before)
		noKeys := List{End: []byte{0}, Limit: 1, MaxBytes: 1, KeysOnly: true}
		if _, err = s.lister.scanAll(ctx, s.partitions, noKeys, noKeys.entries()); err != nil { // waits until each partition has a leader
			return router.ReadError(err)
		}
	}
}

// errElection ends the attempts of a snapshot if a partition has no leader for longer than a transfer of the leadership takes. An election
// takes seconds, and others may need the memory meanwhile.
var errElection = errors.New("a partition has no leader")

// transferRoundTrips is how long a transfer of the leadership takes until a reader knows the new leader.
const transferRoundTrips = 5

// run reads the page, with as many attempts as it takes.
func (s *snapshotRead) run(ctx context.Context) (Page, error) {
	l := s.list
	keys := rangeread.Range{Start: l.Start, End: l.End}
	if l.Stream == nil && l.Filter.selects() { // it examines so many keys that a write would hardly ever miss them
		return s.pageFromViews(ctx, nil)
	}
	if l.Stream == nil {
		q := rangeread.Query{Range: keys, Limit: l.Limit, MaxBytes: l.MaxBytes, Reverse: l.Reverse}
		page, err := rangecut.ReadPage(ctx, &s.finder, s, q, func() (rangeread.Page[Item], error) {
			page, err := s.pageFromViews(ctx, nil)
			return page.inRange(), err
		})
		if large, ok := errors.AsType[*largeValuesError](err); ok {
			return s.pageFromViews(ctx, large.next)
		}
		return Page{Items: page.Items, Next: page.Next}, err
	}
	if err := l.Stream.open(ctx, s, keys); err != nil {
		return Page{}, err
	}
	return l.Stream.page(ctx, l)
}

// inRange returns the page for package rangeread. A snapshot has no misfits but those among its items.
func (p *Page) inRange() rangeread.Page[Item] {
	return rangeread.Page[Item]{Items: p.Items, Next: p.Next}
}

// open opens the views unless they are open.
func (s *SnapshotStream) open(ctx context.Context, read *snapshotRead, keys rangeread.Range) error {
	if s.read != nil {
		return nil
	}
	id, shares, err := read.finder.OpenViews(ctx, keys)
	if err == nil {
		*s = SnapshotStream{read, id, shares}
	}
	return err
}

// page reads the open views. Only they have the values of that moment, so no node omits any. Each sends its share of the bytes instead.
func (s *SnapshotStream) page(ctx context.Context, l List) (Page, error) {
	r, parts, total := s.read.lister, make([]Page, len(s.shares)), 0
	for _, share := range s.shares {
		total += len(share.Partitions)
	}
	err := router.FanOutOrFail(ctx, len(s.shares), func(ctx context.Context, i int) error {
		node, ps := s.shares[i].Node, s.shares[i].Partitions
		req := snapshotRequest{step: stepPage, id: s.id, scanRequest: scanRequest{List: l.share(len(ps), total), partitions: ps, entries: l.entries()}}
		req.MaxBytes = max(l.MaxBytes/len(s.shares), 1)
		for begin := time.Now(); ; {
			resp, err := r.callSnapshot(ctx, node, req)
			parts[i] = resp.Page
			if err == nil || !r.cfg.Router.ShouldRetry(ps[0], node, router.Options{Repeatable: true}, err) || !routine.Sleep(ctx, router.MaxPause) {
				return err
			}
			if err := r.cfg.Router.CheckMajority(begin, ps); err != nil {
				return err
			}
		}
	})
	if err != nil {
		return Page{}, err
	}
	return merge(parts, l), nil
}

// callSnapshot has a node execute a step, and takes the memory for the items of another node's answer.
func (r *Lister) callSnapshot(ctx context.Context, to ring.NodeID, req snapshotRequest) (snapshotResponse, error) {
	req.local = to == r.cfg.Router.Self()
	resp, err := router.CallNode(ctx, r.cfg.Router, to, &r.snapshotStep, req.partitions[0], req)
	if err == nil && !req.local {
		err = takeForPage(ctx, req.partitions, resp.memory())
	}
	return resp, err
}

// snapshotRead connects one request of package rangeread to the nodes: it implements Cluster, Items and Views, and rangecut.Cluster.
type snapshotRead struct {
	lister     *Lister
	partitions []ring.PartitionID // nil for all
	list       List
	nodes      int  // that the present attempt asks
	repeated   bool // it is not the first one
	finder     rangecut.Finder
	claim      *budget.Claim
	before     int64 // what claim had before the request
	// leaderless is since when attempts have failed for want of a leader. It is nil once an attempt has reached its verification.
	leaderless atomic.Pointer[time.Time]

	mu          sync.Mutex // guards what follows
	damage      router.DamageRetries
	testimonies map[ring.NodeID]testimony // of the present attempt's verification
}

// Shares begins an attempt, which keeps nothing of the one before.
func (s *snapshotRead) Shares(attempt int) (shares []rangeread.Share) {
	if s.repeated = attempt > 0; s.repeated {
		s.claim.Reuse(s.before)
	}
	shares = s.Leaders(s.partitions, attempt)
	s.nodes, s.testimonies = len(shares), make(map[ring.NodeID]testimony, len(shares))
	return shares
}

// ask has a node execute a step. It returns ErrMoved if another attempt may succeed.
func (s *snapshotRead) ask(ctx context.Context, to ring.NodeID, req snapshotRequest) (snapshotResponse, error) {
	r := s.lister
	if to == 0 {
		return snapshotResponse{}, s.noLeader(req.partitions)
	}
	resp, err := r.callSnapshot(ctx, to, req)
	return resp, s.stepError(router.Share{Node: to, Partitions: req.partitions}, &resp, err)
}

// stepError returns what a node's answer or error means for the attempt, and updates the router.
func (s *snapshotRead) stepError(asked router.Share, resp *snapshotResponse, err error) error {
	again := router.Reroute(s.lister.cfg.Router, asked, resp.notLed, resp.leaders, err)
	switch {
	case len(again) > 0:
		return s.noLeader(again)
	case s.retriesDamage(err):
		return fmt.Errorf("%w: %w", rangeread.ErrMoved, err)
	case resp.changed:
		s.leaderless.Store(nil)
		return rangeread.ErrChanged
	}
	return err
}

// noLeader returns the error of an attempt that has found no leader for partitions: ErrMoved at first, and then errElection.
func (s *snapshotRead) noLeader(partitions []ring.PartitionID) error {
	now := time.Now()
	s.leaderless.CompareAndSwap(nil, &now)
	if since := s.leaderless.Load(); since != nil && now.Sub(*since) > s.lister.cfg.Router.Allow(router.MaxPause, transferRoundTrips) {
		return errElection
	}
	return fmt.Errorf("%w: partition %d: %w", rangeread.ErrMoved, partitions[0], router.ErrNoLeader)
}

func (s *snapshotRead) retriesDamage(err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.damage.Retry(err)
}

func (s *snapshotRead) Read(ctx context.Context, share rangeread.Share, q rangeread.Query) (rangeread.Page[Item], []rangeread.Mark, error) {
	req := scanRequest{List: s.list, partitions: share.Partitions, omit: s.nodes > 1, entries: s.list.entries()}
	if !bytes.Equal(q.Start, req.Start) || !bytes.Equal(q.End, req.End) { // the first round has left the page short
		req.entries = maxEntries
	}
	req.Start, req.End, req.Limit, req.MaxBytes = q.Start, q.End, q.Limit, q.MaxBytes
	resp, err := s.ask(ctx, share.Node, snapshotRequest{step: stepRead, scanRequest: req})
	return resp.inRange(), resp.marks, err
}

// Complete may find newer values. Their changes then fail the verification.
func (s *snapshotRead) Complete(ctx context.Context, items []Item) ([]Item, error) {
	if err := s.checkOmitted(items); err != nil {
		return nil, err
	}
	page := Page{Items: items}
	fetch, cancel := context.WithTimeout(ctx, maxFetchWait)
	defer cancel()
	err := s.lister.getOmitted(fetch, &page, &List{})
	if errors.Is(err, worker.ErrLocked) || err != nil && fetch.Err() != nil && ctx.Err() == nil {
		err = rangeread.ErrChanged
	}
	return page.Items, err
}

func (*snapshotRead) Describe(it *Item) ([]byte, int) { return it.Key, sizeOf(it) }

// Verify lets the answers confirm each other's leaderships if it can. A confirmation of the node's own takes up to two round trips, in
// which the range must not change either.
func (s *snapshotRead) Verify(ctx context.Context, node ring.NodeID, c rangeread.Check) error {
	req := snapshotRequest{step: stepVerify, marks: c.Marks, scanRequest: scanRequest{List: List{Start: c.Start, End: c.End, Limit: 1}}}
	for _, m := range c.Marks {
		req.partitions = append(req.partitions, m.Partition)
	}
	s.mu.Lock()
	_, again := s.testimonies[node]
	s.mu.Unlock()
	req.witnessed = !again && s.partitions == nil && s.nodes > 1
	resp, err := s.ask(ctx, node, req)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.testimonies[node] = resp.testimony
	return err
}

func (s *snapshotRead) Unconfirmed() (nodes []ring.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for node, t := range s.testimonies {
		if !t.confirmedBy(s.testimonies) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

func (s *snapshotRead) Open(ctx context.Context, id uint64, share rangeread.Share) ([]rangeread.Mark, error) {
	resp, err := s.ask(ctx, share.Node, snapshotRequest{step: stepOpen, id: id, scanRequest: scanRequest{List: List{Limit: 1}, partitions: share.Partitions}})
	return resp.marks, err
}

// noticeTimeout bounds the delivery of a message whose answer nobody waits for. A view ends by itself if its notice is lost.
const noticeTimeout = 5 * time.Second

// Close has a node close a view, and does not wait for that.
func (s *snapshotRead) Close(id uint64, node ring.NodeID) {
	r := s.lister.cfg.Router
	switch node {
	case 0:
	case r.Self():
		s.lister.views.Close(id)
	default:
		until := time.Now().Add(noticeTimeout)
		r.SendAsync(node, router.NumberSnapshotNotice, until, encodeCloseNotice(id), func([]byte, traffic.Waits, error) {})
	}
}
