package cluster

import (
	"math"
	"testing"

	"github.com/ringkv/ringkv/cluster/requests/keys"
)

// The node believes that no node leads the partition, so the write leaves its batch.
func TestWriteThatLeavesItsBatchIsExecuted(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		n := newTestCluster(t, 1).nodes[0]
		p := n.Ring().Partition([]byte("k"))
		n.router.Learn(p, 0, math.MaxUint64)
		if leader := n.router.Leader(p); leader != 0 {
			t.Fatalf("the node still knows the leader %d", leader)
		}
		b := keys.Batch{Ops: []keys.BatchOp{{Write: keys.Write{Key: []byte("k"), Value: []byte("v")}}}}
		n.Batch(t.Context(), b, func([]int, bool) {})
		if it, err := n.Get(t.Context(), []byte("k"), false); err != nil || b.Ops[0].Err != nil || it.Version != b.Ops[0].Item.Version {
			t.Errorf("the put has %+v; the get finds version %d, %v", b.Ops[0], it.Version, err)
		}
	})
}
