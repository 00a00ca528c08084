package replica_test

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/replica"
)

// A halted replica stores entries for as long as its repair takes.
func TestHaltedReplicaKeepsNoCommittedEntriesInMemory(t *testing.T) {
	p := members(t, 1)[0]
	elect(t, p)
	p.SetCondition(replica.Halted)
	if err := p.Propose(make([]byte, 1<<20), nil); err != nil {
		t.Fatal(err)
	}
	settle(p)
	if n := len(p.LastData()); n > 0 {
		t.Errorf("an entry of %d bytes is in memory", n)
	}
}
