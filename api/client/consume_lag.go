package client

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
)

// The queue knows since when the entries of its journals wait, and which journals fail or have stopped. Health and recheckStopped use that.

// journalLag is what a due journal adds to the figures of its worker.
type journalLag struct {
	seen    []sighting // of entries that wait, ascending
	tracked time.Time  // since when the worker has owned it and noted its entries; zero if it has forgotten them
	lost    bool       // another worker owns it now
	failing bool       // a problem was reported since it last advanced

	// A journal that a worker takes over is in api.GroupScanning until a turn has looked at it, and then in api.GroupCatchingUp until the
	// position reaches inherited.
	phase     api.GroupPhase
	inherited int64
}

// sighting says that the entries up to a number, and after those of the previous sighting, have waited since a time.
type sighting struct {
	upTo  int64
	since time.Time
}

// saw notes the entries up to a number. Sightings are at least a second apart, and further in a long backlog, so that they stay few.
func (q *journalQueue) saw(j *dueJournal, number int64, scan scanRequest) {
	if scan.takeover && (j.lag.tracked.IsZero() || !j.lag.tracked.Before(scan.since)) {
		j.lag.inherited = number
		q.setPhase(j, api.GroupScanning)
	}
	seen, since := j.lag.seen, cmp.Or(scan.since, time.Now())
	switch last := len(seen) - 1; {
	case last >= 0 && number <= seen[last].upTo:
	case last >= 0 && since.Sub(seen[last].since) < max(time.Second, since.Sub(seen[0].since)/16):
		seen[last].upTo = number
	default:
		j.lag.seen = append(j.lag.seen, sighting{number, since})
	}
}

// advanced notes that the entries of a running journal are handled up to a position, and that those up to its counter exist.
func (q *journalQueue) advanced(j *dueJournal, position, counter int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.saw(j, counter, scanRequest{})
	j.lag.seen = slices.DeleteFunc(j.lag.seen, func(s sighting) bool { return s.upTo <= position })
	if j.lag.phase == api.GroupCatchingUp && position >= j.lag.inherited {
		q.setPhase(j, api.GroupCurrent)
	}
}

func (q *journalQueue) setFailing(j *dueJournal, failing bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	j.lag.failing = failing
}

func (q *journalQueue) lookedAt(j *dueJournal) {
	if j.lag.phase == api.GroupScanning {
		q.setPhase(j, api.GroupCatchingUp)
	}
}

func (q *journalQueue) turnEnded(j *dueJournal, result turnResult) {
	if (result == turnFailed || result == turnFailedAnew) && !j.lag.failing { // its reads have failed, so nothing new is known
		return
	}
	q.lookedAt(j)
	delete(q.stopped, j.name)
	if result == turnStopped {
		q.stopped[j.name] = true
	}
	if result == turnDone {
		j.lag.failing = false
	}
	if result == turnStopped || result == turnIgnored || result == turnDone && !j.woken { // otherwise the next turn finds out what is left
		q.forget(j)
	}
}

func (q *journalQueue) forget(j *dueJournal) {
	q.setPhase(j, api.GroupCurrent)
	j.lag = journalLag{}
}

func (q *journalQueue) setPhase(j *dueJournal, phase api.GroupPhase) {
	q.inPhase[j.lag.phase]--
	q.inPhase[phase]++
	j.lag.phase = phase
}

// retain takes the journals that other workers have gained out of the figures.
func (q *journalQueue) retain(owns func(name string) bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.DeleteFunc(q.stopped, func(name string, _ bool) bool { return !owns(name) })
	for name, j := range q.journals {
		lost := !owns(name)
		if lost && j.lag.phase != api.GroupCurrent {
			q.forget(j)
		}
		j.lag.lost = lost
	}
}

// trackAnew makes the takeover that was just requested include the journals that are due already.
func (q *journalQueue) trackAnew() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, j := range q.journals {
		j.lag.tracked = time.Now()
	}
}

// someStopped returns up to n journals and folders that need an operator. The order of a map makes the choice random.
func (q *journalQueue) someStopped(n int) (names []string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for name := range q.stopped {
		if len(names) == n {
			break
		}
		names = append(names, name)
	}
	return names
}

func (q *journalQueue) phase() api.GroupPhase {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, phase := range [...]api.GroupPhase{api.GroupScanning, api.GroupCatchingUp} {
		if q.inPhase[phase] > 0 {
			return phase
		}
	}
	return api.GroupCurrent
}

// figures returns since when the oldest entry waits, zero if none does, and counts the journals that fail and that have stopped.
func (q *journalQueue) figures() (oldest time.Time, failing, stopped int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, j := range q.journals {
		if j.lag.lost {
			continue
		}
		if seen := j.lag.seen; len(seen) > 0 && (oldest.IsZero() || seen[0].since.Before(oldest)) {
			oldest = seen[0].since
		}
		if j.lag.failing {
			failing++
		}
	}
	return oldest, failing, len(q.stopped)
}
