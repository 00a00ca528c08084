package listing

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

// Order is another order of items than that of their keys. Package indexes has one for each field index. A listing in an Order finds its
// leaders, merges their pages and counts its memory like any other. But positions take the place of keys: in Start, End and Next, and in
// the Key of each item until the page is complete.
type Order interface {
	// ID names the Order to other nodes.
	ID() fieldindex.ID
	// Await returns once every later view has all acknowledged writes of the partitions of led. It may add to led.Refused.
	Await(ctx context.Context, led *executor.Leaderships) error
	// Scan is storage.ScanIndex over some partitions, which it selects itself. o has the conditions of f, which may be nil.
	Scan(v engine.View, partitions []ring.PartitionID, o storage.IndexScanOptions, f *Filter) (Scanned, error)
	// Check returns an error unless each value of a node's page belongs at its position. They were read from the view of the Scan.
	Check(items []Item) error
	// KeyAt returns the key in a position.
	KeyAt(position []byte) []byte
	// BelongsAt reports whether an item with its value has a position. f is the Filter of the listing, and may be nil.
	BelongsAt(position []byte, it *storage.Item, f *Filter) bool
}

// Scanned is the result of Order.Scan.
type Scanned struct {
	Items   []storage.IndexedItem
	Next    []byte
	Misfits fieldindex.Misfits // in the spans of the Filter
	Later   []ring.PartitionID // were left out; the listing asks for them again
}

// ServeOrders lets other nodes list in the Orders that find returns. It returns nil for one that this node does not know. ServeOrders
// must be called before the transport starts.
func (r *Lister) ServeOrders(find func(fieldindex.ID) Order) {
	r.cfg.Router.Handle(router.NumberQuery, func(ctx context.Context, _ ring.NodeID, _ ring.PartitionID, body []byte) ([]byte, error) {
		d := codec.NewDecoder(body)
		id := fieldindex.ID(d.Uint64())
		req, err := decodeScanRequest(d.Rest)
		if err != nil {
			return nil, err
		}
		req.order = find(id)
		resp, err := r.scanOrdered(ctx, req)
		if err != nil {
			return nil, err
		}
		return resp.append(nil, &req), nil
	})
}

// sendOrdered is sendScan for a listing in an Order. The request is that of a scan, with the ID as a u64 after the two unused bytes.
func (r *Lister) sendOrdered(ctx context.Context, to ring.NodeID, req *scanRequest) ([]byte, error) {
	req.sizes = req.KeysOnly
	body := slices.Insert(req.append(nil), 2, binary.BigEndian.AppendUint64(nil, uint64(req.order.ID()))...)
	return r.cfg.Router.Send(ctx, to, router.NumberQuery, body)
}

// ListBy is List in an Order. l has an End, and neither a Delimiter nor a Snapshot. The items have their keys, but Next is a position.
func (r *Lister) ListBy(ctx context.Context, o Order, l List) (Page, error) {
	l.order = o
	page, err := r.List(ctx, l)
	for i := range page.Items {
		page.Items[i].Key = o.KeyAt(page.Items[i].Key)
	}
	return page, err
}

// keyOf returns the key of an item of a page that is not complete yet.
func (l *List) keyOf(it *Item) []byte {
	if l.order == nil {
		return it.Key
	}
	return l.order.KeyAt(it.Key)
}

// replacement returns an item that was read again in place of old, or engine.ErrNotFound if its value no longer belongs there.
func (l *List) replacement(old *Item, now Item) (Item, error) {
	if l.order != nil && !l.order.BelongsAt(old.Key, &now.Item, l.Filter) || !l.Filter.keeps(&now.Item) {
		return Item{}, engine.ErrNotFound
	}
	now.Key = old.Key
	return now, nil
}

// scanOrdered is scanLocal for a listing in an Order. req.order is nil if this node does not know it.
func (r *Lister) scanOrdered(ctx context.Context, req scanRequest) (resp scanResponse, err error) {
	r.cfg.Executor.NoteReads()
	led, err := r.confirmScan(ctx, &req, &resp.testimony)
	if err == nil && req.order != nil {
		err = req.order.Await(ctx, &led)
	}
	if err == nil {
		err = resp.skipAll(led.Refused)
	}
	if err != nil {
		return scanResponse{}, err
	}
	req.partitions = resp.led(req.partitions)
	if len(req.partitions) == 0 {
		return resp, nil
	}
	if req.order == nil {
		return scanResponse{}, fieldindex.ErrBuilding
	}
	refused := resp
	err = req.withMemory(ctx, func() error {
		v := r.cfg.Engine.View()
		defer v.Close()
		if err := worker.Refusal(led.Mode()); err != nil {
			return err
		}
		if !led.Intact() { // the next attempt finds out which replica is gone
			return replica.ErrDropped
		}
		resp = refused
		return r.scanOrderedView(ctx, v, &req, &resp)
	})
	return resp, err
}

func (r *Lister) scanOrderedView(ctx context.Context, v engine.View, req *scanRequest, resp *scanResponse) error {
	o := storage.IndexScanOptions{ScanOptions: r.scanOptions(&req.List, nil, admitItems(ctx, req.partitions...)), MaxEntries: req.entries}
	found, err := req.order.Scan(v, req.partitions, o, req.Filter)
	if err != nil {
		return err
	}
	for _, p := range found.Later {
		resp.notLed = append(resp.notLed, p)
		resp.leaders = append(resp.leaders, r.cfg.Router.Self())
	}
	resp.Page = merge([]Page{r.pageOf(v, found.Items, found.Next)}, req.List)
	resp.Misfits = found.Misfits
	if err := r.readValues(ctx, v, req, resp); err != nil {
		return err
	}
	return req.order.Check(resp.Items)
}
