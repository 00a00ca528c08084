package output

import (
	"errors"
	"io"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
)

// maxQueued is the size limit for the lines that wait in a Queue, in bytes.
const maxQueued = 1 << 20

const (
	blockedAfter = 5 * time.Second // a write that takes longer makes Err fail
	retryPause   = 5 * time.Second // between two attempts to report lines that the stream has refused
)

// errNotRead is returned when the stream is blocked, or far slower than the writers.
var errNotRead = errors.New("the lines are not accepted in time")

// Queue passes lines to a stream without ever blocking its writers. One goroutine writes to the stream. If the stream does
// not accept data, lines above the size limit are dropped and counted. Processes that run nodes write to their standard
// streams through a Queue, because the program that reads these streams may hang.
type Queue struct {
	out  io.Writer
	wake chan struct{} // has a token when run has something to do
	done chan struct{} // closed when run has returned

	unreported uint64 // missing lines that the stream has not been told of; only run uses it

	mu      sync.Mutex // guards the fields below; not held while writing to out
	report  func(lines uint64) []byte
	lines   []queuedLine
	size    int    // of lines and of those being written, bytes
	dropped uint64 // lines since the last accepted one
	total   uint64 // dropped lines since the start
	closed  bool
	idle    chan struct{} // if not nil, closed when nothing is left to write
	began   time.Time     // of the running write; zero if there is none
	err     error         // of the last write
}

// queuedLine is a line and the number of lines that were dropped before it.
type queuedLine struct {
	text    []byte
	dropped uint64
}

// NewQueue starts a queue for out. In place of dropped lines, it writes the result of report for their number. The caller
// must call Close.
func NewQueue(out io.Writer, report func(lines uint64) []byte) *Queue {
	q := &Queue{out: out, report: report, wake: make(chan struct{}, 1), done: make(chan struct{})}
	go q.run()
	return q
}

// Write implements io.Writer. p must consist of whole lines. Write never fails.
func (q *Queue) Write(p []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed || !q.fits(len(p)) {
		q.dropped++
		q.total++
		return len(p), nil
	}
	q.lines = append(q.lines, queuedLine{append([]byte(nil), p...), q.dropped})
	q.size += len(p)
	q.dropped = 0
	routine.Signal(q.wake)
	return len(p), nil
}

// fits reports whether the queue accepts size more bytes. After a dropped line, half of the queue must become free first, so
// that lines are missing in few places. The caller holds mu.
func (q *Queue) fits(size int) bool {
	limit := maxQueued
	if q.dropped > 0 {
		limit /= 2
	}
	return q.size == 0 || q.size+size <= limit
}

// Dropped returns the number of lines that were dropped since the start.
func (q *Queue) Dropped() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.total
}

// Err returns why lines do not reach the stream now, or nil if they do.
func (q *Queue) Err() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.size > maxQueued/4 || !q.began.IsZero() && time.Since(q.began) > blockedAfter {
		return errNotRead
	}
	return q.err
}

// SetReport replaces the function that was passed to NewQueue.
func (q *Queue) SetReport(report func(lines uint64) []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.report = report
}

// run writes lines until the queue is closed and empty.
func (q *Queue) run() {
	defer close(q.done)
	for {
		lines, dropped, closed := q.take()
		if len(lines) == 0 && dropped == 0 {
			if closed {
				return
			}
			q.await()
			continue
		}
		for _, line := range lines {
			q.writeReport(line.dropped)
			q.writeLine(line.text)
		}
		q.writeReport(dropped)
	}
}

// await waits until run has something to do. After a failure it also repeats the report, so that Err recovers without a new line.
func (q *Queue) await() {
	var retry <-chan time.Time
	if q.unreported > 0 {
		retry = time.After(retryPause)
	}
	select {
	case <-q.wake:
	case <-retry:
		q.writeReport(0)
	}
}

// writeReport writes a line in place of the dropped lines and of those that the stream has refused, if there are any.
func (q *Queue) writeReport(dropped uint64) {
	if q.unreported += dropped; q.unreported == 0 {
		return
	}
	q.mu.Lock()
	report := q.report
	q.mu.Unlock()
	if q.write(report(q.unreported)) {
		q.unreported = 0
	}
}

// take removes and returns all lines, and the number of lines that were dropped after the last one.
func (q *Queue) take() (lines []queuedLine, dropped uint64, closed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	lines, dropped = q.lines, q.dropped
	q.lines, q.dropped = nil, 0
	if len(lines) == 0 && dropped == 0 && q.idle != nil {
		close(q.idle)
		q.idle = nil
	}
	return lines, dropped, q.closed
}

// writeLine writes one line of the queue. If the stream fails, for example because a pipe has no reader, the line counts as dropped.
func (q *Queue) writeLine(line []byte) {
	written := q.write(line)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.size -= len(line)
	if !written {
		q.total++
		q.unreported++
	}
}

// write writes to the stream, and reports whether that has succeeded.
func (q *Queue) write(line []byte) bool {
	q.mu.Lock()
	q.began = time.Now()
	q.mu.Unlock()
	_, err := q.out.Write(line)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.began, q.err = time.Time{}, err
	return err == nil
}

// Flush waits for at most d until all lines are written. It reports whether they are.
func (q *Queue) Flush(d time.Duration) bool {
	q.mu.Lock()
	if q.idle == nil {
		q.idle = make(chan struct{})
	}
	idle := q.idle
	q.mu.Unlock()
	routine.Signal(q.wake)
	select {
	case <-idle:
		return true
	case <-q.done:
		return true
	case <-time.After(d):
		return false
	}
}

// Close closes the queue after all lines are written, or after d. In the second case its goroutine ends once the stream
// accepts or rejects the current line.
func (q *Queue) Close(d time.Duration) {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.Flush(d)
}
