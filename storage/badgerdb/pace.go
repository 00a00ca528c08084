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
//
// The debt of background work is kept apart, and is paid last. It stalls no commit: the work itself pauses while both debts together exceed
// maxDebt. For example, an index build keeps its debt near 256 MiB, so merges do not rest. Clients can still add 256 MiB of their own.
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
	onSlice    func()       // see Config.OnMergeSlice; may be nil

	mu             sync.Mutex // guards the fields below
	paid           sync.Cond  // is signaled when the debt falls, and by unthrottle
	merging        bool
	debt           int64
	backgroundDebt int64
	prepaidBytes   int // of background work that has its debt, and is not committed yet
	unthrottled    int // callers of unthrottle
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
	size = max(size, leastCommitBytes)
	prepaid := min(size, p.prepaidBytes)
	p.prepaidBytes -= prepaid
	p.debt += p.debtFor(size-prepaid, backlog)
	for p.debt > maxDebt && p.unthrottled == 0 {
		p.paid.Wait()
	}
	p.debt = min(p.debt, maxDebt) // or the next commit would wait for all that were unthrottled
}

// debtFor returns the debt for writing so many bytes. The caller must hold mu.
func (p *pacer) debtFor(size int, backlog float64) int64 {
	if !p.merging {
		return 0
	}
	return int64(debtPerByte * backlog * float64(size))
}

// prepay adds the debt for bytes of background work, which later commits write.
func (p *pacer) prepay(size int, backlog float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.prepaidBytes += size
	p.backgroundDebt += p.debtFor(size, backlog)
}

// behind reports whether background work should pause.
func (p *pacer) behind() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.debt+p.backgroundDebt > maxDebt
}

// unthrottle ends the waits of commits until the returned function is called.
func (p *pacer) unthrottle() (end func()) {
	add := func(callers int) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.unthrottled += callers
		p.paid.Broadcast()
	}
	add(1)
	return func() { add(-1) }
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
	p.merging, p.debt, p.backgroundDebt = false, 0, 0
	p.paid.Broadcast()
}

// pay lowers the debts and returns the rest of both.
func (p *pacer) pay(read int) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	first := min(int64(read), p.debt)
	p.debt -= first
	p.backgroundDebt = max(0, p.backgroundDebt-(int64(read)-first))
	p.paid.Broadcast()
	return p.debt + p.backgroundDebt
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
	if p.onSlice != nil {
		p.onSlice()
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
