package listing

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// scanValueBytes is how many bytes of large values a node sends in answer to a scan. The other node may not need them.
	scanValueBytes = 256 << 10
	maxValueReads  = 4 // values that one listing reads at once
)

// sizeOf is what an item counts for List.MaxBytes.
func sizeOf(it *Item) int { return len(it.Key) + len(it.Value) + it.Omitted }

func itemBytes(items []Item) (size int) {
	for i := range items {
		size += sizeOf(&items[i])
	}
	return size
}

// readOmitted reads up to limit bytes of the values that a scan of v has omitted, from the first item on.
func (r *Lister) readOmitted(v engine.View, l *List, items []Item, limit int) error {
	for i := range items {
		it := &items[i]
		if it.Omitted == 0 {
			continue
		}
		if limit -= it.Omitted; limit < 0 {
			return nil
		}
		full, err := storage.Get(v, it.Partition, l.keyOf(it))
		if err != nil {
			r.cfg.Corrupt(it.Partition, err)
			return err
		}
		it.Value, it.Omitted = full.Value, 0
	}
	return nil
}

// getOmitted replaces the items whose values other nodes have omitted by what a GET finds now.
func (r *Lister) getOmitted(ctx context.Context, page *Page, l *List) error {
	omitted := int64(omittedBytes(page.Items))
	if omitted == 0 {
		return nil
	}
	// Each get takes the memory for its value. Asking for all of it first avoids fetching values that would be dropped.
	claim := budget.Of(ctx)
	if err := claim.Take(omitted); err != nil {
		return err
	}
	claim.Reuse(claim.Bytes() - omitted)
	return page.getAgain(ctx, maxValueReads, func(it *Item) bool { return it.Omitted > 0 }, func(ctx context.Context, it *Item) (Item, error) {
		now, err := r.store.GetFrom(ctx, it.Partition, l.keyOf(it), false)
		if err != nil {
			return Item{}, err
		}
		return l.replacement(it, now)
	})
}

// getAgain replaces the items that are outdated by what get finds now, with so many calls at a time. It removes those that are absent.
func (p *Page) getAgain(ctx context.Context, calls int, outdated func(*Item) bool, get func(context.Context, *Item) (Item, error)) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(calls)
	for i := range p.Items {
		if it := &p.Items[i]; outdated(it) {
			g.Go(func() (err error) {
				if *it, err = get(ctx, it); errors.Is(err, engine.ErrNotFound) {
					*it, err = Item{}, nil
				}
				return err
			})
		}
	}
	err := g.Wait()
	p.Items = slices.DeleteFunc(p.Items, func(it Item) bool { return it.Key == nil })
	return err
}

// cut ends the page where it reaches the limits of l.
func (p *Page) cut(l *List) {
	size := 0
	for i := range p.Items {
		it := &p.Items[i]
		size += sizeOf(it)
		if (i+1 >= l.Limit || size >= l.MaxBytes) && i+1 < len(p.Items) {
			if p.Next = slices.Clone(it.Key); !l.Reverse {
				p.Next = append(p.Next, 0)
			}
			clear(p.Items[i+1:])
			p.Items = p.Items[:i+1]
			return
		}
	}
}
