package listing

import (
	"bytes"
	"context"
	"errors"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
)

// A listing takes its memory from the claim of its context: item by item while it scans, and for each answer of another node when that
// arrives. On its own node it never waits for memory. It returns budget.ErrExhausted, and Claim.Run repeats it with more.

// itemOverhead is about how many bytes an item takes beside its key, value and content type: the Item, and its copies in merges.
const itemOverhead = 256

// takeForPage takes n bytes for a listing of some partitions. The scans of a thousand partitions can find far more than their page keeps,
// and that must not fail it for good. So a listing counts for half of the pool at most.
func takeForPage(ctx context.Context, partitions []ring.PartitionID, n int) error {
	if len(partitions) == 0 {
		return nil
	}
	claim := keys.ClaimFor(ctx, partitions[0])
	return claim.Take(min(int64(n), max(claim.Limit()/2-claim.Bytes(), 0)))
}

// admitItems returns the storage.ScanOptions.Admit for a scan of some partitions.
func admitItems(ctx context.Context, partitions ...ring.PartitionID) func(int) error {
	return func(n int) error { return takeForPage(ctx, partitions, n+itemOverhead) }
}

// withMemory calls scan. For another node's request it repeats scan until that gets its memory. A scan that ends early does not learn how
// much it needs, so its next run gets enough for a full page and the encoding.
func (r *scanRequest) withMemory(ctx context.Context, scan func() error) error {
	if r.local {
		return scan()
	}
	claim := budget.Of(ctx)
	return claim.Run(ctx, func() error {
		err := scan()
		if errors.Is(err, budget.ErrExhausted) && !r.KeysOnly {
			page := min(int64(r.MaxBytes), claim.Limit()/4)
			claim.Reuse(max(claim.Bytes(), page+page/8)) // Run doubles it
		}
		return err
	})
}

// memory is about how many bytes the items take, without the omitted values.
func (p *Page) memory() int {
	return len(p.Items)*itemOverhead + itemBytes(p.Items) - omittedBytes(p.Items)
}

func omittedBytes(items []Item) (n int) {
	for i := range items {
		n += items[i].Omitted
	}
	return n
}

// detach copies the page out of the answers of other nodes if those are much larger. taken is what the listing has taken for all of them.
// The caller counts only the page while its client reads it.
func (p *Page) detach(taken int64) {
	if taken <= 3*int64(p.memory())+budget.Small {
		return
	}
	items := make([]Item, len(p.Items))
	for i, it := range p.Items {
		it.Key, it.Value = bytes.Clone(it.Key), bytes.Clone(it.Value)
		items[i] = it
	}
	p.Items, p.Next = items, bytes.Clone(p.Next)
}
