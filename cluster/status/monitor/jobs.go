package monitor

import (
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/storage/jobs"
)

// failingJobs returns this node's background jobs that keep failing, unless health already reports the cause as a problem.
func (m *Monitor) failingJobs() []jobs.Failure {
	var explained []jobs.Cause
	if m.cfg.Disk.Usage() > worker.Normal {
		explained = append(explained, jobs.NoSpace)
	}
	if m.cfg.Damaged() > 0 {
		explained = append(explained, jobs.Damage)
	}
	if m.peersInTrouble() {
		explained = append(explained, jobs.Peers)
	}
	failing := m.cfg.Jobs.Failing(explained...)
	if s := m.cfg.Router.State(); s != nil {
		for i := range failing {
			peer, _ := s.Node(m.cfg.Jobs.FailedPeer(failing[i].Job))
			failing[i].Peer = peer.Name
		}
	}
	return failing
}

// peersInTrouble reports whether a member is down, or any has a disk that is nearly full.
func (m *Monitor) peersInTrouble() bool {
	s := m.cfg.Router.State()
	if s == nil || len(m.cfg.LowDisk()) > 0 {
		return true
	}
	return slices.ContainsFunc(s.Present(), func(n meta.Node) bool { return !m.cfg.Alive(n.ID) })
}
