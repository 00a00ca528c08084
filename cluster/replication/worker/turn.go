package worker

import (
	"cmp"
	"time"
)

// Tick advances raft's clock by one tick in all groups, and does their periodic work.
func (w *Worker) Tick(now time.Duration) {
	w.now = max(w.now, now)
	w.ticks++
	w.leaders.hold.endIfLate(w.now)
	w.leaders.freezes.endLate(w.now)
	w.updateMode()
	w.expireDelays() // a tick ends all delays, even if the caller's clock stands still
	w.groupCommit.until = w.now
	w.janitor.purger.backlog, w.janitor.purger.oldest = 0, 0
	w.leaders.groupCommands = nodeCommands / max(len(w.replicas.sorted)-1, 1) // the metadata group needs none
	w.leaders.copyingGroups = countCopying(w.replicas.sorted)
	w.disk.tick(w.ticks, w.replicas.sorted, w.diskUsage)
	w.indexer.tick(w.janitor.idle(), w.diskUsage)
	w.err = cmp.Or(w.err, w.fields.tick(w.janitor.idle(), w.diskUsage))
	for _, g := range w.replicas.sorted {
		if g.install == nil && w.err == nil { // a log that has failed looks empty to raft
			w.elections.tickReplica(g)
			w.elections.oustSickLeader(g)
			w.elections.tickLeaderLost(g)
			w.maintain(g)
			if !g.rep.Resting() {
				g.schedule()
			}
		}
	}
}

// Turn processes everything that has arrived, as DESIGN.md describes. An error is final: the log or the engine failed, a
// replica has lost what it acknowledged (*replica.RolledBackError), or it has committed other entries than its leader
// (*replica.ConflictError). No replica of this node may send anything after it.
func (w *Worker) Turn(now time.Duration) error {
	w.now = max(w.now, now)
	if w.err != nil {
		return w.err
	}
	if w.diskUsage < Full {
		w.janitor.continueRounds()
		w.janitor.purge(w.replicas.sorted, w.diskUsage)
	}
	late := w.endDelay()
	if err := w.runPasses(); err != nil {
		return err
	}
	w.leaders.freezes.answer()
	for _, g := range late {
		g.sendUpdates()
	}
	if len(w.pass) > 0 { // a group commit; everything else can wait
		w.cfg.Outbox.Flush()
		return nil
	}
	if err := w.disk.syncInBackground(w.replicas.sorted); err != nil {
		return err
	}
	step := w.stepMaintenance
	if w.diskUsage == Full { // those tasks need disk space before they free any
		step = w.replicas.giveUpForSpace
	}
	if err := step(); err != nil {
		return err
	}
	w.cfg.Outbox.Flush()
	return nil
}

// runPasses takes passes until no group has a Ready, at most maxPasses. Only the first pass may wait for a group commit. The
// turn that ends the wait takes the remaining passes.
func (w *Worker) runPasses() error {
	for pass := 0; pass < maxPasses && (len(w.scheduled) > 0 || len(w.pass) > 0); pass++ {
		from := len(w.pass)
		w.gather()
		sendBeforeSync(w.cfg.Outbox, w.pass[from:])
		if pass == 0 && w.groupCommit.waits(w.pass, w.replicas.groups, from == 0, w.now) {
			return nil
		}
		if err := w.runPass(); err != nil {
			return err
		}
	}
	return nil
}

// maxPasses limits a turn, so that new arrivals need not wait long.
const maxPasses = 4

// Busy reports whether there is work for another Turn although nothing new has arrived.
func (w *Worker) Busy() bool {
	if len(w.pass) > 0 {
		return false // Delayed says when to continue
	}
	if len(w.scheduled) > 0 {
		return true
	}
	if w.diskUsage == Full {
		return false
	}
	return w.janitor.busy(w.diskUsage) || !w.background.paused && w.hasBackgroundSteps()
}
