package listing

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// The limits of one page of definitions.
const (
	definitionsPerPage   = 1000
	definitionsPageBytes = 1 << 20
)

// Groups returns all consumer groups, ordered by their positions. It includes each group that exists throughout the call, with a
// definition that it had during the call. It works at every feature level.
//
// read is Lister.List, with a time limit for that one page. The whole list must have none: without the index it takes a page for every few
// thousand keys.
//
// Errors: those of read; *keyformat.DefinitionError, beside the complete list.
func Groups(ctx context.Context, read func(context.Context, List) (Page, error)) (groups []keyformat.Group, unparsed error) {
	l := List{Limit: definitionsPerPage, MaxBytes: definitionsPageBytes, Short: true, Definitions: true}
	for more := true; more; more = l.Start != nil {
		page, err := read(ctx, l)
		if err != nil {
			return nil, err
		}
		for i := range page.Items {
			it := &page.Items[i]
			if g, ok, err := keyformat.GroupAt(string(it.Key), it.ContentType, it.Value); ok {
				g.Version = uint64(it.Version)
				groups = append(groups, g)
				unparsed = cmp.Or(unparsed, err)
			}
		}
		l.Start = page.Next
	}
	slices.SortFunc(groups, func(a, b keyformat.Group) int { return strings.Compare(a.Positions, b.Positions) }) // "a/" before "a/b/"
	return groups, unparsed
}

// filterDefinitions reads a page with List.Definitions while nodes of an older build may run. They can only send all their keys.
func (r *Lister) filterDefinitions(ctx context.Context, l List) (Page, error) {
	l.Definitions, l.KeysOnly = false, true
	page, err := r.ListIn(ctx, nil, l)
	if err != nil {
		return Page{}, err
	}
	page.Items = slices.DeleteFunc(page.Items, func(it Item) bool { return !keyformat.IsDefinitionKey(it.Key) })
	err = page.getAgain(ctx, maxValueReads, func(*Item) bool { return true }, func(ctx context.Context, it *Item) (Item, error) {
		now, err := r.store.GetFrom(ctx, it.Partition, it.Key, false)
		now.Key = it.Key
		return now, err
	})
	return page, router.ReadError(err)
}

// lockedDefinitions drops the locked keys that a scan with List.Definitions must neither wait for nor return.
func lockedDefinitions(locked []executor.LockedPartition) []executor.LockedPartition {
	for i := range locked {
		locked[i].Keys = slices.DeleteFunc(locked[i].Keys, func(key []byte) bool { return !keyformat.IsDefinitionKey(key) })
	}
	return locked
}
