package liverestore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"strings"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
)

const (
	// workBytes is shared by the groups in progress, in proportion to their sizes. At least minWorkers fit.
	workBytes  = 8 << 20
	minWorkers = 8
)

// group is what the source has of a key that may be a journal.
type group struct {
	key     string
	counter *Item             // the key itself, nil if the source lacks it
	entries *io.SectionReader // the records of the keys that have the form of its entries, nil if there are none
	last    int64             // the highest number of those keys
}

// eachEntry yields the entries in ascending order.
func (g *group) eachEntry() iter.Seq2[record, error] {
	return func(yield func(record, error) bool) {
		if g.entries == nil {
			return
		}
		for in := newRecordReader(g.entries); !in.done(); {
			rec, err := in.next()
			if !yield(rec, err) || err != nil {
				return
			}
		}
	}
}

func (g *group) size() (bytes int64) {
	if g.counter != nil {
		bytes = int64(len(g.counter.Value))
	}
	if g.entries != nil {
		bytes += g.entries.Size()
	}
	return bytes
}

// isWholeJournal reports whether the source alone shows that all keys of the group belong to a journal.
func (g *group) isWholeJournal() bool {
	if g.counter == nil || g.entries == nil {
		return false
	}
	counter, _ := parseNumber(g.counter.Value)
	return g.last <= counter
}

// round restores groups concurrently, and collects the records that must wait for the next round.
type round struct {
	*restore
	workers  *errgroup.Group
	room     *semaphore.Weighted
	ordinary chan Item // to the goroutine that writes ordinary keys
	later    *sorter
	batches  map[int]batch // by partition; only the goroutine that reads the round's input uses it
}

// restoreSorted runs a round for each depth of journals, and closes sorted, which may be nil. A key with the form of an entry can be a
// counter only if it is no entry, which the round of its parent decides.
func (r *restore) restoreSorted(ctx context.Context, sorted *spill) (err error) {
	for d := 0; err == nil && sorted != nil; d++ {
		input := sorted
		sorted, err = r.runRound(ctx, func(ctx context.Context, rd *round) error { return rd.readSorted(ctx, input, d, rd.start) })
		input.close()
	}
	return err
}

// runRound returns the sorted records for the next round, nil if there are none. The cluster has acknowledged all its writes by then.
func (r *restore) runRound(ctx context.Context, read func(context.Context, *round) error) (*spill, error) {
	all, writing := errgroup.WithContext(ctx)
	workers, working := errgroup.WithContext(writing)
	rd := &round{
		restore: r, workers: workers, room: semaphore.NewWeighted(workBytes), ordinary: make(chan Item), later: newSorter(&r.Config),
		batches: map[int]batch{},
	}
	defer rd.later.close()
	workers.Go(func() error {
		if err := read(working, rd); err != nil {
			return err
		}
		return rd.startBatches(working)
	})
	all.Go(func() error { return rd.writeOrdinary(writing) })
	all.Go(func() error {
		defer close(rd.ordinary)
		return workers.Wait()
	})
	if err := all.Wait(); err != nil {
		return nil, err
	}
	return rd.later.finish(ctx)
}

func (r *round) writeOrdinary(ctx context.Context) error {
	write := r.Cluster.Create
	if r.Overwrite != nil {
		write = r.Overwrite.Replace
	}
	done, err := write(ctx, func(yield func(Item, error) bool) {
		for it := range r.ordinary {
			if !yield(it, nil) {
				return
			}
		}
	})
	r.count(done)
	return err
}

func (r *round) sendOrdinary(ctx context.Context, it Item) error {
	select {
	case r.ordinary <- it:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// start restores a group in the background, or postpones it.
func (r *round) start(ctx context.Context, g *group) error {
	if g.entries == nil && consumerOf(g.counter) != nil {
		return r.sendOrdinary(ctx, *g.counter)
	}
	if r.postponed != nil && g.isWholeJournal() {
		return r.postpone(g, g.last) // saves the requests of a comparison
	}
	if g.entries == nil && r.Batcher != nil {
		return r.addToBatch(ctx, *g.counter)
	}
	return r.startWorker(ctx, g.size(), func() error { return (&journal{round: r, group: g}).run(ctx) })
}

// postpone keeps a journal until all other keys are restored. Keys with numbers above limit are not its entries.
func (r *round) postpone(g *group, limit int64) error {
	for e, err := range g.eachEntry() {
		if err == nil && e.number <= limit {
			err = r.postponed.add(e)
		}
		if err != nil {
			return err
		}
	}
	if g.counter == nil {
		return nil
	}
	return r.postponed.add(record{Item: *g.counter})
}

// startWorker calls work on a goroutine of its own, as soon as there is room for so many bytes.
func (r *round) startWorker(ctx context.Context, bytes int64, work func() error) error {
	weight := min(max(bytes, workBytes/int64(r.Workers)), workBytes/minWorkers)
	if err := r.room.Acquire(ctx, weight); err != nil {
		return err
	}
	r.workers.Go(func() error {
		defer r.room.Release(weight)
		return work()
	})
	return nil
}

func (r *round) readSource(ctx context.Context, source iter.Seq2[Item, error]) error {
	for it, err := range source {
		if err := cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		if err := r.route(ctx, it); err != nil {
			return err
		}
	}
	return nil
}

// route keeps the keys that may belong to journals for the next round, and restores the others.
func (r *round) route(ctx context.Context, it Item) error {
	if consumerOf(&it) != nil {
		return r.folderKeys.add(record{Item: it})
	}
	key, number := splitEntry(it.Key)
	if number > 0 && number <= maxAppended && len(key) < r.sharedBytes() {
		r.update(func(res *Result) { res.CounterOmitted = true })
	}
	if number > 0 && len(key) >= len(r.Into) && (number <= maxAppended || r.mayRead(key)) {
		return r.later.add(record{Item: it, number: number})
	}
	if _, isNumber := parseNumber(it.Value); !isNumber && r.needsGroup(it) && !isExpiredEntry(&it) {
		return r.start(ctx, &group{key: it.Key, counter: &it}) // documents would fill the temporary file
	}
	return r.routeOther(ctx, it)
}

// routeOther routes a key that is no entry.
func (r *round) routeOther(ctx context.Context, it Item) error {
	if isExpiredEntry(&it) {
		return nil
	}
	if r.needsGroup(it) {
		return r.later.add(record{Item: it})
	}
	return r.sendOrdinary(ctx, it)
}

// needsGroup reports whether an item may be a counter, or may replace one.
func (r *restore) needsGroup(it Item) bool {
	_, isNumber := parseNumber(it.Value)
	return mayBeCounter(it.Key) && (isNumber || r.Overwrite != nil && r.mayRead(it.Key))
}

func (r *restore) mayRead(key string) bool { return r.Unreadable == nil || !r.Unreadable(key) }

// sharedBytes returns the length of the beginning that the prefixes give to all restored keys.
func (r *restore) sharedBytes() int {
	if rest, narrower := strings.CutPrefix(r.BackupPrefix, r.Prefix); narrower {
		return len(r.Into) + len(rest)
	}
	return len(r.Into)
}

// readSorted calls start for the groups up to a depth, and keeps the deeper ones.
func (r *round) readSorted(ctx context.Context, sorted *spill, maxDepth int, start func(context.Context, *group) error) error {
	var g *group
	var begin int64 // of the entries of g
	var previous record
	for in := newRecordReader(sorted.section(0)); !in.done(); {
		offset := in.offset
		rec, err := in.next()
		if err := cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		// The sorter has ordered the records, and equal ones are allowed. Any other order could split a journal into two groups, each of
		// which would be compared without the other.
		if compareRecords(&previous, &rec) > 0 {
			return fmt.Errorf("%w: %q is out of order after %q", errInvariant, rec.Key, previous.Key)
		}
		previous = rec
		if depth(rec.journal()) > maxDepth {
			if err := r.later.add(rec); err != nil {
				return err
			}
			continue
		}
		if g != nil && g.key != rec.journal() {
			if err := start(ctx, g); err != nil {
				return err
			}
			g = nil
		}
		if g == nil {
			g, begin = &group{key: rec.journal()}, offset
		}
		if rec.number == 0 {
			g.counter, begin = &rec.Item, in.offset
		} else {
			g.entries = io.NewSectionReader(sorted, begin, in.offset-begin)
			g.last = rec.number
		}
	}
	if g == nil {
		return nil
	}
	return start(ctx, g)
}
