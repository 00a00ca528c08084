package worker

import (
	"cmp"

	"github.com/ringkv/ringkv/ring"
)

// maintain does the periodic work of one group. Tick calls it.
func (w *Worker) maintain(g *group) {
	g.tickBacklog()
	if !g.healthy() {
		g.handOver()
	}
	if g.lead != nil {
		if g.healthy() && !w.elections.transferToReachable(g) {
			g.rep.Reconfigure(w.elections.leadTarget(g))
		}
		if w.diskUsage < Full {
			w.janitor.tick(g.lead)
		}
		g.lead.tickCopies()
		g.lead.expireQueued()
		g.lead.checkInDoubt()
		g.lead.expireReservations()
	}
	if w.ticks%ageEvery == 0 {
		g.age = logAge{old: g.age.recent, recent: g.rep.AppliedIndex()}
	}
	if w.diskUsage < Full && (w.ticks+int(g.id))%compactEvery == 0 {
		w.err = cmp.Or(w.err, w.disk.compact(g, w.diskUsage))
	}
}

// stepMaintenance takes one step of each long-running task, so that requests hardly wait for it.
func (w *Worker) stepMaintenance() error {
	g, err := w.stepBackground()
	done := g != nil
	if done {
		err = w.resume(g)
	}
	if err == nil && done {
		err = w.fields.refresh() // a repaired replica is a new one, which must know that it lacks the indexes before it answers its leader
	}
	if err == nil && done && g.id == ring.MetaPartition {
		err = w.readState()
	}
	if err != nil {
		return err
	}
	if err := w.disk.keepUp(w.replicas.sorted, w.diskUsage); err != nil {
		return err
	}
	return w.disk.retention.reclaim()
}

// resume lets a replica go on with the state that was installed. If raft has asked for the snapshot, the rest of its Ready follows.
func (w *Worker) resume(g *group) error {
	if g.install == nil || g.install.rd.Snapshot == nil {
		return w.replicas.endRestore(g)
	}
	r := groupReady{g, g.install.rd}
	if err := w.replicas.endInstall(g); err != nil {
		return err
	}
	if g.followClocks(r.rd.Entries) {
		w.janitor.noteRequest()
	}
	if err := w.fields.refresh(); err != nil {
		return err
	}
	g.rep.Stable(&r.rd)
	r.sendAll(r.rd.BeforeSync)
	r.sendAll(r.rd.AfterSync)
	w.pass = append(w.pass[:0], r)
	if err := w.apply(); err != nil {
		return err
	}
	w.endPass()
	return nil
}
