package liverestore

import (
	"context"
	"strconv"

	"github.com/ringkv/ringkv/internal/keyformat"
)

// chunkKeys and chunkBytes limit the entries of one transaction. A larger entry forms a chunk of its own. Larger chunks would delay the
// other requests of their partition.
const (
	chunkKeys  = 128
	chunkBytes = 128 << 10
)

// journal restores a family that is a journal in the source or in the cluster.
type journal struct {
	*Restore
	*family
	// top is the source's counter. An export reads the counter before the entries, so that may be behind the last entry.
	top int64

	keys    uint64 // that the source has, without expired entries; set by compare
	absent  uint64 // how many of its entries the cluster lacks; set by compare
	written uint64 // by all attempts
}

// restoreJournal begins again whenever a condition fails, because an append may have begun another history.
func (r *Restore) restoreJournal(ctx context.Context, f *family) error {
	number, _ := f.own.Number()
	j := &journal{Restore: r, family: f, top: max(number, f.last)}
	for {
		if done, err := j.try(ctx); done || err != nil {
			return err
		}
	}
}

func (j *journal) try(ctx context.Context) (done bool, _ error) {
	live, err := j.get(ctx, j.key)
	if err != nil {
		return false, err
	}
	fits, err := j.compare(ctx, &live)
	if err != nil {
		return false, err
	}
	if group := j.groupOf(j.key); group != "" && live.Version == 0 {
		j.leaveOut(group, j.keys)
		return true, nil
	}
	if !fits {
		j.nameJournal(j.key)
		return true, nil
	}
	counter := Item{Key: j.key, Value: strconv.AppendInt(nil, j.top, 10), ContentType: live.ContentType, Version: live.Version}
	if live.Version == 0 {
		id, _ := keyformat.JournalOf(j.own.ContentType)
		counter.ContentType = id.CounterType()
	}
	if done, err = j.create(ctx, counter); done {
		j.count(Counts{Skipped: j.keys - min(j.written, j.keys)})
	}
	return done, err
}

// compare reports whether the source's entries fit into the cluster's journal, whose counter is live.
func (j *journal) compare(ctx context.Context, live *Item) (fits bool, _ error) {
	j.keys, j.absent, fits = 0, 0, true
	entries := j.liveEntries()
	for rec, err := range eachRecord(j.records) {
		state := equal
		if err == nil {
			state, err = entries.stateOf(ctx, &rec)
		}
		if err != nil {
			return false, err
		}
		fits = fits && state != unequal
		if isExpiredEntry(&rec.Item) {
			continue
		}
		j.keys++
		if state == absent {
			j.absent++
		}
	}
	if j.own.Key == "" { // without its counter, nothing says which journal the source has
		return fits && j.absent == 0, nil
	}
	_, isCounter := j.own.Number()
	if live.Version == 0 { // appends would fail at an entry above the new counter
		later, err := entries.from(ctx, j.top+1)
		return fits && isCounter && later.number == 0, err
	}
	id, _ := keyformat.JournalOf(j.own.ContentType)
	liveID, _ := keyformat.JournalOf(live.ContentType)
	number, isNumber := live.Number()
	return fits && isCounter && isNumber && liveID == id && number >= j.top, nil
}

// create writes the absent entries in chunks. An absent counter commits with the first chunk: a reader that found it without entries would
// take them for trimmed. create returns false if a condition has failed.
func (j *journal) create(ctx context.Context, counter Item) (bool, error) {
	if j.absent == 0 {
		return j.extend(ctx, &counter, nil)
	}
	entries := j.liveEntries()
	if j.absent+1 == j.keys && counter.Version == 0 {
		entries.next = "" // another listing would find none of them
	}
	var chunk []Item
	var size uint64
	for rec, err := range eachRecord(j.records) {
		state := equal
		if err == nil {
			state, err = entries.stateOf(ctx, &rec)
		}
		if err != nil || state == unequal {
			return false, err
		}
		if state == equal || isExpiredEntry(&rec.Item) {
			continue
		}
		if len(chunk) == chunkKeys || len(chunk) > 0 && size+rec.size() > chunkBytes {
			if ok, err := j.extend(ctx, &counter, chunk); !ok {
				return false, err
			}
			chunk, size = nil, 0
		}
		chunk, size = append(chunk, rec.Item), size+rec.size()
	}
	return j.extend(ctx, &counter, chunk)
}

// extend writes one chunk, and counts it. Afterwards counter counts as present.
func (j *journal) extend(ctx context.Context, counter *Item, chunk []Item) (bool, error) {
	if counter.Version != 0 && len(chunk) == 0 {
		return true, nil
	}
	if ok, err := j.cfg.Cluster.Extend(ctx, *counter, chunk); !ok {
		return false, err
	}
	j.update(func(res *Result) { res.Entries += uint64(len(chunk)) })
	if counter.Version == 0 {
		chunk, counter.Version = append(chunk, *counter), 1
	}
	for i := range chunk {
		j.count(Counts{Keys: 1, Bytes: chunk[i].size()})
	}
	j.written += uint64(len(chunk))
	return true, nil
}
