package liverestore

import (
	"bytes"
	"context"
	"fmt"
	"math"
)

// comparison is what the source and the cluster have of a group.
type comparison struct {
	live     Item  // the key in the cluster, as it was before its entries were read
	counter  int64 // its number, 0 if it is absent or no number
	isNumber bool

	isJournal bool
	limit     int64 // keys with higher numbers are no entries
	target    int64 // the highest number of both sides: what the counter must reach

	absent, equal, unequal uint64 // entries of the source, by their state in the cluster
	counterFits            bool   // both sides have an equal entry with the number of the cluster's counter
}

// restarted reports whether the cluster's journal has another history than the source's. A counter of 0 has no history.
func (c *comparison) restarted() bool {
	return c.unequal > 0 || c.counter != 0 && c.counter < c.target && !c.counterFits
}

// compare reads the key and its entries from the cluster.
func (j *journal) compare(ctx context.Context) (c comparison, err error) {
	if c.live, err = j.readCounter(ctx); err != nil {
		return c, err
	}
	c.counter, c.isNumber = parseNumber(c.live.Value)
	if j.counter != nil {
		c.target, _ = parseNumber(j.counter.Value)
	}
	c.target = max(c.target, c.counter)
	c.limit = maxAppended
	if c.target > maxAppended {
		c.limit = math.MaxInt64
	}
	live := j.liveEntries(c.limit)
	if c.isJournal, err = j.hasEntryUpTo(ctx, live, c.target); err != nil || !c.isJournal {
		return c, err
	}
	if err := j.compareEntries(ctx, live, &c); err != nil {
		return c, err
	}
	return c, j.includeLaterEntries(ctx, live, &c)
}

func (j *journal) readCounter(ctx context.Context) (Item, error) {
	it, err := j.Cluster.Get(ctx, j.key)
	if err != nil {
		return it, fmt.Errorf("read %q, which may be the counter of a journal: %w", j.key, err)
	}
	return it, nil
}

// hasEntryUpTo reports whether either side has an entry with at most this number.
func (j *journal) hasEntryUpTo(ctx context.Context, live *cursor, number int64) (bool, error) {
	if number < 1 {
		return false, nil
	}
	for first, err := range j.eachEntry() {
		if err != nil || first.number <= number {
			return true, err
		}
		break
	}
	first, err := live.after(ctx, 0)
	return first.number > 0 && first.number <= number, err
}

func (j *journal) compareEntries(ctx context.Context, live *cursor, c *comparison) error {
	for e, err := range j.eachEntry() {
		if err != nil || e.number > c.limit {
			return err
		}
		state, err := live.stateOf(ctx, e)
		if err != nil {
			return err
		}
		c.target = max(c.target, e.number)
		switch state {
		case equal:
			c.equal++
			c.counterFits = c.counterFits || e.number == c.counter
		case unequal:
			c.unequal++
		case absent:
			c.absent++
		case expired:
		}
	}
	return nil
}

// includeLaterEntries raises the target to the cluster's highest entry, if the counter is behind that. Appends since the first read of
// the counter leave such entries too, so it reads the counter again.
func (j *journal) includeLaterEntries(ctx context.Context, live *cursor, c *comparison) error {
	highest := c.target
	for {
		e, err := live.after(ctx, highest)
		if err != nil {
			return err
		}
		if e.number == 0 {
			break
		}
		highest = e.number
	}
	if highest == c.target {
		return nil
	}
	again, err := j.readCounter(ctx)
	if counter, _ := parseNumber(again.Value); counter < highest {
		c.target = highest
	}
	return err
}

// entryState is what the cluster has in the place of an entry of the source.
type entryState uint8

const (
	absent  entryState = iota
	expired            // absent, and not to be created
	equal
	unequal
)

// cursor reads the entries of a journal in the cluster. It moves only forwards, and holds one page.
type cursor struct {
	cluster Cluster
	journal string
	page    []Item
	next    string // the start of the next page, "" at the end
	end     string
}

// liveEntries returns a cursor for the entries up to a limit, which is maxAppended or the highest integer.
func (j *journal) liveEntries(limit int64) *cursor {
	c := &cursor{cluster: j.Cluster, journal: j.key, next: entryKey(j.key, 1), end: j.key + "/1"}
	if limit > maxAppended {
		c.end = j.key + "/:" // the colon follows the digits
	}
	return c
}

// after returns the first entry with a higher number. Its number is 0 if there is none.
func (c *cursor) after(ctx context.Context, number int64) (record, error) {
	for number < math.MaxInt64 {
		for ; len(c.page) > 0; c.page = c.page[1:] {
			if key, n := splitEntry(c.page[0].Key); key == c.journal && n > number {
				return record{Item: c.page[0], number: n}, nil
			}
		}
		start := max(c.next, entryKey(c.journal, number+1))
		if c.next == "" || start >= c.end {
			break
		}
		var err error
		if c.page, c.next, err = c.cluster.List(ctx, c.journal+"/", start, c.end); err != nil {
			return record{}, fmt.Errorf("list the entries of %q: %w", c.journal, err)
		}
	}
	return record{}, nil
}

// stateOf compares the values only: a consumer sees nothing else, and the TTLs of equal entries differ.
func (c *cursor) stateOf(ctx context.Context, e record) (entryState, error) {
	live, err := c.after(ctx, e.number-1)
	switch {
	case err != nil:
		return absent, err
	case live.number != e.number && isExpiredEntry(&e.Item):
		return expired, nil
	case live.number != e.number:
		return absent, nil
	case bytes.Equal(live.Value, e.Value):
		return equal, nil
	}
	return unequal, nil
}
