// Package liverestore writes the keys of a backup or an export into a cluster that is in use. It owns the rules for journals and consumer
// groups, which DESIGN.md explains: a restore creates and moves no group, changes no counter, and replaces no entry.
//
// A node and the command line both use it, each with a Cluster of its own. It reads no backup and verifies none. Its memory does not
// grow with the number of keys.
package liverestore

import (
	"cmp"
	"context"
	"iter"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/ring"
)

// Item is a key of the source or of the cluster.
type Item struct {
	Key         string
	Value       []byte
	ContentType string
	TTL         time.Duration // left; 0 means no expiry
	Version     uint64        // 0 if the key is absent in the cluster; that of the source is passed on to Cluster.Write
}

func (it *Item) size() uint64 { return uint64(len(it.Key) + len(it.Value)) }

// Cluster is the cluster that receives the keys. Its methods are called concurrently, and retry temporary errors.
type Cluster interface {
	// Get reads a key. An absent key is no error.
	Get(ctx context.Context, key string) (Item, error)
	// List returns the first keys with a prefix from start on, with their values, and the start of the next page, "" after the last one.
	List(ctx context.Context, prefix, start string) (page []Item, next string, err error)
	// Write writes ordinary keys, and decides whether they replace those that exist. It passes a key that the cluster protects to refused.
	// It returns its counts even after an error.
	Write(ctx context.Context, items iter.Seq2[Item, error], refused func(key string)) (Counts, error)
	// Extend creates absent entries of a journal in one transaction. If counter.Version is 0, it creates the counter too. Otherwise the
	// cluster's counter must be at least counter.Value, and have its content type if that is a protected one. Extend writes nothing if a
	// condition fails. It may return false although it has written.
	Extend(ctx context.Context, counter Item, entries []Item) (bool, error)
}

// Config describes one restore.
type Config struct {
	Cluster Cluster
	Groups  []keyformat.Group // those of the cluster
	Source  *Survey           // must have all items of the source before Run

	// Prefix selected the keys of the source, and Into has taken its place. BackupPrefix is the prefix of the backup itself.
	Prefix, Into, BackupPrefix string
	// Effects stand for the effects of each group that has not declared any.
	Effects []string
	// IgnoreGroups admits the effects of groups, and their absent journals.
	IgnoreGroups bool
	// Import says that the source is a file that need not come from a cluster. Unknown effects then matter only if it has their group, so
	// Source must be complete before New.
	Import bool
	// ReadNumbers says that Cluster.Write replaces keys, and that a number must not replace a counter that has no mark yet.
	ReadNumbers bool
	// Unreadable, if set, reports the keys that may be written but not read. Such a key counts as a journal only if the source shows that.
	Unreadable func(key string) bool

	Workers    int          // journals that are restored at the same time, at least 1
	TempDir    string       // for the sorted entries; default: that of the system
	CheckSpace func() error // if set, its error ends a write to TempDir
}

// Restore is one restore.
type Restore struct {
	cfg    Config
	owners owners

	mu     sync.Mutex // guards result and ordinary
	result Result
	// ordinary has the keys that have turned out to belong to no journal. Those with the same name keep their order.
	ordinary *spill
}

// New prepares a restore, and writes nothing. Errors: *UnknownEffectsError, and those of the Cluster.
func New(ctx context.Context, cfg Config) (*Restore, error) {
	r := &Restore{cfg: cfg, owners: newOwners(&cfg), result: Result{Groups: map[string]uint64{}}}
	return r, r.checkEffects(ctx)
}

// Run restores items of the source, which have their new keys and may come in any order. It keeps their values. The Result covers all
// calls so far. It is valid after an error too, and the same restore may then begin again.
func (r *Restore) Run(ctx context.Context, source iter.Seq2[Item, error]) (Result, error) {
	later := newSorter(&r.cfg)
	defer later.close()
	r.ordinary = &spill{cfg: &r.cfg}
	defer r.ordinary.close()
	err := r.write(ctx, r.plainItems(ctx, source, later))
	if err == nil {
		err = r.restoreSorted(ctx, later)
	}
	if err == nil && r.ordinary.size() > 0 {
		err = r.write(ctx, r.ordinary.items)
	}
	return r.result, err
}

func (r *Restore) write(ctx context.Context, items iter.Seq2[Item, error]) error {
	done, err := r.cfg.Cluster.Write(ctx, items, r.nameJournal)
	r.count(done)
	return err
}

// plainItems yields the items that can be written without a look at the cluster, and adds the others to later.
func (r *Restore) plainItems(ctx context.Context, source iter.Seq2[Item, error], later *sorter) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		for it, err := range source {
			err = cmp.Or(err, context.Cause(ctx))
			if keyformat.IsCounter(it.ContentType) && !ring.HasTag([]byte(it.Key)) { // Into has renamed it, and no command could delete it
				it.ContentType = ""
			}
			rec, plain := r.route(it)
			if err == nil && !plain {
				if err = later.add(rec); err == nil {
					continue
				}
			}
			if !yield(it, err) || err != nil {
				return
			}
		}
	}
}

// route returns an item as a part of its family, and whether it can be written at once.
func (r *Restore) route(it Item) (_ record, plain bool) {
	if keyformat.IsProtected(it.ContentType) {
		return record{Item: it}, false
	}
	if key, number := splitEntry(it.Key); number > 0 {
		if len(key) < r.sharedBytes() {
			r.update(func(res *Result) { res.CounterOmitted = true })
		}
		return record{Item: it, number: number}, false
	}
	return record{Item: it}, !r.cfg.Source.mayHaveEntries(it.Key) && !r.mayReplaceCounter(&it) && r.groupOf(it.Key) == ""
}

func (r *Restore) mayReplaceCounter(it *Item) bool { return r.cfg.ReadNumbers && isTaggedNumber(it) }

func (r *Restore) mayRead(key string) bool { return r.cfg.Unreadable == nil || !r.cfg.Unreadable(key) }

// sharedBytes returns the length of the beginning that the prefixes give to all restored keys.
func (r *Restore) sharedBytes() int {
	return len(r.cfg.Into) + max(len(r.cfg.BackupPrefix)-len(r.cfg.Prefix), 0)
}
