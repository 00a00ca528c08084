package liverestore

import (
	"context"
	"iter"
	"strconv"
)

// maxSwaps is how often a restore tries to replace a number without entries on a condition. A key that changes so often without getting
// an entry is no journal.
const maxSwaps = 3

// chunkKeys and chunkBytes limit the entries of one transaction. A larger entry forms a chunk of its own. Larger chunks would delay the
// other requests of their partition.
const (
	chunkKeys  = 128
	chunkBytes = 128 << 10
)

// journal restores one group, which may turn out to be ordinary keys.
type journal struct {
	*round
	*group
	named bool // it was reported as restarted

	created     uint64 // how many absent entries it has written
	lastCreated string // the key of the last entry that it has written in a chunk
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
//
// The first absent entries commit together with the counter. A worker that found a counter without entries would take them for trimmed,
// and might begin behind them.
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
	first, err := j.firstChunk(ctx, c)
	if err != nil {
		return false, err
	}
	written, err := j.Cluster.Swap(ctx, it, c.live.Version, first...)
	if written {
		j.countCreated(first)
	}
	if err == nil && !written && j.named && c.isNumber {
		// The source wins in any case, and a busy counter would fail every condition on its version.
		written, err = j.Overwrite.Raise(ctx, it, c.target)
	}
	if written {
		j.countWritten(&it)
	}
	return written, err
}

// firstChunk returns the entries that commit with the counter. There are none if entries must be replaced first.
func (j *journal) firstChunk(ctx context.Context, c *comparison) ([]Item, error) {
	if c.absent == 0 || c.unequal > 0 {
		return nil, nil
	}
	for chunk, err := range j.absentChunks(ctx, c) {
		return chunk, err
	}
	return nil, nil
}

func (j *journal) countWritten(it *Item) {
	j.count(Counts{Keys: 1, Bytes: it.size()})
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
	if j.created == c.absent { // none is absent, or all have committed with the counter
		return nil
	}
	for chunk, err := range j.absentChunks(ctx, c) {
		if err == nil {
			err = j.create(ctx, chunk)
		}
		if err != nil {
			return err
		}
	}
	return j.checkUndisturbed(ctx, c, j.created == c.absent)
}

// create writes the entries of a chunk that are still absent.
func (j *journal) create(ctx context.Context, chunk []Item) error {
	written, err := j.Cluster.Swap(ctx, chunk[0], 0, chunk[1:]...)
	if written {
		j.countCreated(chunk)
	}
	if written || err != nil {
		return err
	}
	done, err := j.Cluster.Create(ctx, withoutErrors(chunk))
	j.countEntries(done)
	j.created += done.Keys
	return err
}

func withoutErrors(items []Item) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		for _, it := range items {
			if !yield(it, nil) {
				return
			}
		}
	}
}

func (j *journal) countCreated(chunk []Item) {
	done := Counts{Keys: uint64(len(chunk))}
	for i := range chunk {
		done.Bytes += chunk[i].size()
		j.lastCreated = chunk[i].Key
	}
	j.countEntries(done)
	j.created += done.Keys
}

func (j *journal) countEntries(done Counts) {
	j.count(done)
	j.update(func(res *Result) { res.Entries += done.Keys })
}

// absentChunks yields the entries that remain to be created, in ascending order, and as many at a time as one transaction takes.
func (j *journal) absentChunks(ctx context.Context, c *comparison) iter.Seq2[[]Item, error] {
	return func(yield func([]Item, error) bool) {
		var chunk []Item
		var bytes uint64
		for it, err := range j.entriesIn(ctx, absent, c) {
			if err != nil {
				yield(nil, err)
				return
			}
			if it.Key <= j.lastCreated {
				continue
			}
			if len(chunk) == chunkKeys || len(chunk) > 0 && bytes+it.size() > chunkBytes {
				if !yield(chunk, nil) {
					return
				}
				chunk, bytes = nil, 0
			}
			chunk = append(chunk, it)
			bytes += it.size()
		}
		if len(chunk) > 0 {
			yield(chunk, nil)
		}
	}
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
