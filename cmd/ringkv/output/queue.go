package output

import (
	"io"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
)

// maxQueued is the size limit for the lines that wait in a Queue, in bytes.
const maxQueued = 1 << 20

// Queue passes lines to a stream without ever blocking its writers. One goroutine writes to the stream. If the stream does
// not accept data, lines above the size limit are dropped and counted. Processes that run nodes write to their standard
// streams through a Queue, because the program that reads these streams may hang.
type Queue struct {
	out  io.Writer
	wake chan struct{} // has a token when run has something to do
	done chan struct{} // closed when run has returned

	mu      sync.Mutex // guards the fields below; not held while writing to out
	report  func(lines uint64) []byte
	lines   []queuedLine
	size    int    // of lines and of those being written, bytes
	dropped uint64 // lines since the last accepted one
	total   uint64 // dropped lines since the start
	closed  bool
	idle    chan struct{} // if not nil, closed when nothing is left to write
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
			<-q.wake
			continue
		}
		for _, line := range lines {
			q.writeReport(line.dropped)
			q.write(line.text)
			q.release(len(line.text))
		}
		q.writeReport(dropped)
	}
}

// writeReport writes a line in place of dropped lines, if there are any.
func (q *Queue) writeReport(dropped uint64) {
	if dropped == 0 {
		return
	}
	q.mu.Lock()
	report := q.report
	q.mu.Unlock()
	q.write(report(dropped))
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

// write writes one line. If the stream fails, for example because a pipe has no reader, the line counts as dropped.
func (q *Queue) write(line []byte) {
	if _, err := q.out.Write(line); err != nil {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.total++
	}
}

// release subtracts written bytes from the size of the queue.
func (q *Queue) release(size int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.size -= size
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
