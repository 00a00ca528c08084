package listing

import (
	"context"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/test/fakenode"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// confirming confirms every read. before runs at that moment: what it changes happens between the confirmation and the read.
type confirming struct {
	keys.Executor
	before func()
}

func (c confirming) ConfirmAll(context.Context, []ring.PartitionID) (executor.Leaderships, error) {
	c.before()
	return executor.Leaderships{}, nil
}

func (confirming) NoteReads() {}

func (confirming) Locks(context.Context, *executor.Leaderships, []byte, []byte) ([]executor.LockedPartition, error) {
	return nil, nil
}

func (confirming) Suspended() bool { return false }

// confirmedLister is the Lister of a node that leads a large replica. Each of its reads is confirmed, and before changes the engine then.
func confirmedLister(t *testing.T, before func(engine.Engine)) *Lister {
	t.Helper()
	e := fakenode.LargeReplica(t)
	cfg := keys.Config{
		Router: router.New(func() ring.NodeID { return 1 }), Engine: e, Executor: confirming{before: func() { before(e) }},
		Corrupt: func(p ring.PartitionID, err error) { t.Logf("partition %d: %v", p, err) },
	}
	return New(Config{Config: cfg}, keys.NewStore(cfg))
}

var firstItems = scanRequest{List: List{Limit: 10, MaxBytes: 8 << 20}, partitions: []ring.PartitionID{fakenode.LargePartition}}

// Between the confirmation of the leadership and the read, the replica is removed or a snapshot is installed. Then an absent
// key means nothing, and the next leader must be asked.
func TestScanOfRemovedReplica(t *testing.T) {
	t.Parallel()
	for name, change := range fakenode.Removals(t) {
		t.Run(name, func(t *testing.T) {
			resp, err := confirmedLister(t, change).scanLocal(t.Context(), firstItems)
			if err != nil || len(resp.notLed) != 1 || len(resp.Items) != 0 {
				t.Errorf("scan: %d items, not led %v, %v", len(resp.Items), resp.notLed, err)
			}
		})
	}
}

func TestScanOfReplica(t *testing.T) {
	l := confirmedLister(t, func(engine.Engine) {})
	resp, err := l.scanLocal(t.Context(), firstItems)
	if err != nil || len(resp.notLed) != 0 || len(resp.Items) != 10 {
		t.Errorf("scan: %d items, not led %v, %v", len(resp.Items), resp.notLed, err)
	}
}
