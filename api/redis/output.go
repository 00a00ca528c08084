package redis

import (
	"bytes"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// Replies are gathered until they have flushBytes or are flushAge old, while further commands wait.
	flushBytes = 16 << 10
	flushAge   = 10 * time.Millisecond
	// takeOverAfter is how long a write may block before the connection is read again. Many clients send a whole pipeline before they read.
	takeOverAfter = 20 * time.Millisecond
	// maxWaiting limits the replies that wait for their client. At the limit, the client has maxPause to take some.
	maxWaiting = 64 << 20
	maxPause   = 2 * time.Second
	pauseCheck = 100 * time.Millisecond
	// maxWrite is the most that one write sends, so that the progress of a slow client shows.
	maxWrite = 128 << 10
	// chunkMemory is what a part of the backlog takes beside its bytes.
	chunkMemory = 64
)

// output writes the replies of a connection. The goroutine that serves the connection calls its methods.
type output struct {
	sock     net.Conn
	client   Client
	takeOver func()
	timer    *time.Timer   // calls takeOver; nil before the first write
	progress chan struct{} // has a token after a write
	failed   atomic.Bool   // nothing more can be written

	gathered []byte
	since    time.Time // when the command of the first reply in gathered began

	mu      sync.Mutex // guards the fields below
	backlog [][]byte
	waiting int64     // memory of backlog and of the running write
	writing bool      // a goroutine writes, and will write the backlog
	wrote   time.Time // when that has last ended
	claim   budget.Claim
	pace    *budget.Pace // while the claim holds memory
}

func (o *output) init(pool *budget.Pool, sock net.Conn, client Client, takeOver func()) {
	o.sock, o.client, o.takeOver, o.progress, o.claim.Pool = sock, client, takeOver, make(chan struct{}, 1), pool
}

// expect says that a command begins. The age of its reply counts from now, so that a late reply does not wait for another command too.
func (o *output) expect() {
	if len(o.gathered) == 0 {
		o.since = time.Now()
	}
}

func (o *output) add(reply resp.Value, version resp.Version) {
	if size := reply.MaxLen(); size > cap(o.gathered)-len(o.gathered) { // Go would grow by a quarter, and copy a pipeline's replies often
		o.gathered = slices.Grow(o.gathered, max(size, min(len(o.gathered), maxWrite)))
	}
	o.gathered = reply.Append(o.gathered, version)
}

// isDue reports whether there are replies to flush now. busy says that more are about to follow, and hold that they should be awaited.
func (o *output) isDue(busy, hold bool) bool {
	return len(o.gathered) > 0 && (!busy || len(o.gathered) >= flushBytes || !hold && time.Since(o.since) >= flushAge)
}

// flush writes the gathered replies, or adds them to the backlog. It reports false if the write has blocked, so that another goroutine
// serves the connection now.
func (o *output) flush() (serving bool) { return o.flushAllBut(0) }

// flushAllBut is flush, but keeps the last bytes.
func (o *output) flushAllBut(keep int) (serving bool) {
	chunk := o.gathered[:len(o.gathered)-keep]
	if o.gathered = append([]byte(nil), o.gathered[len(chunk):]...); o.postpone(chunk) {
		o.awaitRoom()
		return true
	}
	if o.timer == nil {
		o.timer = time.AfterFunc(time.Hour, o.takeOver) // it must not run before the field is set
	}
	o.timer.Reset(takeOverAfter)
	o.write(chunk)
	if serving = o.timer.Stop(); serving && keep == 0 && cap(chunk) <= flushBytes {
		o.gathered = chunk[:0]
	}
	for chunk = o.next(chunk); chunk != nil; chunk = o.next(chunk) {
		o.write(chunk)
	}
	return serving
}

// postpone counts the memory of a chunk, and adds it to the backlog if another goroutine is writing. Otherwise the caller must write it.
func (o *output) postpone(chunk []byte) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	postponed := o.writing
	if postponed {
		if len(chunk) < cap(chunk)/2 {
			chunk = bytes.Clone(chunk)
		}
		o.backlog = append(o.backlog, chunk)
	}
	o.writing, o.waiting = true, o.waiting+int64(cap(chunk))+chunkMemory
	if o.claim.Set(o.waiting); o.pace == nil && o.waiting > budget.Small {
		o.pace = o.claim.Pool.Pace(o.client.WriteWouldBlock, o.client.Cut)
	}
	return postponed
}

// next gives back the memory of a chunk that is written, and returns the next one; nil if there is none.
func (o *output) next(written []byte) (chunk []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer routine.Signal(o.progress)
	o.waiting -= int64(cap(written)) + chunkMemory
	o.claim.Set(o.waiting)
	if len(o.backlog) > 0 {
		chunk, o.backlog[0], o.backlog = o.backlog[0], nil, o.backlog[1:]
		return chunk
	}
	if o.pace != nil {
		o.pace.Stop()
	}
	o.writing, o.backlog, o.pace = false, nil, nil
	o.wrote = time.Now()
	return nil
}

func (o *output) write(chunk []byte) {
	for part := range slices.Chunk(chunk, maxWrite) {
		if o.failed.Load() {
			return
		}
		o.allow(len(part))
		if _, err := o.sock.Write(part); err != nil {
			o.fail()
		}
		routine.Signal(o.progress)
	}
}

func (o *output) allow(n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.pace != nil {
		o.pace.Allow(int64(n))
	}
}

// failIfReset notices a client that is gone without another write, for whose replies further commands would be executed first.
func (o *output) failIfReset() {
	if !o.isWriting() && o.client.IsReset() {
		o.fail()
	}
}

func (o *output) fail() {
	o.failed.Store(true)
	o.client.Cut()
}

// awaitRoom waits while the backlog is too large for the connection or for the node. It cuts off a client that takes nothing meanwhile.
// As in budget.Pace, only the checks that find the socket full count against the client.
func (o *output) awaitRoom() {
	var paused time.Duration
	for !o.failed.Load() && o.isCrowded() {
		select {
		case <-o.progress:
			paused = 0
		case <-time.After(pauseCheck):
			if o.client.WriteWouldBlock() {
				paused += pauseCheck
			}
		}
		if paused >= maxPause {
			o.fail()
		}
	}
}

func (o *output) isCrowded() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.waiting > maxWaiting || o.waiting > budget.Small && (o.claim.Overdrawn() || o.client.IsStranger())
}

// wait waits until the backlog is written, or lost.
func (o *output) wait() {
	for o.isWriting() {
		<-o.progress
	}
}

// quietFor returns how long no reply has been waiting. Any goroutine may call it.
func (o *output) quietFor() time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.writing {
		return 0
	}
	return time.Since(o.wrote)
}

func (o *output) isWriting() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.writing
}
