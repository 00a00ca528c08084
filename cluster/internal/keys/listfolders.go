package keys

import (
	"bytes"
	"context"
	"slices"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

func (l *List) folders() storage.Folders {
	return storage.Folders{Delimiter: l.Delimiter, PrefixBytes: l.PrefixBytes}
}

// fold keeps the first of the sorted items of each folder, without its value. It changes items.
func (l *List) fold(items []Item) []Item {
	if l.Delimiter == "" {
		return items
	}
	var last []byte
	kept := items[:0]
	for i := range items {
		folder := l.folders().Of(items[i].Key)
		if folder != nil {
			items[i].Value, items[i].Omitted = nil, 0
		}
		if folder == nil || !bytes.Equal(folder, last) {
			kept = append(kept, items[i])
		}
		last = folder
	}
	clear(items[len(kept):])
	return kept
}

// inKnownFolder reports whether one of the ascending items is in the folder of key.
func (l *List) inKnownFolder(items []Item, key []byte) bool {
	folder := l.folders().Of(key)
	if folder == nil {
		return false
	}
	i, _ := slices.BinarySearchFunc(items, folder, func(it Item, k []byte) int { return bytes.Compare(it.Key, k) })
	return i < len(items) && bytes.HasPrefix(items[i].Key, folder)
}

// from returns l without the keys before a position, in the order of the listing.
func (l *List) from(position []byte) List {
	rest := *l
	if l.Reverse {
		rest.End = position
	} else {
		rest.Start = position
	}
	return rest
}

// until returns l with only the keys before a position, in the order of the listing.
func (l *List) until(position []byte) List {
	rest := *l
	if l.Reverse {
		rest.Start = position
	} else {
		rest.End = position
	}
	return rest
}

// scanFolders is scanConfirmed with a delimiter. Every partition may have keys of every folder, so none can be asked for only its share.
// Instead each one is read up to where the page of the partitions before it ends.
func (r *Lister) scanFolders(ctx context.Context, v engine.View, confirmed []confirmedRead, resp *scanResponse, l List) ([]part, error) {
	var all part
	for _, c := range confirmed {
		p, err := r.scanPartition(ctx, v, c, l)
		if resp.skip(c.p, err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if len(p.items) == 0 && p.next == nil {
			continue
		}
		page := merge([]part{all, p}, l)
		if all = (part{page.Items, page.Next}); all.next != nil {
			l = l.until(all.next)
		}
	}
	return []part{all}, nil
}

// folds reports whether a node's build can skip the keys in folders.
func (r *Lister) folds(to ring.NodeID) bool {
	return to == r.cfg.Router.Self() || r.cfg.Router.Level(to) >= feature.FoldedListings
}

// maxFolderScans ends a folderWalk early, so that thousands of folders do not exceed the request's time.
const maxFolderScans = 100

// folderWalk lists the folders of a node whose build does not know them. It asks for a few keys without values, and continues behind
// the last folder among them. It asks for values only in ranges without folders.
type folderWalk struct {
	scan       func(List) (part, []ring.PartitionID, error) // as Lister.scanNode
	partitions []ring.PartitionID
}

// run is Lister.scanNode for a listing with a delimiter. If a leader changes meanwhile, all partitions must be asked for again.
func (w folderWalk) run(l List) (part, []ring.PartitionID, error) {
	var found part
	scans, size, batch := 0, 0, 2
	for rest := l; ; rest = l.from(found.next) {
		rest.Delimiter, rest.PrefixBytes, rest.KeysOnly, rest.Limit = "", 0, true, min(batch, l.Limit-len(found.items))
		keys, left, err := w.scan(rest)
		if err != nil || len(left) > 0 {
			return part{}, w.partitions, err
		}
		scans++
		keys.items = l.fold(keys.items)
		batch = 2 * max(len(keys.items), 1) // grows only while the keys are in different folders
		for found.next = l.behind(keys); len(keys.items) > 0; {
			n := l.plainRun(keys.items)
			got := part{items: keys.items[:max(n, 1)]}
			if keys.items = keys.items[len(got.items):]; n > 0 {
				if got, left, err = w.scan(l.valuesOf(got.items, l.MaxBytes-size)); err != nil || len(left) > 0 {
					return part{}, w.partitions, err
				}
				scans++
			}
			found.items, size = append(found.items, got.items...), size+itemBytes(got.items)
			if got.next != nil {
				return part{found.items, got.next}, nil, nil
			}
			if len(keys.items) > 0 && (size >= l.MaxBytes || scans >= maxFolderScans) {
				return part{found.items, l.before(keys.items[0].Key)}, nil, nil
			}
		}
		if found.next == nil || len(found.items) >= l.Limit || size >= l.MaxBytes || scans >= maxFolderScans {
			return found, nil, nil
		}
	}
}

// behind returns where a listing continues after a part in its order, and after the folder of the last item. It returns nil at the end.
func (l *List) behind(p part) []byte {
	next := p.next
	if n := len(p.items); n > 0 && next != nil {
		if folder := l.folders().Of(p.items[n-1].Key); folder != nil && bytes.HasPrefix(next, folder) {
			next = storage.PastFolder(folder, l.Reverse)
		}
	}
	if next == nil || !l.includes(next) {
		return nil
	}
	return next
}

// before returns the position from which a listing continues with key.
func (l *List) before(key []byte) []byte {
	if l.Reverse {
		return append(slices.Clone(key), 0)
	}
	return key
}

// plainRun returns how many items at the start need a value: those in no folder, unless only keys are listed.
func (l *List) plainRun(items []Item) (n int) {
	for !l.KeysOnly && n < len(items) && l.folders().Of(items[n].Key) == nil {
		n++
	}
	return n
}

// valuesOf returns the listing that reads adjacent items of l again, with their values.
func (l *List) valuesOf(items []Item, maxBytes int) List {
	first, last := items[0].Key, items[len(items)-1].Key
	if l.Reverse {
		first, last = last, first
	}
	return List{Start: first, End: append(slices.Clone(last), 0), Limit: len(items), MaxBytes: maxBytes, Reverse: l.Reverse}
}

func itemBytes(items []Item) (size int) {
	for i := range items {
		size += len(items[i].Key) + len(items[i].Value) + items[i].Omitted
	}
	return size
}
