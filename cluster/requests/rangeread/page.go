package rangeread

import (
	"bytes"
	"context"
	"slices"
)

// Query asks for the first items of a range.
type Query struct {
	Range
	Limit    int  // items, at least 1
	MaxBytes int  // reached by the last item at most
	Reverse  bool // in descending order, from End on
}

// Page has items in the order of its query. Next is the Start of the next page, or its End with Reverse; nil after the last page.
type Page[T any] struct {
	Items []T
	Next  []byte
}

// Items reads items of type T at the nodes.
type Items[T any] interface {
	// Read has a node call Open, and read a page of its partitions in that view. The page may end early, but not at its start.
	Read(ctx context.Context, s Share, q Query) (Page[T], []Mark, error)
	// Complete reads the values that Read has left out, as they are now or later. It may return ErrChanged.
	Complete(ctx context.Context, items []T) ([]T, error)
	// Describe returns the key of an item, and the length of its key and its complete value.
	Describe(item *T) (key []byte, size int)
}

// ReadPage returns a page as of one moment during the call. It has a Next only if it has reached a limit of q. Errors: ErrBusy,
// ErrNoMoment, and those of the interfaces.
func ReadPage[T any](ctx context.Context, r Reader, items Items[T], q Query) (page Page[T], err error) {
	err = r.repeat(ctx, func(shares []Share) (err error) {
		a := attempt[T]{Reader: r, items: items, shares: shares, marks: make([][]Mark, len(shares))}
		if page, err = a.read(ctx, q); err != nil {
			return err
		}
		return r.verify(ctx, shares, a.marks, q.covered(page.Next))
	})
	return page, err
}

// covered returns the keys about which a page says something: its items exist, and the other keys do not.
func (q Query) covered(next []byte) Range {
	switch {
	case next == nil:
		return q.Range
	case q.Reverse:
		return Range{next, q.End}
	}
	return Range{q.Start, next}
}

// attempt is one S1 of a page.
type attempt[T any] struct {
	Reader
	items  Items[T]
	shares []Share
	marks  [][]Mark // of each share: the lowest of all its views
}

// read asks the nodes until the page is full or the range has ended, and completes the items.
func (a *attempt[T]) read(ctx context.Context, q Query) (page Page[T], err error) {
	for {
		parts := make([]Page[T], len(a.shares))
		err := a.each(ctx, a.shares, func(ctx context.Context, i int) error {
			part, marks, err := a.items.Read(ctx, a.shares[i], q)
			parts[i], a.marks[i] = part, lowest(a.marks[i], marks)
			return err
		})
		if err != nil {
			return Page[T]{}, err
		}
		more := a.merge(parts, &q)
		page.Items, page.Next = append(page.Items, more.Items...), more.Next
		if page.Next == nil || q.Limit <= 0 || q.MaxBytes <= 0 {
			break
		}
		if q.Reverse {
			q.End = page.Next
		} else {
			q.Start = page.Next
		}
	}
	page.Items, err = a.items.Complete(ctx, page.Items)
	return page, err
}

// lowest returns the lower mark of each partition. Either list may be empty.
func lowest(earlier, later []Mark) []Mark {
	if len(earlier) != len(later) {
		return append(earlier, later...)
	}
	for i := range earlier {
		earlier[i].Index = min(earlier[i].Index, later[i].Index)
	}
	return earlier
}

// merge joins the pages of the nodes, up to the first Next and the limits of q. It lowers these limits by what it returns.
func (a *attempt[T]) merge(parts []Page[T], q *Query) (page Page[T]) {
	order := bytes.Compare
	if q.Reverse {
		order = func(a, b []byte) int { return bytes.Compare(b, a) }
	}
	for _, p := range parts {
		page.Items = append(page.Items, p.Items...)
		if p.Next != nil && (page.Next == nil || order(p.Next, page.Next) < 0) {
			page.Next = p.Next
		}
	}
	key := func(item *T) []byte {
		key, _ := a.items.Describe(item)
		return key
	}
	sorted := make([]*T, len(page.Items))
	for i := range sorted {
		sorted[i] = &page.Items[i]
	}
	slices.SortFunc(sorted, func(a, b *T) int { return order(key(a), key(b)) })
	known := q.covered(page.Next)
	page.Items = make([]T, 0, min(len(sorted), q.Limit))
	for i, item := range sorted {
		k, size := a.items.Describe(item)
		if !known.Contains(k) {
			break
		}
		page.Items, q.Limit, q.MaxBytes = append(page.Items, *item), q.Limit-1, q.MaxBytes-size
		if (q.Limit <= 0 || q.MaxBytes <= 0) && i+1 < len(sorted) {
			if page.Next = slices.Clone(k); !q.Reverse {
				page.Next = append(page.Next, 0)
			}
			break
		}
	}
	return page
}
