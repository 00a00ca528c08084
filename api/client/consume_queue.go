package client

import (
	"math/rand/v2"
	"sync"
	"time"
)

const (
	// maxDueJournals bounds a worker's memory. Further journals wait for a scan, which waits for room.
	maxDueJournals = 100_000

	// A journal that has failed waits for up to firstJournalPause. The bound doubles with each failure in a row.
	firstJournalPause = 200 * time.Millisecond
	maxJournalPause   = time.Minute
)

// turnResult says what becomes of a journal after its turn.
type turnResult int

const (
	turnDone       turnResult = iota // nothing is left to do until the journal changes
	turnMore                         // it goes to the end of the queue
	turnFailed                       // it pauses
	turnFailedAnew                   // it pauses as after a first failure, because it has advanced
)

// journalQueue has the journals that a worker must look at. It hands them out in the order in which they became due, and none twice at a
// time. A journal in it is waiting, running or paused. It is safe for concurrent use.
//
// A failure may take as long as a timeout. So retries get at most half of the turns that run at a time, and other journals pass them.
type journalQueue struct {
	mu       sync.Mutex // guards all fields, and those of the journals
	nonEmpty sync.Cond
	hasRoom  sync.Cond
	journals map[string]*dueJournal
	waiting  []*dueJournal // without failures
	retries  []*dueJournal // waiting, with failures
	enqueued uint64        // the number of calls of enqueue
	closed   bool

	retrySlots int // how many more retries may run
}

type dueJournal struct {
	name     string
	order    uint64      // journalQueue.enqueued when it began to wait
	woken    bool        // it has become due again since its turn began
	failures int         // in a row
	pause    *time.Timer // nil unless it is paused
}

func newJournalQueue(concurrency int) *journalQueue {
	q := &journalQueue{journals: make(map[string]*dueJournal), retrySlots: max(concurrency/2, 1)}
	q.nonEmpty.L = &q.mu
	q.hasRoom.L = &q.mu
	return q
}

// add makes a journal due. It ends no pause. It reports false if the queue is full.
func (q *journalQueue) add(name string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.tryAdd(name)
}

// addWhenRoom is add, but waits while the queue is full and open.
func (q *journalQueue) addWhenRoom(name string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.tryAdd(name) && !q.closed {
		q.hasRoom.Wait()
	}
}

func (q *journalQueue) tryAdd(name string) bool {
	if j := q.journals[name]; j != nil {
		j.woken = true
		return true
	}
	if len(q.waiting) >= maxDueJournals {
		return false
	}
	j := &dueJournal{name: name}
	q.journals[name] = j
	q.enqueue(j)
	return true
}

func (q *journalQueue) enqueue(j *dueJournal) {
	q.enqueued++
	j.order = q.enqueued
	if j.failures > 0 {
		q.retries = append(q.retries, j)
	} else {
		q.waiting = append(q.waiting, j)
	}
	q.nonEmpty.Signal()
}

// nextList returns the list whose first journal is next; nil if no journal may run.
func (q *journalQueue) nextList() *[]*dueJournal {
	switch {
	case len(q.retries) > 0 && q.retrySlots > 0 && (len(q.waiting) == 0 || q.retries[0].order < q.waiting[0].order):
		return &q.retries
	case len(q.waiting) > 0:
		return &q.waiting
	}
	return nil
}

// take waits for the next journal, and returns nil once the queue is closed. Call finish after its turn.
func (q *journalQueue) take() *dueJournal {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.nextList() == nil && !q.closed {
		q.nonEmpty.Wait()
	}
	if q.closed {
		return nil
	}
	list := q.nextList()
	j := (*list)[0]
	(*list)[0] = nil
	*list = (*list)[1:]
	if j.failures > 0 {
		q.retrySlots--
	}
	q.hasRoom.Signal()
	j.woken = false
	return j
}

// othersWait reports whether a journal waits for its turn.
func (q *journalQueue) othersWait() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting)+len(q.retries) > 0
}

func (q *journalQueue) finish(j *dueJournal, result turnResult) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if j.failures > 0 {
		q.retrySlots++
	}
	if result != turnFailed {
		j.failures = 0
	}
	switch {
	case q.closed:
	case result == turnFailed || result == turnFailedAnew:
		longest := min(firstJournalPause<<min(j.failures, 16), maxJournalPause)
		j.failures++
		j.pause = time.AfterFunc(longest/2+rand.N(longest/2), func() { q.endPause(j.name) })
	case result == turnMore || j.woken:
		q.enqueue(j)
	default:
		delete(q.journals, j.name)
	}
}

// endPause lets a journal take its turn, if it is paused.
func (q *journalQueue) endPause(name string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if j := q.journals[name]; j != nil && j.pause != nil {
		j.pause.Stop()
		j.pause = nil
		q.enqueue(j)
	}
}

// close ends all waits and pauses.
func (q *journalQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	for _, j := range q.journals {
		if j.pause != nil {
			j.pause.Stop()
		}
	}
	q.nonEmpty.Broadcast()
	q.hasRoom.Broadcast()
}
