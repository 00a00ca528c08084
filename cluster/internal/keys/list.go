package keys

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/routine"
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

	// With a Delimiter, the page has one key of each folder, without its value: see storage.Folders. Next may be in the folder of the
	// last item.
	Delimiter   string
	PrefixBytes int
}

// Page is the result of a List. Next is the Start of the next page, or its End with Reverse; nil after the last page.
type Page struct {
	Items []Item
	Next  []byte
}

// Lister reads pages of keys over all partitions.
//
// Large values are read only if a page needs them: reading one per partition would cost a listing of a single key many megabytes. A
// page is a GET of each of its items, so keys that a transaction holds exclusively are read again one by one.
type Lister struct {
	cfg   Config
	store *Store
}

// NewLister returns the Lister of a node.
func NewLister(store *Store) *Lister {
	r := &Lister{cfg: store.cfg, store: store}
	r.cfg.Router.Handle(router.NumberScan, r.handleScan)
	return r
}

// List reads one page.
func (r *Lister) List(ctx context.Context, l List) (Page, error) {
	s := r.cfg.Router.State()
	if s == nil {
		return Page{}, router.ErrNotMember
	}
	open := make([]ring.PartitionID, s.Partitions)
	for i := range open {
		open[i] = ring.PartitionID(i)
	}
	return r.listIn(ctx, open, l)
}

// listIn reads one page of the keys in some partitions.
func (r *Lister) listIn(ctx context.Context, open []ring.PartitionID, l List) (Page, error) {
	var parts []Page
	var damage router.DamageRetries
	pause := router.MinPause
	for len(open) > 0 {
		got, rest, err := r.scanLeaders(ctx, open, l)
		if damage.Retry(err) {
			got, rest, err = nil, open, nil
		}
		if err != nil {
			return Page{}, router.ReadError(err)
		}
		parts = append(parts, got...)
		if open = rest; len(open) == 0 {
			break
		}
		if !routine.Sleep(ctx, pause) {
			return Page{}, router.ReadError(router.ErrNoLeader)
		}
		pause = min(2*pause, router.MaxPause)
	}
	page := merge(parts, l)
	err := page.getAgain(ctx, maxValueReads, func(it *Item) bool { return it.Omitted > 0 }, func(ctx context.Context, it *Item) (Item, error) {
		return r.store.getFrom(ctx, it.Partition, it.Key, false)
	})
	if err != nil {
		return Page{}, router.ReadError(err)
	}
	page.cut(&l) // the values that other nodes had omitted may have grown
	return page, nil
}

// scanLeaders asks every leader once for its partitions among open. rest are those that must be asked for again.
func (r *Lister) scanLeaders(ctx context.Context, open []ring.PartitionID, l List) (parts []Page, rest []ring.PartitionID, err error) {
	byNode := make(map[ring.NodeID][]ring.PartitionID)
	for i, p := range open {
		to := r.cfg.Router.Pick(p, false, i)
		byNode[to] = append(byNode[to], p)
	}
	var mu sync.Mutex // guards parts and rest
	g, ctx := errgroup.WithContext(ctx)
	for to, ps := range byNode {
		l := l
		if share := l.Limit * len(ps) / len(open); l.Short {
			l.Limit = min(l.Limit, share+minPartItems) // more would only be cut off
		}
		g.Go(func() error {
			scan := func(l List) (Page, []ring.PartitionID, error) {
				return r.scanNode(ctx, to, scanRequest{List: l, partitions: ps, omit: len(byNode) > 1 && r.knows(to, feature.SmallListings)})
			}
			if l.Delimiter != "" && !r.knows(to, feature.FoldedListings) {
				scan = folderWalk{scan, ps}.run
			}
			got, left, err := scan(l)
			mu.Lock()
			defer mu.Unlock()
			rest = append(rest, left...)
			if err == nil {
				parts = append(parts, got)
			}
			return err
		})
	}
	err = g.Wait()
	slices.Sort(rest)
	return parts, rest, err
}

// scanNode asks one node for its partitions. It returns those that must be asked for again.
func (r *Lister) scanNode(ctx context.Context, to ring.NodeID, req scanRequest) (Page, []ring.PartitionID, error) {
	ps := req.partitions
	if to == 0 {
		return Page{}, ps, nil
	}
	if req.Reverse && !r.knows(to, feature.ReversedListings) {
		return Page{}, nil, ErrUpgradePending
	}
	resp, err := r.scanAt(ctx, to, req)
	if (req.omit || req.Delimiter != "") && errors.Is(err, router.ErrMalformed) {
		return Page{}, ps, nil // its build was just replaced by an older one, which the next attempt knows
	}
	if err != nil {
		if r.cfg.Router.ShouldRetry(ps[0], to, router.Options{Repeatable: true}, err) {
			for _, p := range ps {
				r.cfg.Router.Invalidate(p, to, 0)
			}
			return Page{}, ps, nil
		}
		return Page{}, nil, err
	}
	for i, p := range resp.notLed {
		r.cfg.Router.Invalidate(p, to, resp.leaders[i])
	}
	return resp.Page, resp.notLed, nil
}

func (r *Lister) scanAt(ctx context.Context, to ring.NodeID, req scanRequest) (scanResponse, error) {
	if to == r.cfg.Router.Self() {
		return r.scanLocal(ctx, req)
	}
	b, err := r.sendScan(ctx, to, &req)
	if err != nil {
		return scanResponse{}, router.DecodeError(req.partitions[0], err)
	}
	return decodeScanResponse(b, &req)
}

// search returns where key is among ascending items, or would be.
func search(items []Item, key []byte) (i int, found bool) {
	return slices.BinarySearchFunc(items, key, func(it Item, k []byte) int { return bytes.Compare(it.Key, k) })
}

// merge joins parts: what nodes or partitions have found. A part has all its keys in the range that are before its Next, or with
// List.Reverse not before it; all if Next is nil. The page ends at the first Next in the order of the listing, since that part lacks
// the keys behind it.
func merge(parts []Page, l List) Page {
	var page Page
	for _, p := range parts {
		page.Items = append(page.Items, p.Items...)
		if p.Next != nil && (page.Next == nil || bytes.Compare(p.Next, page.Next) < 0 != l.Reverse) {
			page.Next = p.Next
		}
	}
	slices.SortFunc(page.Items, func(a, b Item) int { return bytes.Compare(a.Key, b.Key) })
	if page.Next != nil {
		i, _ := search(page.Items, page.Next)
		if l.Reverse {
			page.Items = page.Items[i:]
		} else {
			page.Items = page.Items[:i]
		}
	}
	if l.Reverse {
		slices.Reverse(page.Items)
	}
	page.Items = l.fold(page.Items)
	page.cut(&l)
	return page
}
