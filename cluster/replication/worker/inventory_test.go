package worker_test

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/ring"
)

// A leader cuts no entry that a member has not acknowledged, because that member would need a snapshot.
func TestCutLogWaitsForAllMembers(t *testing.T) {
	m := followerWithData(t)
	m.lead()
	m.fill(10, 1, func() { m.tickAsLeader(1) })
	m.tickAsLeader(20) // the engine syncs
	cut, first := m.meta(0).Applied, m.log.FirstIndex(0)
	cutAfterAcknowledgement := func(index uint64) bool {
		m.worker.Deliver(0, &raftpb.Message{
			Type: raftpb.MsgAppResp.Enum(), To: new(uint64(follower)), From: new(uint64(other)), Term: new(m.term()), Index: &index,
		})
		return m.worker.CutLog(map[ring.PartitionID]uint64{0: cut})
	}
	if cutAfterAcknowledgement(cut-1) || m.log.FirstIndex(0) != first {
		t.Fatalf("the log begins at %d, but a member lacks entry %d", m.log.FirstIndex(0), cut)
	}
	if !cutAfterAcknowledgement(cut) || m.log.FirstIndex(0) != cut+1 {
		t.Fatalf("the log begins at %d, want %d", m.log.FirstIndex(0), cut+1)
	}
	m.settle()
	if m.worker.Inventory().Retiring {
		t.Error("an old segment has stayed")
	}
}

// After a power cut, the log must repeat the entries whose effects the engine has not synced.
func TestCutLogWaitsForTheEngine(t *testing.T) {
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	m.ask(put(0, "k", "v"))
	m.settle()
	cut := make(map[ring.PartitionID]uint64)
	for _, r := range m.worker.Inventory().Replicas {
		cut[r.Partition] = r.Applied
	}
	if m.worker.CutLog(cut) {
		t.Fatal("the log was cut before a sync")
	}
	if err := m.worker.Sync(); err != nil || !m.worker.CutLog(cut) {
		t.Fatalf("the log was not cut after a sync: %v", err)
	}
	m.settle()
	m.powerCut()
	m.open()
	m.settle()
	if got := m.get(0, "k"); got != "v" {
		t.Errorf("the value is %q", got)
	}
}

// The snapshot's file and the half-replaced state may both have deleted data, so a vacuum must learn of an installation.
func TestCutLogWaitsForAnInstallation(t *testing.T) {
	for name, begin := range map[string]func(*patient){
		"raft snapshot": func(p *patient) {
			p.deliverSnapshot("second", 40, 6)
			p.must(p.turn())
		},
		"repair": func(p *patient) {
			p.halt()
			p.must(p.restore(25))
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPatient(t)
			cut := map[ring.PartitionID]uint64{0: p.meta(0).Applied}
			begin(p)
			if r := p.worker.Inventory().Replicas[0]; !r.Installing || p.worker.CutLog(cut) {
				t.Fatalf("want an installation that prevents the cut: %+v", r)
			}
			p.settle()
			p.must(p.worker.Sync())
			if r := p.worker.Inventory().Replicas[0]; r.Installing || !p.worker.CutLog(cut) {
				t.Fatalf("want a cut after the installation: %+v", r)
			}
		})
	}
}
