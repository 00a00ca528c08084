package membership

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/cluster/status/monitor"
	"github.com/ringkv/ringkv/ring"
)

// The node has room for 10 MiB, and would get a replica of 1 MiB.
func TestRegroupNeedsRoomForTheEntriesOfIndexes(t *testing.T) {
	nodes := []meta.Node{{ID: 1, Name: "n1", State: meta.Active}}
	now := &meta.State{Nodes: nodes, Placement: [][]replica.ID{nil}}
	next := &meta.State{Nodes: nodes, Placement: [][]replica.ID{{replica.MakeID(1, 1)}}}
	figures := map[ring.NodeID]*health.Figures{1: {DiskFree: 10 << 20}}
	for entries, want := range map[int64]error{6 << 20: nil, 8 << 20: ErrRegroupRefused} {
		sizes := []monitor.PartitionLoad{{Bytes: 1 << 20, IndexBytes: entries}}
		if err := checkDisksForRegroup(now, next, figures, sizes); !errors.Is(err, want) {
			t.Errorf("with %d bytes of entries: %v", entries, err)
		}
	}
}
