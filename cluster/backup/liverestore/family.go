package liverestore

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/ringkv/ringkv/internal/keyformat"
)

const (
	// workBytes is shared by the families in progress, in proportion to their sizes. At least minWorkers fit.
	workBytes  = 8 << 20
	minWorkers = 8
)

// family is a key of the source together with the keys that have the form of its entries. It is a journal, or ordinary keys.
type family struct {
	key     string
	own     Item              // the key itself; the zero Item if the source lacks it
	records *io.SectionReader // own, and then the entries in ascending order
	last    int64             // the highest number of an entry, 0 if there is none
	// hasLast says that there is an entry with own's number. That tells a counter without a mark from a balance.
	hasLast bool
}

// restoreSorted restores the families of a sorter concurrently.
func (r *Restore) restoreSorted(ctx context.Context, s *sorter) error {
	sorted, err := s.finish(ctx)
	if err != nil {
		return err
	}
	workers, ctx := errgroup.WithContext(ctx)
	room := semaphore.NewWeighted(workBytes)
	workers.Go(func() error {
		return eachFamily(sorted, func(f *family) error {
			weight := min(max(f.records.Size(), workBytes/int64(r.cfg.Workers)), workBytes/minWorkers)
			if err := room.Acquire(ctx, weight); err != nil {
				return err
			}
			workers.Go(func() error {
				defer room.Release(weight)
				return r.restoreFamily(ctx, f)
			})
			return nil
		})
	})
	return workers.Wait()
}

func eachFamily(sorted *io.SectionReader, visit func(*family) error) error {
	var f *family
	var begin int64 // of the records of f
	for in := newRecordReader(sorted); !in.done(); {
		offset := in.offset
		rec, err := in.next()
		if err == nil && f != nil && f.key != rec.journal() {
			err, f = visit(f), nil
		}
		if err != nil {
			return err
		}
		if f == nil {
			f, begin = &family{key: rec.journal()}, offset
		}
		f.records, f.last = io.NewSectionReader(sorted, begin, in.offset-begin), rec.number
		if rec.number == 0 {
			f.own = rec.Item
		} else if number, _ := f.own.Number(); number == rec.number {
			f.hasLast = true
		}
	}
	if f == nil {
		return nil
	}
	return visit(f)
}

// restoreFamily restores a family as a journal if the source or the cluster has a counter there.
func (r *Restore) restoreFamily(ctx context.Context, f *family) (err error) {
	isJournal := keyformat.IsCounter(f.own.ContentType) || f.hasLast
	if !isJournal && (f.last > 0 || r.mayReplaceCounter(&f.own)) {
		isJournal, err = r.hasCounter(ctx, f.key)
	}
	if err != nil {
		return err
	}
	if isJournal {
		return r.restoreJournal(ctx, f)
	}
	for rec, err := range eachRecord(f.records) {
		if err == nil && !isExpiredEntry(&rec.Item) {
			err = r.restoreKey(ctx, &rec)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// hasCounter reports whether a key of the cluster is marked as a counter, or is a number with its last entry.
func (r *Restore) hasCounter(ctx context.Context, key string) (bool, error) {
	if !r.mayRead(key) {
		return false, nil
	}
	live, err := r.get(ctx, key)
	number, _ := live.Number()
	if marked := keyformat.IsCounter(live.ContentType); marked || number == 0 {
		return marked, err
	}
	last, err := r.get(ctx, entryKey(key, number))
	return last.Version != 0, err
}

func (r *Restore) get(ctx context.Context, key string) (Item, error) {
	it, err := r.cfg.Cluster.Get(ctx, key)
	if err != nil {
		return Item{}, fmt.Errorf("read %q, which may belong to a journal or a consumer group: %w", key, err)
	}
	return it, nil
}

// restoreKey leaves out a key of a group, and keeps any other one for the last write.
func (r *Restore) restoreKey(ctx context.Context, rec *record) (err error) {
	if _, transient := r.ownKeyOf(rec.Key); transient {
		return nil
	}
	group := cmp.Or(r.groupOf(rec.Key), r.groupOf(rec.journal()))
	if group == "" && keyformat.IsProtected(rec.ContentType) { // the source has this key of a group, but not its definition
		group = cmp.Or(folderOf(rec.Key), rec.Key)
	}
	if group == "" {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.ordinary.append(rec)
	}
	var live Item
	if r.mayRead(rec.Key) {
		live, err = r.get(ctx, rec.Key)
	}
	if live.Version != 0 && bytes.Equal(live.Value, rec.Value) {
		r.count(Counts{Skipped: 1})
	} else {
		r.leaveOut(group, 1)
	}
	return err
}
