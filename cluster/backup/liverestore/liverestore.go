// Package liverestore writes the keys of a backup into a cluster that is in use. It owns the rules for journals, which DESIGN.md
// explains: a restore never lowers a counter, reports each journal that has two histories, leaves equal entries as they are, and writes
// the journals after all other keys. Check refuses a restore that would make a consumer group repeat effects.
//
// A node and the command line both use it, each with a Cluster of its own. It reads no backup and verifies none. Its memory does not
// grow with the number of keys.
package liverestore

import (
	"context"
	"iter"
	"sync"
	"time"
)

// Item is a key of the source or of the cluster.
type Item struct {
	Key         string
	Value       []byte
	ContentType string
	TTL         time.Duration // left; 0 means no expiry
	Version     uint64        // 0 if the key is absent in the cluster; only Check uses that of the source
}

func (it *Item) size() uint64 { return uint64(len(it.Key) + len(it.Value)) }

// Counts says what was written.
type Counts struct {
	Keys    uint64
	Bytes   uint64 // of keys and values; complete only if Cluster.Create counts them
	Skipped uint64 // keys that existed, and were left as they are
}

// Cluster is the cluster that receives the keys. Its methods are called concurrently, and retry temporary errors.
type Cluster interface {
	// Get reads a key. An absent key is no error.
	Get(ctx context.Context, key string) (Item, error)
	// List returns the first keys in [start, end) with their values, and the start of the next page, "" after the last one. All keys of
	// the range begin with prefix, which has a tag.
	List(ctx context.Context, prefix, start, end string) (page []Item, next string, err error)
	// Names returns the first keys and folders directly below a folder, up to limit. The folder may be "". If the caller may not list it,
	// it has none.
	Names(ctx context.Context, folder string, limit int) ([]string, error)
	// Create writes the items whose keys are absent. It may delay any write until the items end, and succeeds only when the cluster has
	// acknowledged all. It returns its counts even after an error.
	Create(ctx context.Context, items iter.Seq2[Item, error]) (Counts, error)
	// Swap writes an item if its key has this version, or for 0 is absent. The same transaction creates the entries, which have the item's
	// tag. It writes nothing if one of them exists. It may return false although it has written.
	Swap(ctx context.Context, it Item, version uint64, entries ...Item) (bool, error)
}

// Overwriter replaces keys of the Cluster.
type Overwriter interface {
	// Replace writes items. Those of one tag become visible in their order. It returns its counts even after an error.
	Replace(ctx context.Context, items iter.Seq2[Item, error]) (Counts, error)
	// Raise writes an item if its key is a number below limit.
	Raise(ctx context.Context, it Item, limit int64) (bool, error)
}

// Batcher writes several keys with one request, if they are no journals. It saves the reads of each key.
type Batcher interface {
	// Partition returns the partition of a key.
	Partition(key string) int
	// WriteBatch writes up to batchKeys items of one partition, each on the condition that no key has the form of its entries. It replaces
	// a key only with overwrite. It returns the items that it has neither written nor skipped, for whatever reason.
	WriteBatch(ctx context.Context, items []Item, overwrite bool) (done Counts, rest []Item)
}

// Config describes one restore.
type Config struct {
	Cluster   Cluster
	Overwrite Overwriter // nil: keys that exist stay, except counters that are too low
	Batcher   Batcher    // may be nil

	// Prefix selected the keys of the source, and Into has taken its place. BackupPrefix is the prefix of the backup itself.
	Prefix, Into, BackupPrefix string
	// Restarted is called once for each journal that has started again, by one goroutine at a time.
	Restarted func(key string)
	// Unreadable, if set, reports the keys that may be written but not read. Unless KeyToRead names one, it counts as no journal.
	Unreadable func(key string) bool
	// AllowRepeats makes Check refuse nothing.
	AllowRepeats bool

	Workers    int          // journals that are restored at the same time, at least 1
	TempDir    string       // for the sorted entries; default: that of the system
	CheckSpace func() error // if set, its error ends a write to TempDir
}

// Result says what a restore has done.
type Result struct {
	Counts
	Entries        uint64 // how many of the written keys are entries of journals
	Restarted      uint64 // journals that have started again
	CounterOmitted bool   // a prefix has selected entries without their counter
}

// restore is one call of Run.
type restore struct {
	Config
	// postponed collects the journals until all other keys are restored. From then on it is nil. It changes only between rounds.
	postponed *sorter
	// folderKeys collects the key group/journals of each consumer group during the first round.
	folderKeys *sorter

	mu     sync.Mutex // guards result
	result Result
}

// Run restores the source, whose items have their new keys and may come in any order. It keeps their values. The Result is valid after an
// error too, and the same restore may then run again.
func Run(ctx context.Context, cfg Config, source iter.Seq2[Item, error]) (Result, error) {
	r := &restore{Config: cfg}
	journals, err := r.restoreOthers(ctx, source)
	if err == nil {
		err = r.restoreSorted(ctx, journals)
	}
	return r.result, err
}

// restoreOthers restores all keys that belong to no journal. It returns the sorted records of the journals, nil if there are none.
func (r *restore) restoreOthers(ctx context.Context, source iter.Seq2[Item, error]) (*spill, error) {
	r.postponed, r.folderKeys = newSorter(&r.Config), newSorter(&r.Config)
	defer r.folderKeys.close()
	defer func() {
		r.postponed.close()
		r.postponed = nil
	}()
	sorted, err := r.runRound(ctx, func(ctx context.Context, rd *round) error { return rd.readSource(ctx, source) })
	if err != nil {
		return nil, err
	}
	if err := r.restoreSorted(ctx, sorted); err != nil {
		return nil, err
	}
	// Workers handle no journal without a position while this key is gone. So it follows all positions and effects.
	if sorted, err = r.folderKeys.finish(ctx); err != nil {
		return nil, err
	}
	if err := r.restoreSorted(ctx, sorted); err != nil {
		return nil, err
	}
	return r.postponed.finish(ctx)
}

func (r *restore) count(done Counts) {
	r.update(func(res *Result) {
		res.Keys += done.Keys
		res.Bytes += done.Bytes
		res.Skipped += done.Skipped
	})
}

func (r *restore) update(change func(*Result)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.result)
}
