package transport

import (
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/routine"
)

// maxSpare is the largest buffer that an idle outbox keeps for the next frame, in bytes.
const maxSpare = 256 << 10

// outbox is the send queue of one stream. Any goroutine adds envelopes; they are appended to the last queued frame. One writer
// goroutine (run) writes the frames. Envelopes added while it writes share the next frame: there is no other batching.
//
// flush writes lazily added envelopes from the caller's goroutine, because waking the writer costs more than the write. It
// writes without blocking and leaves the rest to the writer.
//
// If more than one frame is queued, the link is slower than its senders. Urgent envelopes then go into a frame that is written
// before the queue, so a heartbeat waits for one frame at most.
type outbox struct {
	maxBytes   int // limit of queuedBytes
	frameBytes int // Config.FrameBytes
	counters   *counters
	answers    *budget.Pool  // the peer's share, if the queue has responses: they are never refused, and count there
	charged    atomic.Int64  // what counts in answers; changed with mu held
	wake       chan struct{} // holds a token if the writer has work
	done       chan struct{} // closed by close
	unflushed  atomic.Bool   // lazy envelopes were added since the last flush

	writing sync.Mutex      // held while frames are dequeued and written; locked before mu. It guards:
	conn    nonblockingConn // nil before run, after a failed write, and if conn cannot write without blocking
	secured *encrypter      // nil without TLS
	partial []byte          // the unwritten end of a frame, encrypted with TLS; must be written before anything else
	failed  error           // of the encryption of a frame
	silence *time.Timer     // fires when nothing was written for keepalive.silence; nil if that is 0
	ping    time.Duration   // keepalive.silence

	mu       sync.Mutex // never held during I/O. It guards:
	closed   bool
	queue    [][]byte // frames, not sealed yet
	urgent   []byte   // the frame written before the queue; may be empty
	bytes    int      // in queue and urgent
	dequeued uint64   // number of frames taken from queue so far
	spare    []byte   // an empty buffer for the next frame, or nil
}

// item describes an envelope to add.
type item struct {
	size   int  // upper bound of its bytes
	urgent bool // may overtake queued frames
	lazy   bool // do not wake the writer: the caller calls flush later
	rides  bool // do not wake the writer: it leaves with the next envelope that does, a ping at the latest
}

func newOutbox(c *Config, n *counters) *outbox {
	return &outbox{
		maxBytes:   c.MaxQueueBytes,
		frameBytes: c.FrameBytes,
		counters:   n,
		wake:       make(chan struct{}, 1),
		done:       make(chan struct{}),
	}
}

// add appends the envelope that encode writes. It returns the number of the envelope's frame, counted from 1: once dequeued has
// reached that number, the envelope may have been sent. Envelopes in the urgent frame have number 0.
//
// Errors: ErrTooLarge, ErrOverloaded, and ErrUnreachable after close.
func (o *outbox) add(it item, encode func(dst []byte) []byte) (frame uint64, err error) {
	frame, err = o.append(it, encode)
	if err != nil {
		return 0, err
	}
	switch {
	case it.lazy:
		o.unflushed.Store(true)
	case !it.rides:
		routine.Signal(o.wake)
	}
	return frame, nil
}

func (o *outbox) append(it item, encode func(dst []byte) []byte) (uint64, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.closed:
		return 0, ErrUnreachable
	case it.size > wire.MaxFrame:
		return 0, ErrTooLarge
	case o.answers == nil && o.bytes+it.size > o.limit(it.size):
		return 0, ErrOverloaded
	}
	defer o.charge()
	if it.urgent && len(o.queue) > 1 && len(o.urgent)+it.size <= o.frameBytes {
		if len(o.urgent) == 0 {
			o.urgent = wire.BeginFrame(o.urgent)
		}
		before := len(o.urgent)
		o.urgent = encode(o.urgent)
		o.bytes += len(o.urgent) - before
		return 0, nil
	}
	tail := o.tail(it.size)
	before := len(*tail)
	*tail = encode(*tail)
	o.bytes += len(*tail) - before
	return o.dequeued + uint64(len(o.queue)), nil
}

// limit returns up to how many bytes the queue takes an envelope of this size.
func (o *outbox) limit(size int) int {
	if size > budget.Small {
		return o.maxBytes - o.maxBytes/8
	}
	return o.maxBytes
}

// charge makes answers count the queued bytes, unless they are few. The caller holds mu.
func (o *outbox) charge() {
	if o.answers == nil {
		return
	}
	now := int64(o.bytes)
	if now <= budget.Small {
		now = 0
	}
	if was := o.charged.Load(); was != now {
		o.charged.Store(now)
		o.answers.Add(now - was)
	}
}

// tail returns the last queued frame, or a new one if that has no room for size more bytes. The caller holds mu.
func (o *outbox) tail(size int) *[]byte {
	if n := len(o.queue); n > 0 && len(o.queue[n-1])+size <= o.frameBytes {
		return &o.queue[n-1]
	}
	o.queue = append(o.queue, wire.BeginFrame(o.spare))
	o.spare = nil
	return &o.queue[len(o.queue)-1]
}

// flush sends the lazy envelopes added since the last flush. It does not block: it wakes the writer for what the socket does
// not take at once.
func (o *outbox) flush() {
	if o.unflushed.Load() && o.unflushed.Swap(false) && !o.writeNow() {
		routine.Signal(o.wake)
	}
}

// writeNow writes the queued frame without blocking. It returns false if the writer must continue: the socket was full, or
// several frames are queued, or the writer is active.
func (o *outbox) writeNow() bool {
	if !o.writing.TryLock() {
		return false
	}
	defer o.writing.Unlock()
	if o.conn == nil || o.failed != nil || len(o.partial) > 0 {
		return false
	}
	frame, more := o.dequeueSingle()
	if frame == nil {
		return !more
	}
	o.seal(frame)
	out := frame
	if o.secured != nil {
		if out, o.failed = o.secured.encrypt(nil, frame); o.failed != nil {
			return false
		}
	}
	if n := o.conn.TryWrite(out); n < len(out) {
		o.partial = out[n:]
		return false
	}
	o.recycle(frame)
	return true
}

// addFirst adds an envelope that is written before everything that is still queued.
func (o *outbox) addFirst(encode func(dst []byte) []byte) {
	o.mu.Lock()
	if !o.closed {
		first := encode(wire.BeginFrame(nil))
		o.bytes += len(first) - wire.FrameHeader
		if len(o.urgent) > 0 {
			first = append(first, o.urgent[wire.FrameHeader:]...)
		}
		o.urgent = first
	}
	o.mu.Unlock()
	routine.Signal(o.wake)
}

// close stops the writer and refuses further adds. It returns the number of dequeued frames: those may have been sent, later
// ones were not.
func (o *outbox) close() (dequeued uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.closed {
		o.closed = true
		close(o.done)
	}
	o.queue, o.urgent, o.spare, o.bytes = nil, nil, nil, 0
	o.charge()
	return o.dequeued
}

func (o *outbox) queuedBytes() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.bytes
}

// dequeue removes the urgent frame and the first frame of the queue. Either may be nil.
func (o *outbox) dequeue() (urgent, frame []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.urgent) > 0 {
		urgent, o.urgent = o.urgent, nil
		o.bytes -= len(urgent) - wire.FrameHeader
	}
	if len(o.queue) > 0 {
		frame = o.pop()
	}
	o.charge()
	return urgent, frame
}

// dequeueSingle removes the queued frame if there is exactly one. more reports that there are several.
func (o *outbox) dequeueSingle() (frame []byte, more bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case len(o.queue) > 1 || len(o.urgent) > 0:
		return nil, true
	case len(o.queue) == 0:
		return nil, false
	}
	frame = o.pop()
	o.charge()
	return frame, false
}

// pop removes the first frame of the queue. The caller holds mu.
func (o *outbox) pop() []byte {
	frame := o.queue[0]
	o.queue = slices.Delete(o.queue, 0, 1)
	o.bytes -= len(frame) - wire.FrameHeader
	o.dequeued++
	return frame
}

// recycle keeps the buffer of a written frame for the next one.
func (o *outbox) recycle(frame []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.spare == nil && !o.closed && cap(frame) <= maxSpare {
		o.spare = frame[:0]
	}
}

// keepalive is the periodic work of a writer.
type keepalive struct {
	// tick is called at every interval after epoch. All streams of a node have the same times, so that it wakes once for all. The writer
	// sends an envelope of the returned kind, unless that is KindInvalid.
	tick     func() wire.Kind
	epoch    time.Time
	interval time.Duration
	silence  time.Duration // after so long without a frame the writer sends a ping; 0: never
}

func (k *keepalive) untilTick() time.Duration { return k.interval - time.Since(k.epoch)%k.interval }

// run is the writer. It returns after close or a failed write. To interrupt a blocked write, close conn.
func (o *outbox) run(conn net.Conn, k keepalive) error {
	var silent <-chan time.Time
	o.writing.Lock()
	conn, o.secured = splitTLS(conn)
	o.conn = nonblocking(conn)
	if k.silence > 0 {
		o.silence, o.ping = time.NewTimer(k.silence), k.silence
		silent = o.silence.C
	}
	o.writing.Unlock()
	ticks := time.NewTimer(k.untilTick())
	for {
		select {
		case <-o.done:
			return nil
		case <-silent:
			o.addEmpty(wire.KindPing)
		case <-ticks.C:
			ticks.Reset(k.untilTick())
			kind := k.tick()
			if kind == wire.KindInvalid {
				continue
			}
			o.addEmpty(kind)
		case <-o.wake:
			// Let other runnable goroutines add their envelopes first. With 64 callers (BenchmarkCall) this raises the calls per
			// frame from 1.7 to 23 and saves a fifth of the time. If nothing else is runnable, it returns at once.
			runtime.Gosched()
		}
		if err := o.drain(conn); err != nil {
			return err
		}
	}
}

// addEmpty must be called by the writer, which then drains the queue.
func (o *outbox) addEmpty(kind wire.Kind) {
	// If the queue is full, other bytes are being sent, and the peer sees those.
	_, _ = o.add(item{size: wire.EnvelopeOverhead, urgent: true, rides: true}, func(dst []byte) []byte {
		return wire.AppendEmpty(dst, kind)
	})
}

func (o *outbox) drain(conn net.Conn) error {
	o.writing.Lock()
	defer o.writing.Unlock()
	err := o.writeAll(conn)
	if err != nil {
		o.conn = nil // the last frame may be incomplete, so nothing may follow it
	}
	return err
}

// writeAll writes everything that is queued. The caller holds writing.
func (o *outbox) writeAll(conn net.Conn) error {
	if o.failed != nil {
		return o.failed
	}
	if len(o.partial) > 0 {
		if _, err := conn.Write(o.partial); err != nil {
			return err
		}
		o.partial = nil
	}
	for {
		urgent, frame := o.dequeue()
		if urgent == nil && frame == nil {
			return nil
		}
		if err := o.write(conn, urgent, frame); err != nil {
			return err
		}
		if frame != nil {
			o.recycle(frame)
		}
	}
}

// write writes both frames, either of which may be nil, with a single system call if conn supports it.
func (o *outbox) write(conn net.Conn, urgent, frame []byte) (err error) {
	o.seal(urgent)
	o.seal(frame)
	switch {
	case o.secured != nil:
		var records []byte
		if records, err = o.secured.encrypt(urgent, frame); err == nil {
			_, err = conn.Write(records)
		}
	case urgent == nil:
		_, err = conn.Write(frame)
	case frame == nil:
		_, err = conn.Write(urgent)
	default:
		_, err = (&net.Buffers{urgent, frame}).WriteTo(conn)
	}
	return err
}

// seal completes a frame that is about to be written, unless it is nil. The caller holds writing.
func (o *outbox) seal(frame []byte) {
	if frame != nil {
		wire.SealFrame(frame)
		o.counters.framesSent.Add(1)
		o.counters.bytesSent.Add(uint64(len(frame)))
		if o.silence != nil {
			o.silence.Reset(o.ping)
		}
	}
}
