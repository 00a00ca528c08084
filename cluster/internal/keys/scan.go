package keys

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

// scanRequest asks a node for a page of some partitions.
type scanRequest struct {
	List
	partitions []ring.PartitionID
	// omit allows the answer to omit large values: the requesting node gets those that it needs one by one. Released builds of
	// feature level 0 refuse such a request.
	omit bool
	// sizes asks for the lengths of the values that KeysOnly leaves out. Builds that do not know it refuse the request.
	sizes bool
}

// scanResponse is a node's page, and the partitions that it does not lead with the nodes to ask instead (0: unknown).
type scanResponse struct {
	Page
	notLed  []ring.PartitionID
	leaders []ring.NodeID
}

// minPartBytes is how much a scan may read of each partition, however many there are.
const minPartBytes = 64 << 10

// scanLocal reads those of the requested partitions that this node leads.
func (r *Lister) scanLocal(ctx context.Context, req scanRequest) (scanResponse, error) {
	confirmed, resp, err := r.confirmAll(ctx, req)
	if err != nil {
		return scanResponse{}, err
	}
	// Another node's request takes memory for the items and their encoding. This node's own has it already, and no claim in ctx.
	if err := budget.Of(ctx).Wait(ctx, 2*int64(req.memory())); err != nil {
		return scanResponse{}, err
	}
	v := r.cfg.Engine.View()
	defer v.Close()
	if r.cfg.Executor.ClientsWait() && !slices.Contains(req.partitions, ring.MetaPartition) {
		return scanResponse{}, worker.ErrRestoring
	}
	parts, err := r.scanConfirmed(ctx, v, confirmed, &resp, req.List)
	if err != nil {
		return scanResponse{}, err
	}
	resp.Page = merge(parts, req.List)
	limit := math.MaxInt
	if req.omit {
		limit = scanValueBytes
	}
	return resp, r.readOmitted(v, resp.Items, limit)
}

// run is what was read so far of a partition.
type run struct {
	Page
	from confirmedRead
	full bool // it has as many items as were asked for
}

// minPartItems is how many items a scan asks of each partition at least, if it may return as many.
const minPartItems = 16

// likelyShare returns how many of the first limit items one of so many partitions hardly ever exceeds: the mean and three standard
// deviations, since hashing spreads the keys evenly.
func likelyShare(limit, partitions int) int {
	mean := float64(limit) / float64(max(partitions, 1))
	return int(mean+3*math.Sqrt(mean)) + minPartItems
}

// scanConfirmed reads what the first l.Limit items of all partitions together need. It asks each partition for somewhat more than
// its share, and then some of them for the rest.
func (r *Lister) scanConfirmed(ctx context.Context, v engine.View, confirmed []confirmedRead, resp *scanResponse, l List) ([]Page, error) {
	if l.Delimiter != "" {
		return r.scanFolded(ctx, v, confirmed, resp, l)
	}
	l.MaxBytes = max(l.MaxBytes/max(len(confirmed), 1), minPartBytes) // bounds the memory for many partitions of large values
	share := l
	share.Limit = min(l.Limit, likelyShare(l.Limit, len(confirmed)))
	var runs []run
	for _, c := range confirmed {
		p, err := r.scanPartition(ctx, v, c, share)
		if resp.skip(c.p, err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		runs = append(runs, run{p, c, share.Limit < l.Limit && len(p.Items) >= share.Limit && p.Next != nil})
	}
	bound := l.narrow(runs)
	parts := make([]Page, len(runs))
	for i := range runs {
		if runs[i].full && l.includes(runs[i].Next) {
			if err := r.extend(ctx, v, &runs[i], l, bound); err != nil {
				return nil, err
			}
		}
		parts[i] = runs[i].Page
	}
	return parts, nil
}

// narrow ends the range of l behind the last item that the page can have, and returns where. It returns nil if that is not known.
func (l *List) narrow(runs []run) (bound []byte) {
	if !slices.ContainsFunc(runs, func(r run) bool { return r.full }) {
		return nil
	}
	var keys [][]byte
	for i := range runs {
		for j := range runs[i].Items {
			keys = append(keys, runs[i].Items[j].Key)
		}
	}
	if len(keys) < l.Limit {
		return nil
	}
	slices.SortFunc(keys, bytes.Compare)
	if l.Reverse {
		l.Start = keys[len(keys)-l.Limit]
		return l.Start
	}
	l.End = append(slices.Clone(keys[l.Limit-1]), 0)
	return l.End
}

// includes reports whether a part that ends at next lacks keys of the range.
func (l *List) includes(next []byte) bool {
	if l.Reverse {
		return bytes.Compare(next, l.Start) > 0
	}
	return l.End == nil || bytes.Compare(next, l.End) < 0
}

// extend reads on in a partition until the range of l ends. bound is the end if there may be keys behind it.
func (r *Lister) extend(ctx context.Context, v engine.View, p *run, l List, bound []byte) error {
	more, err := r.scanPartition(ctx, v, p.from, l.from(p.Next))
	if err != nil {
		return err
	}
	if l.Reverse {
		p.Items = append(more.Items, p.Items...)
	} else {
		p.Items = append(p.Items, more.Items...)
	}
	if p.Next = more.Next; p.Next == nil {
		p.Next = bound
	}
	return nil
}

// scanPartition reads one partition: each key as it was at some moment since the leadership was confirmed.
func (r *Lister) scanPartition(ctx context.Context, v engine.View, c confirmedRead, l List) (Page, error) {
	if _, err := executor.ReplicaMeta(v, c.p); err != nil {
		return Page{}, err
	}
	for {
		found, next, err := storage.Scan(v, c.p, storage.ScanOptions{
			Start: l.Start, End: l.End, Limit: l.Limit, MaxBytes: l.MaxBytes, KeysOnly: l.KeysOnly, OmitLarge: true, Reverse: l.Reverse,
			Folders: l.folders(), Unsure: c.Locked,
		})
		if err != nil {
			r.cfg.Corrupt(c.p, err)
			return Page{}, err
		}
		p := Page{Next: next}
		for _, it := range found {
			p.Items = append(p.Items, newItem(it, c.p, c.Clock))
		}
		if len(c.Locked) == 0 {
			return p, nil
		}
		err = r.reread(ctx, c, &p, l)
		if err != nil || next == nil || len(p.Items) > 0 || len(found) == 0 { // the last: it found only expired keys
			return p, err
		}
		l = l.from(next)
	}
}

// maxRereads is how many keys a listing reads again at a time.
const maxRereads = 16

// reread reads those keys of a part again that a transaction held exclusively, since the scan may have found outdated values.
func (r *Lister) reread(ctx context.Context, c confirmedRead, p *Page, l List) error {
	if p.Next != nil && l.includes(p.Next) { // the keys behind it belong to the next page
		l = l.until(p.Next)
	}
	keys := slices.DeleteFunc(slices.Clone(c.lockedIn(&l)), func(k []byte) bool { return l.inKnownFolder(p.Items, k) })
	for _, k := range keys {
		if i, found := search(p.Items, k); !found { // the transaction may create it
			p.Items = slices.Insert(p.Items, i, Item{Item: storage.Item{Key: k}})
		}
	}
	locked := func(it *Item) bool {
		_, found := slices.BinarySearchFunc(keys, it.Key, bytes.Compare)
		return found
	}
	return p.getAgain(ctx, maxRereads, locked, func(ctx context.Context, it *Item) (Item, error) {
		item, err := r.store.getLocal(ctx, c.p, getRequest{key: it.Key})
		if item.Key = it.Key; l.KeysOnly || l.folders().Of(it.Key) != nil {
			item.Size, item.Value = len(item.Value), nil
		}
		return item, err
	})
}

// confirmedRead is a partition that this node was confirmed to lead.
type confirmedRead struct {
	p ring.PartitionID
	executor.LockedRange
}

// lockedIn returns the locked keys in the range of l, in their order.
func (c *confirmedRead) lockedIn(l *List) [][]byte {
	from, _ := slices.BinarySearchFunc(c.Locked, l.Start, bytes.Compare)
	to := len(c.Locked)
	if l.End != nil {
		to, _ = slices.BinarySearchFunc(c.Locked, l.End, bytes.Compare)
	}
	return c.Locked[min(from, to):to]
}

// confirmAll confirms the leadership of each partition that this node leads. The others go into the response.
func (r *Lister) confirmAll(ctx context.Context, req scanRequest) ([]confirmedRead, scanResponse, error) {
	var mu sync.Mutex // guards confirmed and resp
	var confirmed []confirmedRead
	var resp scanResponse
	g, ctx := errgroup.WithContext(ctx)
	for _, p := range req.partitions {
		g.Go(func() error {
			locked, err := r.cfg.Executor.ConfirmRangeRead(ctx, p, req.Start, req.End)
			for i := 0; err == nil && i < len(locked.Ranges); i++ { // their keys may be deleted already
				locked.Clock, err = r.cfg.Executor.ConfirmKeyRead(ctx, p, locked.Ranges[i])
			}
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				confirmed = append(confirmed, confirmedRead{p, locked})
			} else if !resp.skip(p, err) {
				return err
			}
			return nil
		})
	}
	err := g.Wait()
	slices.SortFunc(confirmed, func(a, b confirmedRead) int { return int(a.p) - int(b.p) })
	return confirmed, resp, err
}

// skip notes a partition that could not be read because this node does not lead it. It returns false for other errors and for none.
func (r *scanResponse) skip(p ring.PartitionID, err error) bool {
	var notLeader *replica.NotLeaderError
	switch {
	case errors.As(err, &notLeader):
		r.notLed, r.leaders = append(r.notLed, p), append(r.leaders, notLeader.Leader.Node())
	case errors.Is(err, replica.ErrDropped):
		r.notLed, r.leaders = append(r.notLed, p), append(r.leaders, 0)
	default:
		return false
	}
	return true
}

// handleScan answers another node's scan.
func (r *Lister) handleScan(ctx context.Context, _ ring.NodeID, _ ring.PartitionID, body []byte) ([]byte, error) {
	req, err := decodeScanRequest(body)
	if err != nil {
		return nil, err
	}
	resp, err := r.scanLocal(ctx, req)
	if err != nil {
		return nil, err
	}
	return resp.append(nil, &req), nil
}
