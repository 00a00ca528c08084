package vacuum

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// The tasks in this file only read. The leaders remove expired keys, transaction records and stored responses by themselves.

// purge waits until the replicas have neither an item that has expired by now, nor a transaction that is prepared now. With Records, it
// also waits until the records of all transactions so far are gone.
//
// The prepared ones come first. A client may have been told that such a transaction has committed, although its deletes are not applied.
func (r *taskRun) purge(ctx context.Context) error {
	inv, err := r.untilWorker(ctx, r.behind)
	if err == nil {
		err = r.awaitTxns(ctx, inv.Replicas, false)
	}
	if err == nil {
		err = r.awaitEach(ctx, inv.Replicas, r.expiredItems)
	}
	if err == nil && r.Records {
		err = r.awaitTxns(ctx, inv.Replicas, true)
	}
	return err
}

// awaitEach calls look for each replica until that has once returned "" for it. Otherwise look says what the task waits for.
func (r *taskRun) awaitEach(
	ctx context.Context, all []worker.InventoryReplica, look func(engine.View, *worker.InventoryReplica) (string, error),
) error {
	left := slices.Clone(all)
	return r.until(ctx, func() (waiting string, _ error) {
		var still []worker.InventoryReplica
		for i := range left {
			v := r.View()
			text, err := look(v, &left[i])
			v.Close()
			if err != nil {
				return "", fmt.Errorf("cannot read %s: %w", partitionName(left[i].Partition), err)
			}
			if text != "" {
				still, waiting = append(still, left[i]), text
			}
		}
		left = still
		return waiting, nil
	})
}

// awaitTxns waits until the transactions that are prepared now are decided. With committed, it waits until their records are gone, and
// those of the committed ones too. The first look at a replica finds them, and later ones add none.
func (r *taskRun) awaitTxns(ctx context.Context, replicas []worker.InventoryReplica, committed bool) error {
	awaited := make(map[ring.PartitionID]map[command.TxnID]bool)
	return r.awaitEach(ctx, replicas, func(v engine.View, g *worker.InventoryReplica) (waiting string, _ error) {
		earlier, known := awaited[g.Partition]
		still := make(map[command.TxnID]bool)
		err := storage.ScanTxns(v, g.Partition, func(t command.TxnID, state command.TxnState) {
			if (committed || state == command.TxnYes) && (!known || earlier[t]) {
				still[t] = true
			}
		})
		awaited[g.Partition] = still
		for t := range still {
			coordinator, _ := r.Router.State().Node(t.Node)
			return fmt.Sprintf("waits for a transaction of %s in %s", coordinator.Name, partitionName(g.Partition)), err
		}
		return "", err
	})
}

// expiredItems looks for an item whose deadline is not after the replica's clock, and for the name of such an item in the expiry threshold.
// The index of expiry times has each item with a TTL until that is purged. No key expires in a standby.
func (r *taskRun) expiredItems(v engine.View, g *worker.InventoryReplica) (waiting string, _ error) {
	m, err := layout.ReadMeta(v, g.Partition)
	if err != nil {
		return "", err
	}
	until := g.Clock
	if m.Mode() == layout.Standby {
		until = m.ExpiryThreshold.At
	}
	found, err := hasKeys(v, layout.ExpiryKey(g.Partition, 0, nil), layout.ExpiryKey(g.Partition, until+1, nil))
	if !found && (len(m.ExpiryThreshold.Key) == 0 || m.ExpiryThreshold.At >= g.Clock) {
		return "", err
	}
	r.Executor.Do((*worker.Worker).HurryPurges)
	return "purges the expired keys of " + partitionName(g.Partition), err
}

func hasKeys(v engine.Reader, start, end []byte) (found bool, _ error) {
	err := v.Scan(start, end, true, func(_, _ []byte) (bool, error) {
		found = true
		return false, nil
	})
	return found, err
}

// responses finds how long it takes until the stored responses in Responses have expired. Without Responses, it takes all that are stored
// now, and also returns their last expiry times.
func (r *taskRun) responses(ctx context.Context) (result, error) {
	inv, err := r.untilWorker(ctx, r.behind)
	if err != nil {
		return result{}, err
	}
	found := result{Responses: make(map[ring.PartitionID]command.Millis)}
	err = r.awaitEach(ctx, inv.Replicas, func(v engine.View, g *worker.InventoryReplica) (string, error) {
		start, end := layout.BucketRange(g.Partition, layout.BucketIdempotencyExpiry)
		if r.Responses != nil {
			end = layout.IdempotencyExpiryKey(g.Partition, r.Responses[g.Partition]+1, nil)
		}
		return "", v.ScanReverse(start, end, func(k, _ []byte) (bool, error) {
			last, err := layout.SplitIdempotencyExpiryKey(k)
			found.Responses[g.Partition] = last.At
			found.WaitLeft = max(found.WaitLeft, millis(max(last.At, g.Clock)-g.Clock)+removalTime)
			return false, err
		})
	})
	return found, err
}

// removalTime is about how long the leaders take to remove a stored response that has expired.
const removalTime = 2 * time.Second
