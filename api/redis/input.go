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
	// deepRead multiplies both limits of a read while the connection loses time to rivals. One that many callers share must get to the
	// end of its input now and then. Otherwise it looks like one endless pipeline, whose budget of lost time runs out.
	deepRead = 4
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
	deep    bool          // see deepRead

	refusing bool             // the session is halted, so no argument is worth a wait for memory
	taking   *traffic.Request // the context of take, which learns whether it has waited; nil after a wait

	awaiting   bool      // a read of the socket would begin a burst
	burst      int       // bytes of the last burst, up to largeBurst
	heard      time.Time // when the last bytes were read
	heardLarge time.Time // the same for a large burst
}

func (in *input) init(ctx *budget.Context, sock net.Conn, client Client) {
	*in = input{ctx: ctx, sock: sock, client: client, reader: resp.NewReader(in), limits: resp.Limits{Take: in.take}}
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
	for in.arrived = in.room[:0]; ; {
		c, err := in.reader.Read(&in.limits)
		if in.stopPace(); err != nil {
			if errors.Is(err, resp.ErrProtocol) {
				in.broken = err
			}
			return false
		}
		if c.Args != nil || c.Skipped != nil {
			in.arrived, in.memory = append(in.arrived, c), in.memory+c.Memory
		}
		// A stranger's command may be an AUTH, which raises the limits. Behind a skipped one, each would wait for memory again.
		if stranger || c.Skipped != nil || !in.hasNext() {
			return true
		}
	}
}

// hasNext reports whether another command has arrived whole, and can share a commit with those before it.
func (in *input) hasNext() bool {
	in.reader.Grow() // strangers do not get here
	depth := 1
	if in.deep {
		depth = deepRead
	}
	switch {
	case len(in.arrived) >= depth*keyspace.MaxShared, in.starved > keyspace.MaxLost:
		return false
	case in.refusing && in.memory >= budget.Small/2: // commands without keys still run, so they must not depend on the pool
		return false
	case in.reader.Ready():
		return true
	case in.memory >= int64(depth)*readAhead, !in.reader.Partial():
		return false
	}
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
	claim, timeout := &in.ctx.Claim, keyspace.Timeout/2
	switch {
	case claim.Bytes()+n <= budget.Small: // it never waits
		return claim.Take(n)
	case n > claim.Limit()-claim.Bytes():
		return budget.ErrTooLarge
	case in.refusing:
		timeout = time.Nanosecond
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

// Read reads from the socket, and measures bursts.
func (in *input) Read(b []byte) (int, error) {
	n, err := in.readPaced(b)
	if n == 0 {
		in.ended = in.ended || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		return 0, err
	}
	if in.awaiting {
		in.burst = 0
	}
	in.heard = time.Now()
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
