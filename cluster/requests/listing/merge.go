package listing

import (
	"bytes"
	"slices"
)

// merge joins parts: what nodes or partitions have found. A part has all its keys in the range that are before its Next, or with
// List.Reverse not before it; all if Next is nil. The page ends at the first Next in the order of the listing, since that part lacks
// the keys behind it. The parts must not be used afterwards.
func merge(parts []Page, l List) Page {
	var page Page
	for _, p := range parts {
		page.Misfits.Merge(p.Misfits)
		if p.Next != nil && (page.Next == nil || bytes.Compare(p.Next, page.Next) < 0 != l.Reverse) {
			page.Next = p.Next
		}
	}
	runs := make([][]Item, 0, len(parts))
	for _, p := range parts {
		if run := ascendingWithin(p.Items, page.Next, l.Reverse); len(run) > 0 {
			runs = append(runs, run)
		}
	}
	page.Items = mergeRuns(runs)
	if l.Reverse {
		slices.Reverse(page.Items)
	}
	page.Items = l.fold(page.Items)
	page.cut(&l)
	return page
}

// ascendingWithin sorts the items of a part, which usually ascend already. It returns those that belong to a page with this Next.
func ascendingWithin(items []Item, next []byte, reverse bool) []Item {
	for i := 1; i < len(items); i++ {
		if bytes.Compare(items[i-1].Key, items[i].Key) > 0 {
			slices.SortFunc(items, func(a, b Item) int { return bytes.Compare(a.Key, b.Key) })
			break
		}
	}
	if next == nil {
		return items
	}
	at, _ := search(items, next)
	if reverse {
		return items[at:]
	}
	return items[:at]
}

// mergeRuns returns the items of ascending runs in ascending order. No run is empty. It copies each item once, whereas a sort would take
// a sixth of the time of a long listing.
func mergeRuns(runs [][]Item) []Item {
	if len(runs) == 1 {
		return runs[0]
	}
	count := 0
	for _, run := range runs {
		count += len(run)
	}
	slices.SortFunc(runs, func(a, b []Item) int { return bytes.Compare(a[0].Key, b[0].Key) }) // a sorted slice is a heap
	items := slices.Grow([]Item(nil), count)
	for len(runs) > 0 {
		items = append(items, runs[0][0])
		runs[0] = runs[0][1:]
		if len(runs[0]) == 0 {
			runs[0], runs = runs[len(runs)-1], runs[:len(runs)-1]
		}
		siftDown(runs)
	}
	return items
}

// siftDown restores a heap of runs, by their first keys, after its top has changed.
func siftDown(runs [][]Item) {
	precedes := func(i, j int) bool { return bytes.Compare(runs[i][0].Key, runs[j][0].Key) < 0 }
	for at, child := 0, 1; child < len(runs); at, child = child, 2*child+1 {
		if child+1 < len(runs) && precedes(child+1, child) {
			child++
		}
		if !precedes(child, at) {
			return
		}
		runs[at], runs[child] = runs[child], runs[at]
	}
}
