package badgerdb

import (
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// The backlog is the size of level 0 to the size at which it is merged. It decides who gives way:
//
//	backlog             merges                                commits
//	below 1             work a fifth of the time              go on
//	1 to maxBacklog     rest less as it grows                 go on
//	from maxBacklog     do not rest                           wait until merges have read a multiple of their size
const (
	maxBacklog  = 2.0
	longestRest = 4.0 // times the duration of the work before it
	// sliceBytes is how much a merge reads between two rests. That takes about a millisecond.
	sliceBytes = 512 << 10
	// mergedPerByte is the multiple at maxBacklog. It grows with the backlog, until merges keep up.
	mergedPerByte = 8
	// leastCommitBytes is what a smaller commit counts as, since its table slows reads as much as a large one.
	leastCommitBytes = 256 << 10
)

var errStopped = errors.New("the engine is closed")

// pacer shares the processors between merges and requests. Only the goroutine that merges calls begin, resume and advance.
type pacer struct {
	backlog  func() float64
	stopped  chan struct{} // closed by stop
	hurrying atomic.Int32  // callers of hurry

	sliceBegan time.Time
	sliceRead  int

	mu       sync.Mutex // guards the fields below
	progress sync.Cond  // is signaled when they change
	merging  bool
	read     int64 // bytes, by all merges
}

func newPacer(backlog func() float64) *pacer {
	p := &pacer{backlog: backlog, stopped: make(chan struct{})}
	p.progress.L = &p.mu
	return p
}

// throttle delays a commit of size bytes while merges are far behind. It returns if none runs, for example for lack of space.
func (p *pacer) throttle(size int) {
	backlog := p.backlog()
	if backlog < maxBacklog {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	goal := p.read + int64(mergedPerByte*(backlog-maxBacklog+1))*int64(max(size, leastCommitBytes))
	for p.merging && p.read < goal {
		p.progress.Wait()
	}
}

// begin and idle mark the times during which merges follow each other.
func (p *pacer) begin() { p.report(true, 0) }
func (p *pacer) idle()  { p.report(false, 0) }

func (p *pacer) report(merging bool, read int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.merging = merging
	p.read += int64(read)
	p.progress.Broadcast()
}

// resume is called after a merge has waited for the disk, which earns no rest.
func (p *pacer) resume() { p.sliceBegan = time.Now() }

// advance counts bytes that a merge has read, and rests after each slice. It returns errStopped after stop.
func (p *pacer) advance(read int) error {
	if p.sliceRead += read; p.sliceRead < sliceBytes {
		return nil
	}
	p.report(true, p.sliceRead)
	p.sliceRead = 0
	defer p.resume()
	rest := time.Duration(0)
	if p.hurrying.Load() == 0 {
		rest = restAfter(time.Since(p.sliceBegan), p.backlog())
	}
	if rest > 0 {
		time.Sleep(rest)
	} else {
		runtime.Gosched()
	}
	return p.err()
}

// maxSlice limits the work that earns a rest. A longer slice has waited for a processor or a page.
const maxSlice = 5 * time.Millisecond

// restAfter returns how long a merge rests after it has worked for some time.
func restAfter(worked time.Duration, backlog float64) time.Duration {
	share := min(max((maxBacklog-backlog)/(maxBacklog-1), 0), 1)
	return time.Duration(longestRest * share * float64(min(worked, maxSlice)))
}

// hurry ends the rests until the returned function is called.
func (p *pacer) hurry() (end func()) {
	p.hurrying.Add(1)
	return func() { p.hurrying.Add(-1) }
}

func (p *pacer) stop() { close(p.stopped) }

// err returns errStopped after stop.
func (p *pacer) err() error {
	select {
	case <-p.stopped:
		return errStopped
	default:
		return nil
	}
}
