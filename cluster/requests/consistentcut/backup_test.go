package consistentcut_test

import (
	"reflect"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/consistentcut"
	"github.com/ringkv/ringkv/ring"
)

func led(p ring.PartitionID, term uint64) worker.Led { return worker.Led{Partition: p, Term: term} }

func TestCut(t *testing.T) {
	c := consistentcut.NewCut(3)
	if p, ok := c.Missing(); !ok || p != 0 {
		t.Errorf("at first partition %d is missing, %v; want 0", p, ok)
	}
	if got := c.Held(1, []worker.Led{led(0, 5), led(1, 5)}); got != nil {
		t.Errorf("the second round began without partition 2: %v", got)
	}
	if got := c.Held(2, []worker.Led{led(1, 4)}); got != nil {
		t.Errorf("the second round began without partition 2: %v", got)
	}
	if p, ok := c.Missing(); !ok || p != 2 {
		t.Errorf("partition %d is missing, %v; want 2", p, ok)
	}
	want := map[ring.NodeID][]worker.Led{1: {led(1, 5)}, 3: {led(0, 6), led(2, 1)}}
	if got := c.Held(3, []worker.Led{led(2, 1), led(0, 6)}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	// Node 4 has become the leader of partition 1 after the second round had begun. Its log has what clients wrote since.
	if got := c.Held(4, []worker.Led{led(1, 6)}); got != nil {
		t.Errorf("the second round began again: %v", got)
	}
}
