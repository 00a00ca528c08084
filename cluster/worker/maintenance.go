package worker

import (
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// maintenanceProposals are the maintenance commands of a leader that are proposed and not applied yet. There is at most one of
// a kind, except for expireLeases.
type maintenanceProposals struct {
	expire       bool // expires keys
	purge        bool // deletes expired keys from the engine
	gcTxns       bool // deletes records of finished transactions
	expireLeases int  // commands that expire client locks and waits for them
}

// maintain does the periodic work of one group. Tick calls it.
func (w *Worker) maintain(g *group) {
	if !g.healthy() {
		w.handOver(g)
	}
	if g.rep.Leading() {
		if g.healthy() && !w.transferToReachable(g) {
			g.rep.Reconfigure(w.leadTarget(g))
		}
		if w.diskUsage < Full {
			w.expire(g)
			w.purger.note(g, w.now)
			w.gcTxns(g)
			w.expireLeases(g, 1)
			w.cancelAbandoned(g)
		}
		w.expireQueued(g)
		w.checkInDoubt(g)
	} else {
		g.proposed = maintenanceProposals{}
	}
	if w.ticks%ageEvery == 0 {
		g.age = logAge{old: g.age.recent, recent: g.rep.AppliedIndex()}
	}
	if w.diskUsage < Full && (w.ticks+int(g.id))%compactEvery == 0 {
		w.compact(g)
	}
}

// gcTxns proposes to delete records of finished transactions that are no longer needed.
func (w *Worker) gcTxns(g *group) {
	next, ok := g.part.NextGC()
	now := g.clock.Now(w.now)
	if !ok || g.proposed.gcTxns || next > now || !g.rep.Serving() {
		return
	}
	g.proposed.gcTxns = w.proposeMaintenance(g, &command.Command{Kind: command.KindGC, Clock: now, Limit: storage.MaxGC})
}

// proposeMaintenance proposes a command whose result no client awaits. It reports whether the replica took it.
func (w *Worker) proposeMaintenance(g *group, c *command.Command) bool {
	data := command.Append(nil, c)
	return w.delayHeld(g, data, nil) || w.proposeData(g, data)
}

func (w *Worker) proposeData(g *group, data []byte) bool {
	if g.rep.Propose(data, nil) != nil {
		return false
	}
	w.schedule(g)
	return true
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
