package listing

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/pinned"
	"github.com/ringkv/ringkv/cluster/requests/rangecut"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
)

// List asks for one page of the keys in [Start, End), in byte order over all partitions.
type List struct {
	Start    []byte
	End      []byte // nil: no bound
	Limit    int    // items, at least 1
	MaxBytes int    // of keys and values, reached by the last item at most
	KeysOnly bool
	Reverse  bool // in descending order, from End on
	Short    bool // the page may have fewer items than Limit if that saves work, since the next one follows anyway

	// Prefix, if it is set, begins all keys of the range. If it has a complete hash tag, only that partition is asked.
	Prefix []byte
	// Continued marks the later pages of a listing that reads many keys. They cost less for each key, and more for each partition.
	Continued bool
	// Snapshot reads the page as of one moment. It excludes a Delimiter.
	Snapshot bool
	// Stream, beside Snapshot, gives all pages the moment of the first one. Their ranges must lie within the first one's.
	Stream *SnapshotStream

	// With a Delimiter, the page has one key of each folder, without its value: see storage.Folders. Next may be in the folder of the
	// last item.
	Delimiter   string
	PrefixBytes int

	// Definitions selects the keys that may define consumer groups: see Groups. It excludes Reverse, Snapshot and a Delimiter.
	Definitions bool

	// Filter is nil if the page has all keys of its range. It excludes a Delimiter and Definitions.
	Filter *Filter

	order   Order // see ListBy; nil for the order of the keys
	sharers int   // the scans of a node that share MaxExamined; 0 stands for 1
}

// Page is the result of a List. Next is the Start of the next page, or its End with Reverse; nil after the last page.
type Page struct {
	Items []Item
	Next  []byte
	// Misfits might match the Filter. The items lack them.
	Misfits fieldindex.Misfits
}

// Lister reads pages of keys over all partitions.
//
// Large values are read only if a page needs them: reading one per partition would cost a listing of a single key many megabytes. A
// page is a GET of each of its items, so keys that a transaction holds exclusively are read again one by one.
type Lister struct {
	cfg          Config
	store        *keys.Store
	views        *pinned.Registry[*rangecut.View] // of the streams of all nodes (S4)
	snapshotStep router.Method[snapshotRequest, snapshotResponse]
	cutStep      router.Method[rangecut.Request, cutResponse]
	turns        *rangecut.Turns
	rereads      *semaphore.Weighted // of sharedRereads
}

// New returns the Lister of a node.
func New(cfg Config, store *keys.Store) *Lister {
	r := &Lister{cfg: cfg, store: store, rereads: semaphore.NewWeighted(sharedRereads)}
	r.views = pinned.New[*rangecut.View](pinned.Config{
		Context: r.cfg.Context, Go: r.cfg.Go, DiskUsage: r.cfg.DiskUsage, MaxIdle: maxViewIdle, ErrNoView: ErrNoView,
		Memory: cmp.Or(r.cfg.Views, budget.New(budget.MinBytes).Views),
	})
	r.cfg.Router.Handle(router.NumberScan, r.handleScan)
	r.cfg.Router.Handle(router.NumberDefinitions, r.handleDefinitions)
	r.snapshotStep = router.Register(r.cfg.Router, router.NumberSnapshot,
		encodeSnapshotRequest, decodeSnapshotRequest, encodeSnapshotResponse, decodeSnapshotResponse, r.snapshotLocal)
	r.cfg.Router.HandleAsync(router.NumberSnapshotNotice, r.handleNotice)
	r.turns = rangecut.NewTurns(sched.System{}, r.cfg.Router.LongestRoundTrip)
	r.cutStep = router.RegisterJSON(r.cfg.Router, router.NumberRangeCut, r.cutLocal)
	return r
}

// List reads one page. It takes the memory from the claim of ctx, and may return budget.ErrExhausted for Claim.Run.
func (r *Lister) List(ctx context.Context, l List) (page Page, err error) {
	if r.cfg.Router.State() == nil {
		return Page{}, router.ErrNotMember
	}
	partitions := r.partitionsOf(l.Prefix)
	switch {
	case l.Snapshot:
		page, err = r.snapshot(ctx, partitions, l)
	case l.Definitions && r.cfg.Level() < feature.ProtectedKeys:
		page, err = r.filterDefinitions(ctx, l)
	default:
		page, err = r.ListIn(ctx, partitions, l)
	}
	page.TakeMisfits(l.keyOf)
	page.detach(budget.Of(ctx).Bytes())
	return page, err
}

// partitionsOf returns the partitions that may have keys with a prefix; nil stands for all.
func (r *Lister) partitionsOf(prefix []byte) []ring.PartitionID {
	if ring.HasTag(prefix) { // all these keys have that tag (L1)
		return []ring.PartitionID{r.cfg.Router.Ring().Partition(prefix)}
	}
	return nil
}

// ListIn reads one page of the keys in some partitions; nil stands for all.
func (r *Lister) ListIn(ctx context.Context, partitions []ring.PartitionID, l List) (Page, error) {
	page, err := r.scanAll(ctx, partitions, l, l.entries())
	mayBeShort := l.Short || l.Delimiter != "" || l.Filter.selects()
	if err == nil && page.Next != nil && len(page.Items) < l.Limit && !mayBeShort && l.entries() > 0 && partitions == nil {
		err = r.fill(ctx, &page, l)
	}
	if err == nil {
		err = r.getOmitted(ctx, &page, &l)
	}
	if err != nil {
		return Page{}, router.ReadError(err)
	}
	page.cut(&l) // the values that other nodes had omitted may have grown
	return page, nil
}

// fill continues a page of all partitions that may be short because an index had entries that are no items: of keys that have expired,
// or that a follower has yet to delete.
func (r *Lister) fill(ctx context.Context, page *Page, l List) error {
	rest := l.from(page.Next)
	rest.Limit, rest.MaxBytes = l.Limit-len(page.Items), l.MaxBytes-itemBytes(page.Items)
	if rest.MaxBytes <= 0 {
		return nil
	}
	if l.Filter != nil {
		rest.Filter = new(Filter) // the page has the misfits of its spans
	}
	more, err := r.scanAll(ctx, nil, rest, maxEntries)
	page.Items, page.Next = append(page.Items, more.Items...), more.Next
	return err
}

// scanAll asks the leaders until each partition has answered, and merges their pages. It ends early if too few replicas of one run.
//
// An election takes seconds, and others may need the memory of the parts meanwhile. So after the first attempts it drops large parts, asks
// the missing partitions for no more than a key until they answer, and then begins again.
func (r *Lister) scanAll(ctx context.Context, partitions []ring.PartitionID, l List, entries int) (Page, error) {
	var (
		parts   []Page
		dropped bool
		damage  router.DamageRetries
	)
	claim := budget.Of(ctx)
	open, ask, before := partitions, l, claim.Bytes()
	loop := router.NewRounds(r.cfg.Router, router.MinPause)
	for {
		got, rest, err := r.scanLeaders(ctx, r.cfg.Router.Shares(open, loop.Attempt), ask, entries, open == nil && loop.Attempt == 0)
		switch {
		case damage.Retry(err):
		case err != nil:
			return Page{}, err
		case len(rest) == 0 && dropped:
			open, ask, dropped, loop.Pause = partitions, l, false, router.MinPause
		case len(rest) == 0:
			return merge(append(parts, got...), l), nil
		case dropped || loop.Pause == router.MaxPause && claim.Bytes() > before+budget.Small:
			parts, open, dropped = nil, rest, true
			ask.Limit, ask.KeysOnly = 1, true
			claim.Set(before)
		default:
			parts, open = append(parts, got...), rest
			if loop.Pause == router.MaxPause {
				claim.Set(claim.Bytes()) // gives back what it was granted in advance
			}
		}
		if err := loop.Next(ctx, rest); err != nil {
			return Page{}, err
		}
	}
}

// scanLeaders asks each node once for its share (L2). With all, these are the shares of all partitions. rest are the partitions that must
// be asked for again.
func (r *Lister) scanLeaders(
	ctx context.Context, shares []router.Share, l List, entries int, all bool,
) (parts []Page, rest []ring.PartitionID, err error) {
	witnessed := all && len(shares) > 1
	testimonies := make(map[ring.NodeID]testimony, len(shares))
	total := 0
	for _, s := range shares {
		total += len(s.Partitions)
	}
	var mu sync.Mutex // guards testimonies
	parts = make([]Page, len(shares))
	rest, err = router.AskShares(ctx, shares, func(ctx context.Context, i int) ([]ring.PartitionID, error) {
		to, ps := shares[i].Node, shares[i].Partitions
		var t testimony
		req := scanRequest{List: l.share(len(ps), total), partitions: ps, omit: len(shares) > 1, witnessed: witnessed}
		if l.order != nil || l.Definitions || len(ps) > 1 {
			req.entries = entries
		}
		got, left, err := r.scanNode(ctx, to, req, &t)
		mu.Lock()
		defer mu.Unlock()
		testimonies[to] = t
		parts[i] = got
		return left, err
	})
	for i, s := range shares {
		if witnessed && !testimonies[s.Node].confirmedBy(testimonies) {
			parts[i], rest = Page{}, append(rest, s.Partitions...)
		}
	}
	slices.Sort(rest)
	return parts, slices.Compact(rest), err
}

// share returns what to ask of a node that leads some of all partitions.
func (l *List) share(some, all int) List {
	share := *l
	if l.Short {
		share.Limit = min(l.Limit, l.Limit*some/all+minPartItems) // more would only be cut off
	}
	return share
}

// scanNode asks one node for its partitions. It returns those that must be asked for again. It sets t if the node answers.
func (r *Lister) scanNode(ctx context.Context, to ring.NodeID, req scanRequest, t *testimony) (Page, []ring.PartitionID, error) {
	ps := req.partitions
	resp, err := r.scanAt(ctx, to, req)
	again := router.Reroute(r.cfg.Router, router.Share{Node: to, Partitions: ps}, resp.notLed, resp.leaders, err)
	switch {
	case err == nil:
		*t = resp.testimony
		return resp.Page, again, nil
	case len(again) > 0:
		return Page{}, again, nil
	}
	return Page{}, nil, err
}

func (r *Lister) scanAt(ctx context.Context, to ring.NodeID, req scanRequest) (scanResponse, error) {
	if to == r.cfg.Router.Self() {
		req.local = true
		if req.order != nil {
			return r.scanOrdered(ctx, req)
		}
		return r.scanLocal(ctx, req)
	}
	b, err := r.sendScan(ctx, to, &req)
	if err != nil {
		return scanResponse{}, router.DecodeError(req.partitions[0], err)
	}
	resp, err := decodeScanResponse(b, &req)
	if err != nil {
		return scanResponse{}, err
	}
	return resp, takeForPage(ctx, req.partitions, resp.memory())
}

// search returns where key is among ascending items, or would be.
func search(items []Item, key []byte) (i int, found bool) {
	return slices.BinarySearchFunc(items, key, func(it Item, k []byte) int { return bytes.Compare(it.Key, k) })
}

// OpenViews returns how many views this node keeps for snapshots of ranges.
func (r *Lister) OpenViews() int { return r.views.Len() }

// sendScan sends a scan to another node.
func (r *Lister) sendScan(ctx context.Context, to ring.NodeID, req *scanRequest) ([]byte, error) {
	if req.order != nil {
		return r.sendOrdered(ctx, to, req)
	}
	req.sizes = req.KeysOnly
	if req.Definitions { // the request has no room for another flag
		return r.cfg.Router.Send(ctx, to, router.NumberDefinitions, req.append(nil))
	}
	return r.cfg.Router.Send(ctx, to, router.NumberScan, req.append(nil))
}
