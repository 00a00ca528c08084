package badgerdb

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// Each commit adds compaction debt: the bytes that merges should read for it. Merges pay the debt as they read, and it is reset when
// nothing is left to merge. Merges sleep less as it grows. Above maxDebt, commits stall. So the speed of merges follows the present
// writes, not the backlog of an earlier burst.
const (
	maxDebt = 256 << 20
	// debtPerByte is the debt for a byte of a commit with a backlog of 1. It grows with the backlog, until merges keep up.
	debtPerByte = 6
	// leastCommitBytes is what a smaller commit counts as, since its table slows reads as much as a large one.
	leastCommitBytes = 256 << 10

	// sliceBytes is how much a merge reads between two rests. That takes about a millisecond.
	sliceBytes = 512 << 10
	// maxSlice limits the work that earns a rest. A longer slice has waited for a processor or a page.
	maxSlice    = 5 * time.Millisecond
	longestRest = 8 // times the duration of the slice before it
)

var errStopped = errors.New("the engine is closed")

// pacer shares the processors between merges and requests. Only the goroutine that merges calls begin, endWith, resume and advance.
type pacer struct {
	stopped  chan struct{} // closed by stop
	hurrying atomic.Int32  // callers of hurry

	sliceBegan time.Time
	sliceRead  int
	canceled   func() error // see endWith; nil if only stop ends the merge

	mu      sync.Mutex // guards the fields below
	paid    sync.Cond  // is signaled when the debt falls
	merging bool
	debt    int64
}

func newPacer() *pacer {
	p := &pacer{stopped: make(chan struct{})}
	p.paid.L = &p.mu
	return p
}

// throttle adds the debt of a commit of size bytes, and waits while there is too much. It does not wait if no merge runs, for example for
// lack of space.
func (p *pacer) throttle(size int, backlog float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.merging {
		p.debt += int64(debtPerByte * backlog * float64(max(size, leastCommitBytes)))
	}
	for p.debt > maxDebt {
		p.paid.Wait()
	}
}

// begin is called before each merge.
func (p *pacer) begin() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.merging = true
}

// idle is called when no merge follows the last one.
func (p *pacer) idle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.merging, p.debt = false, 0
	p.paid.Broadcast()
}

// pay lowers the debt and returns the rest of it.
func (p *pacer) pay(read int) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.debt = max(0, p.debt-int64(read))
	p.paid.Broadcast()
	return p.debt
}

// resume is called after a merge has waited for the disk, which earns no rest.
func (p *pacer) resume() { p.sliceBegan = time.Now() }

// advance counts bytes that a merge has read, and rests after each slice. It returns errStopped after stop.
func (p *pacer) advance(read int) error {
	if p.sliceRead += read; p.sliceRead < sliceBytes {
		return nil
	}
	if rest := restAfter(time.Since(p.sliceBegan), p.pay(p.sliceRead)); rest > 0 && p.hurrying.Load() == 0 {
		time.Sleep(rest)
	} else {
		runtime.Gosched()
	}
	p.sliceRead = 0
	p.resume()
	if p.canceled != nil && p.canceled() != nil {
		return p.canceled()
	}
	return p.err()
}

// endWith makes advance return the cause of ctx once that has ended, until the returned function is called.
func (p *pacer) endWith(ctx context.Context) (detach func()) {
	p.canceled = func() error { return context.Cause(ctx) }
	return func() { p.canceled = nil }
}

// restAfter returns how long a merge rests after it has worked for some time. Rests end before commits have to wait.
func restAfter(worked time.Duration, debt int64) time.Duration {
	const noRests = maxDebt * 3 / 4
	return time.Duration(int64(longestRest*min(worked, maxSlice)) * max(0, noRests-debt) / noRests)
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
