package worker

import "github.com/ringkv/ringkv/cluster/replication/replica"

// A replica stores entries while its state is replaced, and has to apply them afterwards. For a large partition that takes minutes. Its log
// is current meanwhile, so a leader would hand over to it, and it would serve nothing. So it counts as damaged until it has caught up.

// largeBacklog is the size of unapplied entries above which a replica counts as damaged. A node applies that in a few seconds.
const largeBacklog = 64 << 20

// noteBacklog is called when a replica starts, which it also does after its repair.
func (g *group) noteBacklog() {
	if g.healthy() && g.host.cfg.Log.CompactionIndex(g.id, largeBacklog) > g.rep.AppliedIndex() {
		g.backlogged = true
		g.rep.SetCondition(replica.Damaged)
	}
}

// tickBacklog makes a replica healthy that has applied its backlog.
func (g *group) tickBacklog() {
	if g.backlogged && g.rep.AppliedIndex() >= g.rep.Status().Commit {
		g.backlogged = false
		g.rep.SetCondition(replica.Healthy)
		g.handOver()
	}
}
