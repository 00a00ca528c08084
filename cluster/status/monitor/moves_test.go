package monitor

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/transfer"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/ring"
)

// TestMoves shows what is said of a partition that belongs on n1 and n2, and is led by n1.
func TestMoves(t *testing.T) {
	s, err := meta.Bootstrap("c", 1, 2, meta.Node{UUID: "1", Name: "n1", Weight: 1}, meta.Node{UUID: "2", Name: "n2", Weight: 1})
	if err != nil {
		t.Fatal(err)
	}
	three, _, err := s.Admit(meta.JoinRequest{UUID: "3", Name: "n3", Weight: 1}, func(ring.NodeID) bool { return true })
	if err != nil {
		t.Fatal(err)
	}
	three.Placement[0] = s.Placement[0]
	for _, tt := range []struct {
		name  string
		group worker.GroupMembers
		n2    func(a *answer)
		want  string // step, and what it waits for; "" if nothing moves
	}{
		{name: "in place", group: worker.GroupMembers{Voters: []ring.NodeID{2, 1}}},
		{name: "not begun", group: worker.GroupMembers{Voters: []ring.NodeID{1, 3}}, want: "waiting|other raft snapshots to n2"},
		{
			name: "copying", group: worker.GroupMembers{Voters: []ring.NodeID{1}, Learners: []ring.NodeID{2}, Behind: []ring.NodeID{2}},
			n2: func(a *answer) { a.report.Copies = []transfer.Copy{{Partition: 0, Bytes: 50, Millis: 1000}} }, want: "copying data|",
		},
		{name: "copied", group: worker.GroupMembers{Voters: []ring.NodeID{1}, Learners: []ring.NodeID{2}}, want: "catching up with new writes|"},
		{
			name: "down", group: worker.GroupMembers{Voters: []ring.NodeID{1}}, want: "waiting|n2, which is down",
			n2: func(a *answer) { a.alive, a.report = false, nil },
		},
		{
			name: "no space", group: worker.GroupMembers{Voters: []ring.NodeID{1}}, want: "waiting|disk space on n2",
			n2: func(a *answer) { a.report.Figures = &health.Figures{DiskLevel: 1} },
		},
		{name: "one too many", group: worker.GroupMembers{Voters: []ring.NodeID{1, 2, 3}}, want: "removing the old replica|"},
		{
			name: "the old one is needed", group: worker.GroupMembers{Voters: []ring.NodeID{1, 2, 3}}, want: "waiting|n2, which is down",
			n2: func(a *answer) { a.alive, a.report = false, nil },
		},
		{name: "the new one is behind", group: worker.GroupMembers{Voters: []ring.NodeID{1, 2, 3}, Behind: []ring.NodeID{2}}, want: "waiting|n2, which lacks writes"},
		{name: "joint", group: worker.GroupMembers{Voters: []ring.NodeID{1, 2}, Joint: true}, want: "removing the old replica|"},
	} {
		tt.group.Leads, tt.group.Bytes = true, 200
		answers := []answer{
			{node: three.Nodes[0], alive: true, report: &report{Groups: []worker.GroupMembers{tt.group}}},
			{node: three.Nodes[1], alive: true, report: &report{}},
		}
		if tt.n2 != nil {
			tt.n2(&answers[1])
		}
		got := ""
		moves := movesOf(three, answers)
		if len(moves) > 0 {
			got = moves[0].Step + "|" + moves[0].WaitsFor
		}
		if got != tt.want {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
		if tt.name == "copying" && (moves[0].BytesPerSecond != 50 || moves[0].SecondsLeft != 3 || secondsLeft(moves) != 3) {
			t.Errorf("%s: %+v", tt.name, moves[0])
		}
	}
}

// A learner that has caught up may wait for the other new replica, so the report is about that one.
func TestMoveNamesTheReplicaThatHasNotArrived(t *testing.T) {
	g := &worker.GroupMembers{Voters: []ring.NodeID{1, 2, 3}, Learners: []ring.NodeID{4, 5}, Behind: []ring.NodeID{5}}
	answers := []answer{
		{node: meta.Node{ID: 4, Name: "n4"}, alive: true, report: &report{}},
		{node: meta.Node{ID: 5, Name: "n5"}},
	}
	for _, missing := range [][]ring.NodeID{{4, 5}, {5, 4}} {
		mv := Move{Bytes: 200}
		mv.describeCopy(g, missing, answers)
		if mv.ToNode != "n5" || mv.WaitsFor != "n5, which is down" || mv.BytesDone != 0 {
			t.Errorf("%v are missing: %+v", missing, mv)
		}
	}
}
