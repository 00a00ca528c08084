package cluster

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
)

// A snapshot pauses the write, so that it leaves its batch.
func TestWriteThatLeavesItsBatchIsExecuted(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		n := newTestCluster(t, 1).nodes[0]
		n.Pauses().Begin(1, rangeread.Range{})
		b := keys.Batch{Ops: []keys.BatchOp{{Write: keys.Write{Key: []byte("k"), Value: []byte("v")}}}}
		n.Batch(t.Context(), b, func([]int, bool) {})
		if it, err := n.Get(t.Context(), []byte("k"), false); err != nil || b.Ops[0].Err != nil || it.Version != b.Ops[0].Item.Version {
			t.Errorf("the put has %+v; the get finds version %d, %v", b.Ops[0], it.Version, err)
		}
	})
}
