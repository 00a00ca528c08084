package worker_test

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/replica"
)

// backlogged returns a follower whose repair has just installed a snapshot. Its log has 70 MiB of later entries.
func backlogged(t *testing.T) *testNode {
	m := followerWithDamage(t)
	if err := m.restore(30); err != nil {
		t.Fatal(err)
	}
	entries, data := appendFrom(4, 30, 4, 70, 100), put(0, "k", strings.Repeat("v", 1<<20)).Data
	for _, e := range entries.GetEntries() {
		e.Data = data
	}
	m.worker.Deliver(0, entries)
	for m.worker.Installing() > 0 {
		if err := m.turn(); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

// The log of a repaired replica is current long before its state. A leader that handed over to it would stop the partition meanwhile.
func TestRepairedReplicaCountsAsDamagedUntilItHasCaughtUp(t *testing.T) {
	m := backlogged(t)
	m.sent = nil
	m.worker.Deliver(0, appendFrom(4, 100, 4, 1, 100))
	if err := m.turn(); err != nil {
		t.Fatal(err)
	}
	m.worker.Tick(m.now)
	if !m.worker.Restoring(0) || len(m.sent) == 0 || replica.Condition(m.sent[0].GetVote()) != replica.Damaged {
		t.Fatalf("with %d of 100 entries applied: restoring: %t, answers: %v", m.meta(0).Applied, m.worker.Restoring(0), m.sent)
	}
	m.settle()
	m.worker.Tick(m.now)
	if m.worker.Restoring(0) || m.worker.Damaged(0) {
		t.Errorf("with %d entries applied it still counts as damaged", m.meta(0).Applied)
	}
}

func TestDamageOutlastsABacklog(t *testing.T) {
	m := backlogged(t)
	m.worker.Distrust(0)
	m.settle()
	m.worker.Tick(m.now)
	if !m.worker.Damaged(0) || m.worker.Restoring(0) {
		t.Errorf("damaged: %t, restoring: %t", m.worker.Damaged(0), m.worker.Restoring(0))
	}
}
