package listing

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
)

// What older builds need as nodes that answer.

// sendScan sends a scan to another node. Builds from level 1 on may or may not know sizes, so it asks again without them if need be.
func (r *Lister) sendScan(ctx context.Context, to ring.NodeID, req *scanRequest) ([]byte, error) {
	if req.order != nil {
		return r.sendOrdered(ctx, to, req)
	}
	req.sizes = req.KeysOnly && router.Understands(r.cfg.Router, to, feature.SmallListings)
	b, err := r.cfg.Router.Send(ctx, to, router.NumberScan, req.append(nil))
	if req.sizes && errors.Is(router.DecodeError(req.partitions[0], err), router.ErrMalformed) {
		req.sizes = false
		return r.cfg.Router.Send(ctx, to, router.NumberScan, req.append(nil))
	}
	return b, err
}

// maxFolderScans ends a folderWalk early, so that thousands of folders do not exceed the request's time.
const maxFolderScans = 100

// folderWalk lists the folders of a node whose build is below level 6. It asks for a few keys without values, and continues behind
// the last folder among them. It asks for values only in ranges without folders.
type folderWalk struct {
	scan       func(List) (Page, []ring.PartitionID, error) // as Lister.scanNode
	partitions []ring.PartitionID
}

// run is Lister.scanNode for a listing with a delimiter. If a leader changes meanwhile, all partitions must be asked for again.
func (w folderWalk) run(l List) (Page, []ring.PartitionID, error) {
	var found Page
	scans, size, batch := 0, 0, 2
	for rest := l; ; rest = l.from(found.Next) {
		rest.Delimiter, rest.PrefixBytes, rest.KeysOnly, rest.Limit = "", 0, true, min(batch, l.Limit-len(found.Items))
		names, left, err := w.scan(rest)
		if err != nil || len(left) > 0 {
			return Page{}, w.partitions, err
		}
		scans++
		names.Items = l.fold(names.Items)
		batch = 2 * max(len(names.Items), 1) // grows only while the keys are in different folders
		for found.Next = l.behind(names); len(names.Items) > 0; {
			n := l.plainRun(names.Items)
			got := Page{Items: names.Items[:max(n, 1)]}
			if names.Items = names.Items[len(got.Items):]; n > 0 {
				if got, left, err = w.scan(l.valuesOf(got.Items, l.MaxBytes-size)); err != nil || len(left) > 0 {
					return Page{}, w.partitions, err
				}
				scans++
			}
			found.Items, size = append(found.Items, got.Items...), size+itemBytes(got.Items)
			if got.Next != nil {
				return Page{found.Items, got.Next}, nil, nil
			}
			if len(names.Items) > 0 && (size >= l.MaxBytes || scans >= maxFolderScans) {
				return Page{found.Items, l.before(names.Items[0].Key)}, nil, nil
			}
		}
		if found.Next == nil || len(found.Items) >= l.Limit || size >= l.MaxBytes || scans >= maxFolderScans {
			return found, nil, nil
		}
	}
}

// behind returns where a listing continues after a part in its order, and after the folder of the last item. It returns nil at the end.
func (l *List) behind(p Page) []byte {
	next := p.Next
	if n := len(p.Items); n > 0 && next != nil {
		if folder := l.folders().Of(p.Items[n-1].Key); folder != nil && bytes.HasPrefix(next, folder) {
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
