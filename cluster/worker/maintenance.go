package worker

// maintain does the periodic work of one group. Tick calls it.
func (w *Worker) maintain(g *group) {
	if !g.healthy() {
		g.handOver()
	}
	if g.lead != nil {
		if g.healthy() && !w.transferToReachable(g) {
			g.rep.Reconfigure(w.leadTarget(g))
		}
		if w.diskUsage < Full {
			w.janitor.tick(g.lead)
		}
		g.lead.expireQueued()
		g.lead.checkInDoubt()
	}
	if w.ticks%ageEvery == 0 {
		g.age = logAge{old: g.age.recent, recent: g.rep.AppliedIndex()}
	}
	if w.diskUsage < Full && (w.ticks+int(g.id))%compactEvery == 0 {
		w.compact(g)
	}
}

// stepMaintenance takes one step of each long-running task, so that requests hardly wait for it.
func (w *Worker) stepMaintenance() error {
	if err := w.stepDeletions(); err != nil {
		return err
	}
	if err := w.stepInstalls(); err != nil {
		return err
	}
	return w.retention.reclaim()
}
