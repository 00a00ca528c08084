package listing

import (
	"bytes"
	"context"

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
	i, _ := search(items, folder)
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

// scanFolded is scanConfirmed with a delimiter. Every partition may have keys of every folder, so none can be asked for only its share.
// Instead each one is read up to where the page of the partitions before it ends.
func (r *Lister) scanFolded(ctx context.Context, v engine.View, confirmed []confirmedRead, resp *scanResponse, l List) ([]Page, error) {
	var all Page
	for _, c := range confirmed {
		p, err := r.scanPartition(ctx, v, c, l)
		if resp.skip(c.p, err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if len(p.Items) == 0 && p.Next == nil {
			continue
		}
		if all = merge([]Page{all, p}, l); all.Next != nil {
			l = l.until(all.Next)
		}
	}
	return []Page{all}, nil
}
