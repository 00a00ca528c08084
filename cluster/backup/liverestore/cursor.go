package liverestore

import (
	"bytes"
	"context"
	"fmt"
)

// entryState is what the cluster has in the place of an entry of the source.
type entryState uint8

const (
	absent entryState = iota
	equal
	unequal
)

// cursor reads the entries of a journal in the cluster. It moves only forwards, and holds one page.
type cursor struct {
	cluster Cluster
	journal string
	page    []Item
	next    string // the start of the next page, "" at the end
}

func (j *journal) liveEntries() *cursor {
	return &cursor{cluster: j.cfg.Cluster, journal: j.key, next: entryKey(j.key, 1)}
}

// from returns the first entry with at least this number. Its number is 0 if there is none.
func (c *cursor) from(ctx context.Context, number int64) (_ record, err error) {
	for {
		for ; len(c.page) > 0; c.page = c.page[1:] {
			if key, n := splitEntry(c.page[0].Key); key == c.journal && n >= number {
				return record{Item: c.page[0], number: n}, nil
			}
		}
		prefix, start := c.journal+"/0", max(c.next, entryKey(c.journal, number))
		if c.next == "" || start >= c.journal+"/1" {
			return record{}, nil
		}
		if c.page, c.next, err = c.cluster.List(ctx, prefix, start); err != nil {
			return record{}, fmt.Errorf("list the entries of %q: %w", c.journal, err)
		}
	}
}

// stateOf compares the values only: a consumer sees nothing else, and the TTLs of equal entries differ. The counter counts as equal.
func (c *cursor) stateOf(ctx context.Context, rec *record) (entryState, error) {
	if rec.number == 0 {
		return equal, nil
	}
	live, err := c.from(ctx, rec.number)
	switch {
	case live.number != rec.number:
		return absent, err
	case bytes.Equal(live.Value, rec.Value):
		return equal, nil
	}
	return unequal, nil
}
