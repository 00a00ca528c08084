package liverestore

import (
	"context"
	"fmt"
)

const (
	batchKeys  = 16       // a transaction may have so many ranges
	batchBytes = 16 << 10 // each partition has a batch that waits for more keys
)

// batch has keys of one partition that have no entries in the source. Most such keys are balances or documents.
type batch struct {
	items []Item
	bytes int64
}

func (r *round) addToBatch(ctx context.Context, it Item) error {
	p := r.Batcher.Partition(it.Key)
	b := r.batches[p]
	b.items = append(b.items, it)
	b.bytes += int64(len(it.Key) + len(it.Value))
	if len(b.items) < batchKeys && b.bytes < batchBytes {
		r.batches[p] = b
		return nil
	}
	delete(r.batches, p)
	return r.startBatch(ctx, b)
}

// startBatches starts the batches that are not full.
func (r *round) startBatches(ctx context.Context) error {
	for _, b := range r.batches {
		if err := r.startBatch(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

// startBatch writes the keys that have no entries in the cluster either, and restores each of the others as a group.
func (r *round) startBatch(ctx context.Context, b batch) error {
	if len(b.items) > batchKeys { // addToBatch starts a batch as soon as it is full
		return fmt.Errorf("%w: a batch has %d keys", errInvariant, len(b.items))
	}
	return r.startWorker(ctx, b.bytes, func() error {
		done, rest := r.Batcher.WriteBatch(ctx, b.items, r.Overwrite != nil)
		r.count(done)
		for _, it := range rest {
			if err := (&journal{round: r, group: &group{key: it.Key, counter: &it}}).run(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}
