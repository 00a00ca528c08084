package liverestore

import (
	"context"
	"iter"
	"strconv"
)

// maxSwaps is how often a restore tries to replace a number without entries on a condition. A key that changes so often without getting
// an entry is no journal.
const maxSwaps = 3

// journal restores one group, which may turn out to be ordinary keys.
type journal struct {
	*round
	*group
	named bool // it was reported as restarted
}

// run compares both sides, and writes the counter on the condition that it has not changed since. If it has, an append may have begun
// another history, so run compares again.
func (j *journal) run(ctx context.Context) error {
	for attempt := 1; ; attempt++ {
		c, err := j.compare(ctx)
		if err != nil {
			return err
		}
		var done bool
		switch {
		case !c.isJournal:
			done, err = j.restoreOrdinary(ctx, &c, attempt)
		case j.postponed != nil:
			return j.restoreAllButJournal(ctx, &c)
		default:
			done, err = j.restoreJournal(ctx, &c)
		}
		if done || err != nil {
			return err
		}
	}
}

// restoreOrdinary restores a group that is no journal. It returns false if the key has changed since the comparison.
func (j *journal) restoreOrdinary(ctx context.Context, c *comparison, attempt int) (bool, error) {
	if j.counter == nil {
		return true, j.routeAbove(ctx, 0)
	}
	_, isNumber := parseNumber(j.counter.Value)
	switch {
	case c.live.Version != 0 && j.Overwrite == nil:
		j.count(Counts{Skipped: 1})
	case isNumber && attempt <= maxSwaps: // an append can make the key a journal at any time
		if written, err := j.Cluster.Swap(ctx, *j.counter, c.live.Version); !written || err != nil {
			return false, err
		}
		j.countWritten(j.counter)
	default:
		if err := j.sendOrdinary(ctx, *j.counter); err != nil {
			return false, err
		}
	}
	return true, j.routeAbove(ctx, 0)
}

// restoreAllButJournal postpones a journal, and passes on the other keys of its group.
func (j *journal) restoreAllButJournal(ctx context.Context, c *comparison) error {
	if err := j.postpone(j.group, c.limit); err != nil {
		return err
	}
	return j.routeAbove(ctx, c.limit)
}

// routeAbove passes on the keys with higher numbers, which are no entries.
func (j *journal) routeAbove(ctx context.Context, number int64) error {
	for e, err := range j.eachEntry() {
		if err == nil && e.number > number {
			err = j.routeOther(ctx, e.Item)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// restoreJournal restores a journal. It returns false if the counter has changed since the comparison.
func (j *journal) restoreJournal(ctx context.Context, c *comparison) (bool, error) {
	isTaken := c.live.Version != 0 && !c.isNumber // by a value that appends refuse
	if c.restarted() || isTaken && j.Overwrite == nil {
		j.name()
	}
	if !j.named || j.Overwrite != nil {
		if err := j.checkWrites(c); err != nil {
			return false, err
		}
		if reached, err := j.raiseCounter(ctx, c); !reached || err != nil {
			return false, err
		}
		if err := j.writeEntries(ctx, c); err != nil {
			return false, err
		}
	}
	return true, j.routeAbove(ctx, c.limit)
}

func (j *journal) name() {
	if j.named {
		return
	}
	j.named = true
	j.update(func(res *Result) {
		res.Restarted++
		j.Restarted(j.key)
	})
}

// raiseCounter reports whether the counter has reached the target. A counter that exists keeps its TTL: with that of the source it could
// expire, and the journal would start again.
func (j *journal) raiseCounter(ctx context.Context, c *comparison) (bool, error) {
	if c.counter >= c.target {
		if j.counter != nil {
			j.count(Counts{Skipped: 1})
		}
		return true, nil
	}
	it := c.live
	if !c.isNumber && j.counter != nil {
		it = *j.counter
	}
	it.Key, it.Value = j.key, strconv.AppendInt(nil, c.target, 10)
	written, err := j.Cluster.Swap(ctx, it, c.live.Version)
	if err == nil && !written && j.named && c.isNumber {
		// The source wins in any case, and a busy counter would fail every condition on its version.
		written, err = j.Overwrite.Raise(ctx, it, c.target)
	}
	if written {
		j.countWritten(&it)
	}
	return written, err
}

func (j *journal) countWritten(it *Item) {
	j.count(Counts{Keys: 1, Bytes: uint64(len(it.Key) + len(it.Value))})
}

// writeEntries replaces the unequal entries before it creates the absent ones. So a consumer finds its own entry changed before it can
// read on in the other history.
func (j *journal) writeEntries(ctx context.Context, c *comparison) error {
	j.count(Counts{Skipped: c.equal})
	if c.unequal > 0 {
		done, err := j.Overwrite.Replace(ctx, j.entriesIn(ctx, unequal, c))
		j.countEntries(done)
		if err != nil {
			return err
		}
	}
	if c.absent == 0 {
		return nil
	}
	done, err := j.Cluster.Create(ctx, j.entriesIn(ctx, absent, c))
	j.countEntries(done)
	if err != nil {
		return err
	}
	return j.checkUndisturbed(ctx, c, done.Keys == c.absent)
}

func (j *journal) countEntries(done Counts) {
	j.count(done)
	j.update(func(res *Result) { res.Entries += done.Keys })
}

// entriesIn yields the entries of the source that have this state in the cluster.
func (j *journal) entriesIn(ctx context.Context, want entryState, c *comparison) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		live := j.liveEntries(c.limit)
		if c.equal+c.unequal == 0 {
			live.next = "" // another listing would find none of them
		}
		for e, err := range j.eachEntry() {
			if err == nil && e.number > c.limit {
				return
			}
			var state entryState
			if err == nil {
				state, err = live.stateOf(ctx, e)
			}
			if err != nil {
				yield(Item{}, err)
				return
			}
			if state == want && !isExpiredEntry(&e.Item) && !yield(e.Item, nil) {
				return
			}
		}
	}
}

// checkUndisturbed reports the journal if it has started again while its entries were written. That takes a client that deletes or lowers
// the counter meanwhile. asPlanned says that exactly the entries that were absent have been created.
func (j *journal) checkUndisturbed(ctx context.Context, c *comparison, asPlanned bool) error {
	live, err := j.readCounter(ctx)
	if counter, _ := parseNumber(live.Value); err != nil || asPlanned && counter >= c.target {
		return err
	}
	again, err := j.compare(ctx)
	if err == nil && again.restarted() {
		j.name()
	}
	return err
}
