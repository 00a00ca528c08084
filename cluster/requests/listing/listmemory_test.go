package listing

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/test/fakenode"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// viewHook calls opening before each view.
type viewHook struct {
	executor.Engine
	opening func()
}

func (e viewHook) View() engine.View {
	e.opening()
	return e.Engine.View()
}

var allItems = scanRequest{
	List:       List{Limit: fakenode.LargeKeys, MaxBytes: fakenode.LargeKeys * fakenode.LargeValue},
	partitions: []ring.PartitionID{fakenode.LargePartition},
}

// Whenever the scan for another node begins, other answers take all that is free, for a moment. Its second run must have enough, and must
// not keep that while the leadership is confirmed again.
func TestScanForAnotherNodeRunsTwiceAtMost(t *testing.T) {
	confirmations, scans := 0, 0
	l := confirmedLister(t, func(engine.Engine) { confirmations++ })
	synctest.Test(t, func(t *testing.T) {
		pool := budget.NewPool(64 << 20)
		l.cfg.Engine = viewHook{l.cfg.Engine, func() {
			scans++
			free := pool.Size() - pool.Used()
			pool.Add(free)
			time.AfterFunc(time.Millisecond, func() { pool.Add(-free) })
		}}
		ctx := budget.NewContext(t.Context(), pool)
		ctx.Claim.Set(budget.Small) // so the first run ends at its first item
		status, answer := l.cfg.Router.HandleRequest(ctx, 2, uint8(router.NumberScan), allItems.append(nil))
		if status != transport.StatusOK || len(answer) < allItems.MaxBytes || scans != 2 || confirmations != 1 {
			t.Errorf("status %d with %d bytes, after %d scans and %d confirmations", status, len(answer), scans, confirmations)
		}
	})
}

func TestOwnPartOfAListingTakesNoMemoryForAnEncoding(t *testing.T) {
	ctx := budget.NewContext(t.Context(), budget.NewPool(64<<20))
	resp, err := confirmedLister(t, func(engine.Engine) {}).scanAt(ctx, 1, allItems)
	if err != nil || len(resp.Items) != fakenode.LargeKeys || ctx.Claim.Bytes() != int64(resp.memory()) {
		t.Errorf("%d items of %d bytes take %d: %v", len(resp.Items), resp.memory(), ctx.Claim.Bytes(), err)
	}
}
