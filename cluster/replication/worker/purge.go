package worker

import (
	"time"

	"github.com/ringkv/ringkv/storage/command"
)

// Expired keys are invisible, but still take space until a purge command deletes them. Purges run in small steps. Beside client
// requests they delete 1/purgeTime of the backlog per second, so the backlog never exceeds the keys that expire in about
// purgeTime. Without requests, if the disk fills up, or if ranges and listings may have to step over expired keys, they run as fast
// as possible. An idle partition without expired keys writes no entries.
//
// While the engine is congested, purges only keep up with the writers: each write allows one key, or as many as it has created. They
// also keep purgeFloor, because the writers may all be at partitions that other nodes lead. Purges do not use the engine's share for
// background work, because they would spend it only a round trip after they have asked.
const (
	purgeTime  = 180 // seconds
	purgeFloor = 64  // minimum rate in keys per second
	purgeStep  = 64  // keys for which an entry waits beside requests
	purgeMost  = 256 // keys in one turn, at most
	purgeLeast = 8   // cost of an entry, in keys
	quietTicks = 10  // without requests until the node counts as idle
	hurryKeys  = 256 // expired keys in a partition from which on its ranges hurry the purges
	hurryTicks = 50  // for which purges hurry
)

// purger limits the rate of purges in the groups that this node leads.
type purger struct {
	lastRequest int           // tick of the last client request, or of the last entry of another leader that needs disk space
	hurryUntil  int           // tick
	backlog     uint64        // keys to purge at the last tick, minus those proposed since
	oldest      time.Duration // time since the first of them expired
	allowance   float64       // keys that may be purged now (token bucket)
	written     uint64        // keys that writes have allowed since the last turn
	at          time.Duration // time of the last update of allowance
	next        int           // index of the next group
}

// note adds the backlog of a group. It is called at every tick.
func (p *purger) note(g *group, now time.Duration) {
	keys, oldest := g.part.Purgeable()
	if keys == 0 {
		return
	}
	p.backlog += keys
	if clock := g.clock.Now(now); clock > oldest {
		p.oldest = max(p.oldest, time.Duration(clock-oldest)*time.Millisecond)
	}
}

// noteApplied counts an entry that a leader has applied, given the number of its partition's keys before and after it.
func (p *purger) noteApplied(res *command.Result, before, after uint64) {
	if res.Status != command.StatusPurged {
		p.written += max(after, before+1) - before
	}
}

// rate returns how many keys per second may be purged beside requests. It grows if keys stay for longer than purgeTime.
func (p *purger) rate() float64 {
	late := max(1, p.oldest.Seconds()/purgeTime)
	return max(purgeFloor, float64(p.backlog)/purgeTime*late)
}

// purgeFast reports whether purges may run as fast as possible.
func (j *janitor) purgeFast(usage DiskUsage) bool {
	return j.idle() || usage > Normal || j.ticks < j.purger.hurryUntil
}

// HurryPurges has this node's leaders purge as fast as possible for a few seconds. Call it when a listing has met many expired keys.
func (w *Worker) HurryPurges() { w.janitor.hurry() }

func (j *janitor) hurry() { j.purger.hurryUntil = j.ticks + hurryTicks }

// idle reports whether no client has sent a request for some time.
func (j *janitor) idle() bool { return j.ticks-j.purger.lastRequest >= quietTicks }

// noteRequest notes a client's request, here or at another leader, so that purges leave time for clients.
func (j *janitor) noteRequest() { j.purger.lastRequest = j.ticks }

// purge proposes the purges for this turn.
func (j *janitor) purge(groups []*group, usage DiskUsage) {
	p := &j.purger
	passed, written := j.now-p.at, p.written
	p.at, p.written = j.now, 0
	if p.backlog == 0 {
		return
	}
	switch j.background.look(); {
	case j.background.congested:
		p.allowance = min(p.allowance+float64(written)+purgeFloor*passed.Seconds(), purgeMost)
	case j.purgeFast(usage):
		p.allowance = purgeMost
	default:
		p.allowance = min(p.allowance+p.rate()*passed.Seconds(), purgeMost)
	}
	step := max(purgeStep, uint64(p.allowance))
	proposed := false
	for range groups {
		g := groups[p.next%len(groups)]
		n, _ := g.part.Purgeable()
		if n = min(n, step); p.allowance < float64(max(n, purgeLeast)) {
			return
		}
		p.next++
		if n > 0 && g.lead != nil && g.lead.proposePurge(n) {
			p.allowance -= float64(max(n, purgeLeast))
			p.backlog -= min(n, p.backlog)
			proposed = true
		}
	}
	if !proposed {
		p.backlog = 0 // everything possible is proposed; the next tick counts again
	}
}

// proposePurge proposes to delete so many expired keys. It reports whether it did.
func (l *leader) proposePurge(keys uint64) bool {
	pending := l.proposed.purges
	if expired, _ := l.g.part.Purgeable(); pending >= l.maxCommands() || expired <= uint64(pending)*purgeMost {
		return false
	}
	if !l.g.rep.Serving() || !l.g.healthy() { // a purge reads the items
		return false
	}
	if !l.proposeMaintenance(&command.Command{Kind: command.KindPurge, Clock: l.g.clockNow(), Limit: uint32(keys)}) {
		return false
	}
	l.proposed.purges++
	return true
}
