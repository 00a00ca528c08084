package client

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/routine"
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
	turnIgnored                      // the same, because the key or folder is no journal
	turnStopped                      // the same, until an operator comes
	turnMore                         // it goes to the end of the queue
	turnFailed                       // it pauses
	turnFailedAnew                   // it pauses as after a first failure, because it has advanced
)

// journalQueue has the journals that a worker must look at. It hands them out in the order in which they became due, and none twice at a
// time. A journal in it is waiting, running or paused. It is safe for concurrent use.
//
// A failure may take as long as a timeout. So retries get at most half of the turns that run at a time, and other journals pass them.
type journalQueue struct {
	concurrency int // turns that may run at a time
	spare       int // further ones, while so many turns are slow or committing

	mu       sync.Mutex // guards all that follows, and the fields of the journals
	mayRun   sync.Cond
	mayGoOn  sync.Cond
	hasRoom  sync.Cond
	journals map[string]*dueJournal
	waiting  []*dueJournal // without failures
	retries  []*dueJournal // waiting, with failures
	enqueued uint64        // the number of calls of enqueue
	held     bool          // no turn may begin, because the group is not active
	closed   bool

	running    int // turns, including the slow and the committing ones
	slow       int // turns with a call that has run for stallTime
	committing int // other turns, which wait for a commit or to continue after it
	continuing int // those of them that wait to continue; they go before new turns
	retrySlots int // how many more retries may run

	stopped map[string]bool        // the journals and folders that need an operator
	inPhase map[api.GroupPhase]int // counts the journals by their phase, unless that is api.GroupCurrent
}

type dueJournal struct {
	name       string
	order      uint64        // journalQueue.enqueued when it began to wait
	woken      bool          // it has become due again since the reads for its turn began
	failures   int           // in a row
	pause      *time.Timer   // nil unless it is paused
	read       *sharedRead   // for its next turn; nil if there is none
	committing bool          // its turn counts among journalQueue.committing
	retrying   bool          // its turn holds one of the retrySlots
	slow       chan struct{} // nil unless its turn is slow; gets a signal when an operator resumes it
	lag        journalLag

	// Only its turn uses these, without the mutex. It also reads committing and slow, which only it changes.
	pace       journalPace
	unreadable time.Time // since when its reads fail; zero if the last one has succeeded
}

func newJournalQueue(concurrency, spare int) *journalQueue {
	q := &journalQueue{
		concurrency: concurrency, spare: spare, retrySlots: max(concurrency/2, 1),
		journals: make(map[string]*dueJournal), stopped: make(map[string]bool), inPhase: make(map[api.GroupPhase]int),
	}
	q.mayRun.L = &q.mu
	q.mayGoOn.L = &q.mu
	q.hasRoom.L = &q.mu
	return q
}

// add makes a journal due that has entries up to a number. It ends no pause. It reports false if the queue is full.
func (q *journalQueue) add(name string, number int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.tryAdd(name, number, scanRequest{})
}

// addWhenRoom is add for a scan. It waits while the queue is full and open.
func (q *journalQueue) addWhenRoom(name string, number int64, scan scanRequest) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.tryAdd(name, number, scan) && !q.closed {
		q.hasRoom.Wait()
	}
}

func (q *journalQueue) tryAdd(name string, number int64, scan scanRequest) bool {
	j := q.journals[name]
	switch {
	case j != nil:
		j.woken = true
	case len(q.waiting) >= maxDueJournals:
		return false
	default:
		j = &dueJournal{name: name, pace: newJournalPace(scan.takeover), lag: journalLag{tracked: time.Now()}}
		q.journals[name] = j
		q.enqueue(j)
	}
	q.saw(j, number, scan)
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
	q.offer()
}

// hold says whether turns must wait. Journals still become due meanwhile.
func (q *journalQueue) hold(held bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.held = held
	q.offer()
}

// offer wakes a caller of continueTurn, or one of take if a journal may run.
func (q *journalQueue) offer() {
	if q.continuing > 0 {
		q.mayGoOn.Signal()
	} else if q.nextList() != nil {
		q.mayRun.Signal()
	}
}

// mostTurns returns how many turns may run, if so many of the committing ones continue.
func (q *journalQueue) mostTurns(continuing int) int {
	return q.concurrency + min(q.slow+q.committing-continuing, q.spare)
}

// nextList returns the list whose first journal is next; nil if no journal may run.
func (q *journalQueue) nextList() *[]*dueJournal {
	switch {
	case q.held || q.continuing > 0 || q.running >= q.mostTurns(0):
		return nil
	case len(q.retries) > 0 && q.retrySlots > 0 && (len(q.waiting) == 0 || q.retries[0].order < q.waiting[0].order):
		return &q.retries
	case len(q.waiting) > 0:
		return &q.waiting
	}
	return nil
}

// take waits for the next journal, and returns nil once the queue is closed. Call finish after its turn. read is nil if the turn must read
// alone.
func (q *journalQueue) take() (_ *dueJournal, read *sharedRead) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.nextList() == nil && !q.closed {
		q.mayRun.Wait()
	}
	if q.closed {
		return nil, nil
	}
	list := q.nextList()
	j := (*list)[0]
	if j.read == nil && list == &q.waiting && len(q.waiting) >= leastSharing {
		shareRead(q.waiting[:min(len(q.waiting), mostSharing)])
	}
	read, j.read = j.read, nil
	j.woken = j.woken && read != nil
	(*list)[0] = nil
	*list = (*list)[1:]
	q.running++
	j.retrying = j.failures > 0
	if j.retrying {
		q.retrySlots--
	}
	q.hasRoom.Signal()
	q.offer()
	return j, read
}

// othersWait reports whether a journal waits for its turn.
func (q *journalQueue) othersWait() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting)+len(q.retries) > 0
}

// markSlow notes that a call of a running turn has run for stallTime. It returns j.slow, and whether slow turns keep all others from
// running.
func (q *journalQueue) markSlow(j *dueJournal) (resumed <-chan struct{}, full bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if j.slow == nil {
		j.slow = make(chan struct{}, 1)
		q.slow++
	}
	q.endRetry(j)
	q.lookedAt(j)
	q.offer()
	return j.slow, q.slow >= q.concurrency+q.spare
}

// markCommitting notes that a running turn will not call the function before continueTurn. Another may then begin, so more commits share
// their messages and fsyncs.
func (q *journalQueue) markCommitting(j *dueJournal) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !j.committing && j.slow == nil {
		j.committing = true
		q.committing++
		q.offer()
	}
}

// continueTurn waits until a turn that has been committing may call the function again, or the queue is closed.
func (q *journalQueue) continueTurn(j *dueJournal) {
	if !j.committing {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.continuing++
	for q.running > q.mostTurns(1) && !q.closed {
		q.mayGoOn.Wait()
	}
	q.continuing--
	q.endCommit(j)
	q.offer()
}

func (q *journalQueue) endCommit(j *dueJournal) {
	if j.committing {
		j.committing = false
		q.committing--
	}
}

func (q *journalQueue) endRetry(j *dueJournal) {
	if j.retrying {
		j.retrying = false
		q.retrySlots++
	}
}

// abandon lets a journal have further turns, although a slow one that cannot commit still runs. They begin with a single entry.
func (q *journalQueue) abandon(j *dueJournal) {
	q.mu.Lock()
	defer q.mu.Unlock()
	next := &dueJournal{name: j.name, lag: j.lag, pace: newJournalPace(true)}
	next.lag.failing = false
	j.lag = journalLag{}
	q.journals[j.name] = next
	q.enqueue(next)
}

func (q *journalQueue) finish(j *dueJournal, result turnResult) {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer q.offer()
	q.running--
	q.endRetry(j)
	q.endCommit(j)
	if j.slow != nil {
		j.slow = nil
		q.slow--
	}
	if q.closed || q.journals[j.name] != j {
		return
	}
	q.turnEnded(j, result)
	if result != turnFailed {
		j.failures = 0
	}
	switch {
	case result == turnFailed || result == turnFailedAnew:
		longest := min(firstJournalPause<<min(j.failures, 16), maxJournalPause)
		j.failures++
		j.pause = time.AfterFunc(longest/2+rand.N(longest/2), func() { q.resume(j.name) })
	case result == turnMore || j.woken:
		q.enqueue(j)
	default:
		delete(q.journals, j.name)
	}
}

// resume ends the pause of a journal, or tells its slow turn that the position may have moved.
func (q *journalQueue) resume(name string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	j := q.journals[name]
	if j == nil {
		return
	}
	routine.Signal(j.slow)
	if j.pause != nil {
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
	q.mayRun.Broadcast()
	q.mayGoOn.Broadcast()
	q.hasRoom.Broadcast()
}
