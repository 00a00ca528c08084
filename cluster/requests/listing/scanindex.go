package listing

import (
	"bytes"
	"context"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// spareEntries is how many entries of the index a node reads beyond a page's limit, for keys that have expired or that its
	// followers have yet to delete.
	spareEntries = 16
	// spareOrderedEntries is spareEntries for an Order. Its items are scattered over the tables, so a spare one costs the read of a block.
	// With 16, a page of 50 takes about a tenth more CPU time. If four do not suffice, the page needs a second round of RPCs.
	spareOrderedEntries = 4
	// maxEntries is for pages with folders, and for the rest of a page that came out short. It takes a millisecond or two to skip.
	maxEntries = 16 << 10
	// maxShortEntries keeps the first page of a long listing small, since the others cost less for each item.
	maxShortEntries = 1000
	// minScannedEntries is how many entries a page must have for each partition of the ring, so that a scan of each partition costs less
	// than a get for each item.
	minScannedEntries = 8
	// maxFilteredScans is the most partitions of a node that a filtered page scans one by one. They share MaxExamined, and the page ends
	// where the first has used up its share. So with more of them, the next page would examine most of their records again.
	maxFilteredScans = 64
)

// entries returns how many entries of its index each node may read for a page; 0 if it must scan each partition. A node indexes the keys
// of all its replicas, so it need read only about Limit entries, of which it leads its share.
func (l *List) entries() int {
	switch {
	case l.Filter.selects():
		return MaxExamined
	case l.Continued: // a get for each item costs more than a scan (L4)
		return 0
	case l.Delimiter != "" || l.Definitions:
		return maxEntries
	case l.order != nil && ring.HasTag(l.Prefix): // One partition has all entries, so Limit ends its scan. No second round follows.
		return maxEntries
	case l.order != nil:
		return min(l.Limit+spareOrderedEntries, maxEntries)
	case l.Short:
		return min(l.Limit, maxShortEntries) + spareEntries
	}
	return min(l.Limit+spareEntries, maxEntries)
}

// usesIndex reports whether a node reads a page by its index, and not by a scan of each partition.
func (r *scanRequest) usesIndex() bool {
	switch {
	case r.entries == 0:
		return false
	case r.Filter.selects():
		return len(r.partitions) > maxFilteredScans
	}
	return len(r.partitions) > 1 || r.Definitions && len(r.partitions) > 0
}

// narrowByIndex prepares a page that is so long that a scan of each partition costs less than the index. It ends the range of req after
// req.entries entries, clears req.entries, and returns the new end. The scans then read no item beyond the page. For any other page it
// changes nothing, and returns nil.
func (r *Lister) narrowByIndex(v engine.View, req *scanRequest) (next []byte) {
	partitions := r.cfg.Router.Ring()
	if partitions == nil || !req.usesIndex() || req.Filter.selects() || req.Delimiter != "" || req.Definitions {
		return nil
	}
	enough := minScannedEntries * partitions.Partitions()
	if req.entries < enough {
		return nil
	}
	passed, next, err := storage.PassIndex(v, storage.ScanOptions{Start: req.Start, End: req.End, Reverse: req.Reverse}, req.entries)
	if err != nil || passed < enough {
		return nil
	}
	req.entries = 0
	if next != nil {
		req.List = req.until(next)
	}
	return next
}

// scanIndex reads a page of the requested partitions by the node's index, with its items ascending. Errors: storage.ErrNoIndex, and those
// of reading a locked key.
func (r *Lister) scanIndex(ctx context.Context, v engine.View, locked []executor.LockedPartition, req *scanRequest) (Page, error) {
	selected := make(executor.PartitionSet, req.partitions[len(req.partitions)-1]/64+1)
	for _, p := range req.partitions {
		selected.Add(p)
	}
	var unsure [][]byte
	var owners map[string]ring.PartitionID
	for _, l := range locked {
		if owners == nil {
			owners = make(map[string]ring.PartitionID)
		}
		for _, key := range l.Keys {
			if selected.Has(l.Partition) {
				unsure, owners[string(key)] = append(unsure, key), l.Partition
			}
		}
	}
	slices.SortFunc(unsure, bytes.Compare)
	scan := func(l List) (Page, error) {
		found, next, err := storage.ScanIndex(v, storage.IndexScanOptions{
			ScanOptions: r.scanOptions(&l, unsure, admitItems(ctx, req.partitions...)), Partitions: selected.Has, MaxEntries: req.entries,
		})
		return r.pageOf(v, found, next), err
	}
	return r.scanAndReread(ctx, req.List, scan, unsure, func(key []byte) ring.PartitionID { return owners[string(key)] })
}

// pageOf returns the page with what the scan of an index has found in v.
func (r *Lister) pageOf(v engine.View, found []storage.IndexedItem, next []byte) Page {
	page := Page{Items: make([]Item, len(found)), Next: next}
	for i := range found {
		page.Items[i] = r.cfg.LeaderItem(v, &found[i].Item, found[i].Partition)
	}
	return page
}
