package replica_test

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/replica"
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

// A repaired replica applies its backlog for minutes. The entries that arrive meanwhile must not pile up in memory.
func TestReplicaWithABacklogKeepsNoCommittedEntriesInMemory(t *testing.T) {
	p := members(t, 1)[0]
	elect(t, p)
	const entries = 16
	for range entries {
		if err := p.Propose(make([]byte, 1<<20), nil); err != nil {
			t.Fatal(err)
		}
	}
	p.processReady() // stores and commits them
	if applied := len(p.processReady().Committed); applied == 0 || applied == entries {
		t.Fatalf("%d of %d entries are applied, want a backlog", applied, entries)
	}
	if n := len(p.LastData()); n > 0 {
		t.Errorf("an entry of %d bytes is in memory", n)
	}
	settle(p)
	if s := p.Status(); p.AppliedIndex() != s.Commit {
		t.Errorf("%d is applied, %d committed", p.AppliedIndex(), s.Commit)
	}
}
