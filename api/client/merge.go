package client

import (
	"cmp"
	"context"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
)

// Concurrent calls to one node share requests. The calls that have left recently are a round. While a round has fewer than mergeFrom
// calls without an answer, a new call leaves at once, as a request of its own. Otherwise it queues. The queue leaves as one batch, and
// is the next round, when the round is answered or too old. So a call waits for at most maxHold, whatever happens to others.
//
// These batches are prompt: a node defers an operation that would have to wait, and its call then sends it alone. So a locked key
// delays no other, even behind a proxy that holds back a response until its end.

const (
	mergeFrom = 2
	// The limits of callQueue.hold.
	minReadHold, minWriteHold, maxHold = time.Millisecond, 2 * time.Millisecond, 20 * time.Millisecond

	// maxMergedValue is the size in bytes of the largest value in a shared request. Nodes defer gets of twice as much.
	maxMergedValue = 16 << 10
	// A queue with so many calls or bytes leaves at once.
	maxMergedCalls = 256
	maxMergedBytes = 256 << 10
	// afterLargeValue is how many calls go alone after a large response. If more large responses follow, a batch would defer them
	// or wait for them.
	afterLargeValue = 8
)

// callQueue merges the reads, or the writes, to one node. It is safe for concurrent use.
type callQueue struct {
	mu        sync.Mutex // guards what follows, and waiter.flight
	round     uint64     // its number
	began     time.Time
	open      int // calls of the round without an answer; a round that never gets them all ends by its age
	skip      int // calls that go alone
	durations     // of requests

	queue   []*waiter
	bytes   int         // of the queue's keys and values
	timer   *time.Timer // sends the queue; nil if it is empty
	leaving bool        // a goroutine is about to take the queue
}

// durations describes how long recent requests have taken.
type durations struct {
	usual time.Duration // their moving average
	least time.Duration // the shortest; it rises slowly, in case the way to the node gets longer
}

func (d *durations) add(took time.Duration) {
	d.usual += (took - d.usual) / 16
	d.least = min(took, cmp.Or(d.least, took)+(took-d.least)/256)
}

// waiter is an attempt in a queue or in a shared request.
type waiter struct {
	op       api.BatchOp // has memory of the caller, so it is read only while the waiter is in the queue
	token    string
	deadline time.Time
	finishBy time.Time     // as in request
	answered chan struct{} // closed after answer and round are set
	answer   answer
	round    uint64  // in which it goes alone, 0 for none
	flight   *flight // nil while it is in the queue
}

func (w *waiter) size() int { return len(w.op.Key) + len(w.op.Value) + len(w.op.ContentType) }

// flight is a shared request.
type flight struct {
	batchRequest
	waiters []*waiter
	round   uint64
	ctx     context.Context //nolint:containedctx // of the request
	cancel  context.CancelFunc

	mu        sync.Mutex // guards what follows
	waiting   []bool     // by index: the caller is there, and has no answer
	callers   int        // that are waiting
	abandoned int        // operations without a caller and without an answer
}

// roundTrip is transport.roundTrip for an attempt of cl, which may share a request.
func (c *Client) roundTrip(ctx context.Context, cl *call, e *endpoint, deadline time.Time) (resp *response, sent bool, err error) {
	if !cl.merges || c.cfg.NoMerge || !e.takesBatches() {
		return c.trans.roundTrip(ctx, e, &cl.req, deadline)
	}
	cl.merges = false // whatever has failed an attempt may fail only batches
	m := merger{c, e, &e.lanes.reads, minReadHold}
	if cl.write {
		m.callQueue, m.minHold = &e.lanes.writes, minWriteHold
	} else if cl.checked {
		m.callQueue = &e.lanes.unconfirmed
	}
	began := time.Now()
	round, w := m.enter(cl, began, deadline)
	if w != nil {
		if err := m.await(ctx, w); err != nil {
			return nil, w.flight != nil, err
		}
		if !w.answer.alone {
			cl.unconfirmed = cl.checked
			resp, sent, err = w.answer.exchanged()
			if isLarge(resp) {
				m.finish(0, 1, time.Since(began), true)
			}
			return resp, sent, err
		}
		round, began = w.round, time.Now()
	}
	resp, sent, err = c.trans.roundTrip(ctx, e, &cl.req, deadline)
	if m.finish(round, 1, time.Since(began), isLarge(resp)) {
		go m.send()
	}
	return resp, sent, err
}

// isLarge reports whether a response would delay others in a batch. It may be nil.
func isLarge(resp *response) bool { return resp != nil && len(resp.body) > 2*maxMergedValue }

// merger is a callQueue with what it needs to send.
type merger struct {
	c *Client
	e *endpoint
	*callQueue
	minHold time.Duration
}

// heldUntil returns when the round is too old. The caller must hold mu.
func (m merger) heldUntil() time.Time { return m.began.Add(min(max(m.minHold, m.hold()), maxHold)) }

// hold returns how long a round holds the queue back. If requests take much longer than the fastest one, they wait for a processor or a
// disk. A further request would only add to that, so the round may take its time. If the time goes into the network, waiting gains less.
func (q *callQueue) hold() time.Duration { return max(q.usual/2, 6*(q.usual-q.least)) }

// enter returns a waiter if cl has joined the queue. Otherwise cl goes alone, as a part of the round, or of none if that is 0.
func (m merger) enter(cl *call, now, deadline time.Time) (round uint64, _ *waiter) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.skip > 0 {
		m.skip--
		return 0, nil
	}
	if len(m.queue) == 0 && (m.open == 0 || !now.Before(m.heldUntil())) {
		m.beginRound(now, 0)
	}
	if len(m.queue) == 0 && m.open < mergeFrom {
		m.open++
		return m.round, nil
	}
	op, ok := cl.batchOp()
	if !ok || len(m.queue) > 0 && m.queue[0].token != cl.req.token {
		return 0, nil
	}
	w := &waiter{op: op, token: cl.req.token, deadline: deadline, finishBy: cl.req.finishBy, answered: make(chan struct{})}
	m.queue, m.bytes = append(m.queue, w), m.bytes+w.size()
	switch {
	case m.leaving:
	case len(m.queue) >= maxMergedCalls || m.bytes >= maxMergedBytes:
		m.leaving = true
		go m.send()
	case m.timer == nil:
		m.timer = time.AfterFunc(m.heldUntil().Sub(now), m.expire)
	}
	return 0, w
}

func (q *callQueue) beginRound(now time.Time, calls int) {
	q.round++
	q.began, q.open = now, calls
}

// finish records that a request with calls of a round has ended, perhaps with a large value. If it returns true, the caller must call send.
func (q *callQueue) finish(round uint64, calls int, took time.Duration, large bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.add(min(took, 2*maxHold))
	if large {
		q.skip = afterLargeValue
	}
	if round == 0 || round != q.round {
		return false
	}
	q.open -= calls
	return q.open == 0 && q.depart()
}

// depart reports whether the queue needs a goroutine that sends it, which the caller must provide. The caller must hold mu.
func (q *callQueue) depart() bool {
	if q.leaving || len(q.queue) == 0 {
		return false
	}
	q.leaving = true
	return true
}

// expire sends the queue because the round is too old.
func (m merger) expire() {
	m.mu.Lock()
	depart := m.depart()
	m.mu.Unlock()
	if depart {
		m.send()
	}
}

// send sends the queue, and further ones as long as it ends their rounds. It returns soon after its last caller has.
func (m merger) send() {
	for {
		runtime.Gosched() // the callers that were just answered come back with their next calls
		f := m.take()
		if f == nil {
			return
		}
		began := time.Now()
		m.c.sendBatch(f.ctx, m.e, &f.batchRequest, f.deliver)
		f.cancel()
		if !m.finish(f.round, f.count, time.Since(began), false) {
			return
		}
	}
}

// take makes the queue the next round. It returns nil if there is nothing to share.
func (m merger) take() *flight {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.timer != nil {
		m.timer.Stop()
	}
	n, size := 0, 0
	for ; n < min(len(m.queue), maxMergedCalls) && size < maxMergedBytes; n++ {
		size += m.queue[n].size()
	}
	waiters := m.queue[:n:n]
	m.queue, m.bytes, m.timer = m.queue[n:], m.bytes-size, nil
	if m.leaving = len(m.queue) > 0; m.leaving {
		go m.send()
	}
	m.beginRound(now, n)
	if n == 1 {
		waiters[0].answer.alone, waiters[0].round = true, m.round
		close(waiters[0].answered)
	}
	if n <= 1 {
		return nil
	}
	f := &flight{waiters: waiters, round: m.round, waiting: make([]bool, n), callers: n}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	f.token, f.unconfirmed = waiters[0].token, m.callQueue == &m.e.lanes.unconfirmed
	f.encode(waiters, size)
	for i, w := range waiters {
		f.waiting[i], w.flight = true, f
		if w.deadline.After(f.deadline) {
			f.deadline, f.finishBy = w.deadline, w.finishBy // an earlier one would cut the other calls short
		}
	}
	return f
}

// await waits until w has its answer. After an error it never gets one, and was sent if and only if it has a flight.
func (m merger) await(ctx context.Context, w *waiter) (err error) {
	timer := time.NewTimer(time.Until(w.deadline))
	defer timer.Stop()
	select {
	case <-w.answered:
		return nil
	case <-ctx.Done():
		err = ctx.Err()
	case <-timer.C:
		err = os.ErrDeadlineExceeded
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if i := slices.Index(m.queue, w); i >= 0 {
		m.queue, m.bytes = slices.Delete(m.queue, i, i+1), m.bytes-w.size()
		if len(m.queue) == 0 && m.timer != nil {
			m.timer.Stop()
			m.timer = nil
		}
		return err
	}
	if w.flight != nil && !w.flight.abandon(w) && !w.answer.alone {
		return nil // the answer has just come
	}
	if w.answer.alone {
		w.flight = nil
	}
	return err
}

// deliver passes an answer to its caller.
func (f *flight) deliver(i int, a answer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.waiting[i] {
		f.abandoned--
		return
	}
	f.waiters[i].answer = a
	close(f.waiters[i].answered)
	f.release(i)
}

// abandon records that the caller of w has left. It returns false if w has its answer.
func (f *flight) abandon(w *waiter) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.Index(f.waiters, w)
	if !f.waiting[i] {
		return false
	}
	f.abandoned++
	f.release(i)
	return true
}

// release ends the request if it only waits for answers that nobody wants. The caller must hold mu.
func (f *flight) release(i int) {
	f.waiting[i] = false
	if f.callers--; f.callers == 0 && f.abandoned > 0 {
		f.cancel()
	}
}
