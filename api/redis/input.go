package redis

import (
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

const (
	// maxArgs is enough for a hash or a set of the largest size in one command.
	maxArgs = 1 << 19
	// The limits of a command without a credential. They keep it below budget.Small, so strangers take nothing from clients.
	strangerBytes = 16 << 10
	strangerArgs  = 64
	// readAhead is the memory of commands up to which a pipeline is read beyond the buffer.
	readAhead = 256 << 10
	// A connection that many callers share must get to the end of its input now and then. Otherwise it looks like one endless pipeline,
	// which reaches its deadline. So while its arrival is stale, both limits of a read are multiplied by deepRead, or by deepestRead if
	// most of the node's memory is free. Such a read begins no further command after deepReadTime.
	deepRead     = 4
	deepestRead  = 32
	deepReadTime = 100 * time.Millisecond
	// commandMemory is what a command takes beside its arguments. The pool counts it only for those beyond the limit of a usual read.
	commandMemory = 128
	// maxStarved limits one wait for the memory of an argument. A read begins no further command after waits of that length in all.
	maxStarved = keyspace.Timeout / 2
	// readAheadTime is how long whole commands wait for the rest of the next one.
	readAheadTime = time.Millisecond
	// A burst is input that ends where a read of the socket ends with a command. One of largeBurst bytes may have filled a buffer of the
	// client or the window of TCP. So its pipeline may go on after a pause of up to burstGap.
	largeBurst = 4 << 10
	burstGap   = time.Second
)

// input reads the commands of a connection.
type input struct {
	ctx    *budget.Context
	sock   net.Conn
	client Client
	reader *resp.Reader
	limits resp.Limits
	pace   *budget.Pace // while the connection holds memory and waits for its client
	inRead atomic.Bool  // a read of the socket runs under pace

	arrived []resp.Command // read and not executed
	room    [4]resp.Command
	memory  int64         // of arrived
	starved time.Duration // waited in take since the last command was executed
	broken  error         // a resp.ErrProtocol that follows arrived
	ended   bool          // the client has closed its sending direction

	arrival  arrival
	deadline time.Time // of the pipeline, if that binds the commands that are being read; otherwise zero

	refusing bool             // the session is halted, so no argument is worth a wait for memory
	taking   *traffic.Request // the context of take, which learns whether it has waited; nil after a wait

	awaiting   bool      // a read of the socket would begin a burst
	burst      int       // bytes of the last burst, up to largeBurst
	heard      time.Time // when the last bytes were read
	heardLarge time.Time // the same for a large burst
}

func (in *input) init(ctx *budget.Context, sock net.Conn, client Client) {
	*in = input{ctx: ctx, sock: sock, client: client, reader: resp.NewReader(in), limits: resp.Limits{Take: in.take}}
	in.arrival.client = client
}

// await waits for the first byte of a command.
func (in *input) await() error {
	in.awaiting = true
	err := in.reader.Await()
	in.awaiting = false
	return err
}

// awaitFor is await with a timeout.
func (in *input) awaitFor(d time.Duration) error {
	_ = in.sock.SetReadDeadline(time.Now().Add(d))
	err := in.await()
	// If a busy machine lets the deadline pass first, a read fails although bytes have arrived.
	if isTimeout(err) && !in.client.ReadWouldBlock() {
		_ = in.sock.SetReadDeadline(time.Now().Add(burstGap))
		err = in.await()
	}
	_ = in.sock.SetReadDeadline(time.Time{})
	in.stopPace()
	return err
}

func isTimeout(err error) bool { return errors.Is(err, os.ErrDeadlineExceeded) }

// isPending reports whether a further command has begun to arrive. It reads, because TLS has a buffer of its own.
func (in *input) isPending() bool { return in.awaitFor(time.Nanosecond) == nil }

// catchUp is called when all commands that were read are executed. It reports whether no input is pending, and then renews the arrival.
func (in *input) catchUp() bool {
	now := time.Now()
	if in.isPending() {
		return false
	}
	in.arrival.renew(now)
	return true
}

// hasMore reports whether commands are read and not executed, or in the buffer.
func (in *input) hasMore() bool {
	return len(in.arrived) > 0 || in.reader.Partial() || in.reader.Ready()
}

// burstWait returns how much longer the client must be silent until a large burst has ended. It is not positive without one.
func (in *input) burstWait() time.Duration {
	if in.heard.Sub(in.heardLarge) >= burstGap {
		return 0
	}
	return burstGap - time.Since(in.heard)
}

// read reads one command, and those behind it that have arrived whole. It reports whether more can follow.
func (in *input) read() bool {
	in.limits.Arg, in.limits.Command, in.limits.Args = api.DefaultMaxValueBytes, keyspace.MaxBytes, maxArgs
	in.taking = nil // the last command may have been an AUTH
	stranger := in.client.IsStranger()
	if stranger {
		in.limits.Arg, in.limits.Command, in.limits.Args = strangerBytes, strangerBytes, strangerArgs
	}
	r := in.beginRead()
	for in.arrived = in.room[:0]; ; {
		c, err := in.reader.Read(&in.limits)
		if in.stopPace(); err != nil {
			if errors.Is(err, resp.ErrProtocol) {
				in.broken = err
			}
			return false
		}
		if c.Args != nil || c.Skipped != nil {
			if len(in.arrived) >= keyspace.MaxShared {
				c.Memory += commandMemory
				in.ctx.Claim.Set(in.ctx.Claim.Bytes() + commandMemory)
			}
			in.arrived, in.memory = append(in.arrived, c), in.memory+c.Memory
		}
		// A stranger's command may be an AUTH, which raises the limits. Behind a skipped one, each would wait for memory again.
		if stranger || c.Skipped != nil || !in.hasNext(&r) {
			in.arrival.noteRead(r.drained, r.doubtful)
			return true
		}
	}
}

// reading is the state of one call of input.read.
type reading struct {
	deep     bool      // see deepRead
	until    time.Time // of a deep read
	drained  time.Time // when a deep read has found no further input
	doubtful bool      // it has found none, but more may wait at the client
}

func (in *input) beginRead() reading {
	if !in.arrival.isStale() || in.refusing {
		return reading{}
	}
	return reading{deep: true, until: time.Now().Add(deepReadTime)}
}

// depth returns what multiplies the limits of a read.
func (in *input) depth(r *reading) int {
	switch pool := in.ctx.Claim.Pool; {
	case !r.deep:
		return 1
	case pool.Used() < pool.Size()/4:
		return deepestRead
	}
	return deepRead
}

// hasNext reports whether the read should take another command. Unless the read is deep, that command has arrived whole.
func (in *input) hasNext(r *reading) bool {
	in.reader.Grow() // strangers do not get here
	depth := in.depth(r)
	switch {
	case len(in.arrived) >= depth*keyspace.MaxShared, in.starved > maxStarved:
		return false
	case in.refusing && in.memory >= budget.Small/2: // commands without keys still run, so they must not depend on the pool
		return false
	case in.reader.Ready():
		return true
	case in.memory >= int64(depth)*readAhead:
		return false
	case !r.deep:
		return in.reader.Partial() && in.fill()
	}
	if !in.isPending() && !in.awaitWindow(r) {
		return false
	}
	return time.Now().Before(r.until) && (in.reader.Ready() || in.reader.Partial() && in.fill() || in.reader.Full())
}

// awaitWindow is called when a deep read finds no input, and notes that in r. If the client may have more that waits for the window of
// TCP, and the arrival is old, it waits for that and reports whether it has come.
func (in *input) awaitWindow(r *reading) bool {
	now := time.Now()
	mayBeWindow := in.arrival.mayBeWindow()
	probes := mayBeWindow && now.Sub(in.arrival.at) >= probeAfter
	if probes && in.awaitFor(windowGap) == nil {
		return true
	}
	r.drained = now
	r.doubtful = mayBeWindow && !probes
	return false
}

// fill waits briefly for the rest of a command, and reports whether that is whole then.
func (in *input) fill() bool {
	_ = in.sock.SetReadDeadline(time.Now().Add(readAheadTime))
	in.reader.Fill()
	_ = in.sock.SetReadDeadline(time.Time{})
	in.stopPace()
	return in.reader.Ready()
}

// drop forgets the first n commands.
func (in *input) drop(n int) {
	for i := range n {
		in.memory -= in.arrived[i].Memory
	}
	clear(in.arrived[:n])
	if in.arrived = in.arrived[n:]; len(in.arrived) == 0 {
		in.arrived, in.room = nil, [len(in.room)]resp.Command{}
	}
}

// take waits for the memory of an argument.
func (in *input) take(n int64) error {
	claim, timeout := &in.ctx.Claim, maxStarved
	switch {
	case claim.Bytes()+n <= budget.Small: // it never waits
		return claim.Take(n)
	case n > claim.Limit()-claim.Bytes():
		return budget.ErrTooLarge
	case in.refusing:
		timeout = time.Nanosecond
	case !in.deadline.IsZero():
		timeout = max(min(timeout, time.Until(in.deadline)), time.Nanosecond)
	}
	if in.taking == nil {
		in.taking = in.client.Trace(in.ctx)
	}
	began := time.Now()
	err := claim.WaitForBody(in.taking, n, timeout)
	if in.taking.Waits() != 0 && !in.refusing { // the time of the other calls would add up in a long import
		in.starved += time.Since(began)
		in.taking = nil
	}
	return err
}

// Read reads from the socket, and measures bursts. A wait for the client does not count against a pipeline while the node has nothing to
// execute, unless the wait is in the middle of a command and the deadline binds already.
func (in *input) Read(b []byte) (int, error) {
	began := time.Now()
	n, err := in.readPaced(b)
	if len(in.arrived) == 0 && (in.awaiting || in.deadline.IsZero()) {
		in.arrival.skipWait(began)
	}
	if n == 0 {
		in.ended = in.ended || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		return 0, err
	}
	if in.awaiting {
		in.burst = 0
	}
	in.heard = time.Now()
	in.arrival.bytes += n
	if in.burst = min(in.burst+n, largeBurst); in.burst == largeBurst {
		in.heardLarge = in.heard
	}
	return n, err
}

// readPaced reads from the socket. A client that holds memory and sends slowly is cut off if others need that.
func (in *input) readPaced(b []byte) (int, error) {
	if in.pace == nil && in.ctx.Claim.Bytes() > budget.Small {
		in.pace = in.ctx.Claim.PaceBody(in.waits, in.client.Cut)
	}
	if in.pace == nil {
		return in.sock.Read(b)
	}
	in.inRead.Store(true)
	defer in.inRead.Store(false)
	n, err := in.sock.Read(b)
	in.pace.Allow(int64(n))
	return n, err
}

// waits reports whether the command lacks bytes of the client. Between two reads, the node parses or waits for memory.
func (in *input) waits() bool { return in.inRead.Load() && in.client.ReadWouldBlock() }

func (in *input) stopPace() {
	if in.pace != nil {
		in.pace.Stop()
		in.pace = nil
	}
}
