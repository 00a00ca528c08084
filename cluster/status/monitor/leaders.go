package monitor

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/leaders"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/ring"
)

// Load asks all members. It returns the requests a second of each partition in the last step, and the members that run and did not
// answer.
func (m *Monitor) Load(ctx context.Context, s *meta.State) (load []float64, silent []ring.NodeID) {
	answers := m.ask(ctx, s, query{Load: true})
	for i := range answers {
		if a := &answers[i]; a.alive && a.report == nil {
			silent = append(silent, a.node.ID)
		}
	}
	return sumLoad(s, answers), silent
}

func sumLoad(s *meta.State, answers []answer) []float64 {
	load := make([]float64, s.Partitions)
	for i := range answers {
		if r := answers[i].report; r != nil {
			for p := range min(len(r.Load), len(load)) {
				load[p] += r.Load[p]
			}
		}
	}
	return load
}

// verdict returns why a node is sick, or the zero Verdict.
func (m *Monitor) verdict(id ring.NodeID) leaders.Verdict {
	if m.cfg.Sick == nil {
		return leaders.Verdict{}
	}
	for _, v := range m.cfg.Sick() {
		if v.Node == id {
			return v
		}
	}
	return leaders.Verdict{}
}

// sickness returns nil for a node that is well, or whose cause only a later build knows.
func sickness(v leaders.Verdict) *health.Sickness {
	s := &health.Sickness{Probation: time.Duration(v.Probation) * time.Second}
	switch v.Cause {
	case leaders.SlowDisk:
		s.Fsync, s.OthersFsync = time.Duration(v.Figure), time.Duration(v.Others)
	case leaders.LossyNetwork:
		s.Late, s.OthersLate = float64(v.Figure)/leaders.Probes, float64(v.Others)/leaders.Probes
	case leaders.LostElections:
		s.Deposed = int(v.Figure)
	default:
		return nil
	}
	return s
}
