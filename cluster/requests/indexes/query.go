package indexes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/txn"
)

// This file reads pages of a field index. It adds to a listing what differs for an index: the wait for transactions, the check that
// the entries are complete, and their scan. Package listing finds the leaders, merges their pages and counts the memory.
//
// A page reflects every write that was acknowledged before its request. Each leader takes three steps for that, in this order:
//
//  1. It confirms its leaderships. Its engine then has all acknowledged writes, except those of transactions that are still prepared.
//  2. It waits for all transactions that are prepared below the prefix of the index. The range of the query does not narrow that, because
//     a prepared write may move any record into the range.
//  3. It opens one view, and checks in that view that its partitions are complete in the index.
//
// A Reader writes nothing, and is safe for concurrent use.

// ReaderConfig is what a Reader needs of its node. All fields are required.
type ReaderConfig struct {
	Router   *router.Router
	Executor *executor.Executor
	Lister   *listing.Lister
	Known    func() fieldindex.Set               // the indexes that this node knows
	Corrupt  func(p ring.PartitionID, err error) // is called with every error of reading an item
	Logger   *slog.Logger
}

// Reader reads pages of field indexes.
type Reader struct{ cfg ReaderConfig }

// NewReader returns the Reader of a node. It must be called before the transport starts.
func NewReader(cfg ReaderConfig) *Reader {
	r := &Reader{cfg}
	cfg.Lister.ServeOrders(func(id fieldindex.ID) listing.Order {
		if x := cfg.Known().WithID(id); x != nil {
			return order{r, x}
		}
		return nil
	})
	return r
}

// Page reads one page of an index. Start, End and Next are positions. Errors: those of a listing, fieldindex.ErrBuilding and
// *fieldindex.BlockedError.
func (r *Reader) Page(ctx context.Context, x *fieldindex.Index, l listing.List) (listing.Page, error) {
	l.Prefix = x.Prefix
	return r.cfg.Lister.ListBy(ctx, order{r, x}, l)
}

func setOf(partitions, except []ring.PartitionID) (set executor.PartitionSet) {
	for _, p := range partitions {
		if !slices.Contains(except, p) {
			set.Add(p)
		}
	}
	return set
}

// order implements listing.Order.
type order struct {
	*Reader
	index *fieldindex.Index
}

func (o order) ID() fieldindex.ID { return o.index.ID }

func (o order) KeyAt(position []byte) []byte { return o.index.KeyAt(position) }

// BelongsAt goes by the legacy rules too if the query has no Filter, as below feature.Totals.
func (o order) BelongsAt(position []byte, it *storage.Item, f *listing.Filter) bool {
	e := new(fieldindex.Encoder)
	if f == nil {
		return o.belongsByAnyRules(e, position, it)
	}
	return e.BelongsAt(o.index, position, it.Value, it.ContentType)
}

func (o order) belongsByAnyRules(e *fieldindex.Encoder, position []byte, it *storage.Item) bool {
	for _, e.Legacy = range [...]bool{false, true} {
		if e.BelongsAt(o.index, position, it.Value, it.ContentType) {
			return true
		}
	}
	return false
}

func (o order) Await(ctx context.Context, led *executor.Leaderships) error {
	if err := o.cfg.Executor.AwaitPrepared(ctx, led, o.index.Prefix, storage.PastFolder(o.index.Prefix, false)); err != nil {
		return err
	}
	for _, refusal := range led.Refused {
		if e, ok := errors.AsType[*worker.PreparedError](refusal.Err); ok {
			s := o.cfg.Router.State()
			return &fieldindex.BlockedError{Txn: txn.IDKeys{Cluster: s.ClusterID, Private: s.TxnKey()}.Format(e.Txn, e.Primary)}
		}
	}
	return nil
}

func (o order) Scan(v engine.View, partitions []ring.PartitionID, options storage.IndexScanOptions, f *listing.Filter) (
	found listing.Scanned, err error,
) {
	if found.Later, err = indexing.NewReader(v).Check(o.index.ID, partitions); err != nil {
		return found, o.Refusal(o.index, err)
	}
	selected := setOf(partitions, found.Later)
	var last ring.PartitionID
	options.Partitions = func(p ring.PartitionID) bool {
		last = p
		return selected.Has(p)
	}
	found.Items, found.Next, err = storage.ScanFieldIndex(v, o.index, options)
	if err == nil && f != nil {
		found.Misfits, err = o.misfits(v, found.Items, options.Partitions, *f)
	}
	if errors.Is(err, engine.ErrCorrupt) {
		o.cfg.Corrupt(last, err)
	}
	return found, o.Refusal(o.index, err)
}

// misfits returns the misfits in the spans of a filter. Until this node has converted the entries of the index, it cannot tell where a
// misfit belongs. So each of them might match, and none that is in the wrong place stays among the items.
func (o order) misfits(v engine.View, found []storage.IndexedItem, selected func(ring.PartitionID) bool, f listing.Filter) (
	fieldindex.Misfits, error,
) {
	encoding, err := indexing.NewReader(v).Encoding(o.index.ID)
	if err == nil && encoding != indexing.Current {
		if len(f.MisfitSpans) > 0 {
			f.MisfitSpans = []fieldindex.Span{fieldindex.AllMisfits()}
		}
		err = markUnconverted(v, o.index, found, selected)
	}
	if err != nil {
		return fieldindex.Misfits{}, err
	}
	return FindMisfits(v, o.index, selected, &f)
}

func (o order) Check(items []listing.Item) error {
	var e fieldindex.Encoder
	for i := range items {
		if it := &items[i]; it.Value != nil && !o.belongsByAnyRules(&e, it.Key, &it.Item) {
			const detail = "%w: an entry of partition %d contradicts the value of its record"
			return o.Refusal(o.index, fmt.Errorf(detail, fieldindex.ErrDamaged, it.Partition))
		}
	}
	return nil
}

// Refusal has damaged indexes built again, and returns the error for a request that has read x. Many requests may meet the same damage,
// so each one rebuilds only if the node has not discarded its entries since.
func (r *Reader) Refusal(x *fieldindex.Index, err error) error {
	if !errors.Is(err, fieldindex.ErrDamaged) {
		return err
	}
	r.cfg.Executor.Do(func(w *worker.Worker) {
		progress, _ := w.IndexProgress()
		if slices.ContainsFunc(progress, func(p fieldindex.Progress) bool { return p.ID == x.ID && p.Percent > 0 }) {
			r.cfg.Logger.Error("the field indexes are damaged; building them again", "index", x.Name, "err", err)
			w.RebuildFieldIndexes()
		}
	})
	return fieldindex.ErrBuilding
}
