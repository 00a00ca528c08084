package client

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/batchwire"
)

const (
	// maxIdleConns is how many idle connections are kept for one node.
	maxIdleConns = 512
	// maxIdleTime is how long a connection may be idle. It is shorter than the nodes' own idle timeout, so that
	// usually the client closes first.
	maxIdleTime = 30 * time.Second
	// inlineBody is the size in bytes up to which a body is copied behind its header, so that one system call sends
	// both.
	inlineBody = 32 << 10
	// maxInterim is how many 1xx responses may precede the final one.
	maxInterim = 4
	// The sizes of the buffer for responses in bytes, of connections for single requests and for batches.
	readBuffer, batchReadBuffer = 4 << 10, 32 << 10
)

// leanTransport is an HTTP/1.1 client. The caller's goroutine writes the request and reads the response
// itself: there are no goroutines for a connection, and usually one system call in each direction. This takes half
// the CPU of net/http. It also reports whether any byte was sent, which net/http does not; this separates "nothing
// was changed" from ErrUnknownOutcome.
//
// It parses simple responses itself and leaves others to net/http. It supports neither redirects nor proxies, and never
// repeats a request. FuzzLeanRequest and FuzzLeanResponse compare it with net/http.
//
// No goroutine watches idle connections. A connection is checked for an end of stream when it is reused, so that no
// request is written to one that the node has closed.
type leanTransport struct {
	dialer dialer
	auth   *credential // for the requests that verify a learned address
	buffer int         // bytes, for the responses on each connection
	name   string      // Config.Name

	mu     sync.Mutex                // guards what follows
	idle   map[*endpoint][]*leanConn // the most recently used at the end
	swept  time.Time                 // last removal of old connections
	closed bool
}

func newLeanTransport(cfg Config, auth *credential, buffer int) *leanTransport {
	return &leanTransport{dialer: newDialer(cfg, auth), auth: auth, buffer: buffer, name: cfg.Name, idle: make(map[*endpoint][]*leanConn)}
}

// leanConn is a connection. One exchange at a time owns it.
type leanConn struct {
	net.Conn
	limited io.LimitedReader // of Conn; N is how many more bytes the response may have
	br      *bufio.Reader    // of limited
	out     []byte           // buffer for the request
	lines   string           // of the header of every request: the cluster and the name of the client
	cluster string           // that the other end belongs to; "" for an address of Config.Nodes
	tls     *tls.Config      // the client's when the connection was opened
	idleAt  time.Time
}

func (t *leanTransport) roundTrip(
	ctx context.Context, e *endpoint, req *request, deadline time.Time,
) (*response, bool, error) {
	c, err := t.take(ctx, e, deadline)
	if err != nil {
		return nil, false, e.noteCluster(err)
	}
	resp, sent, reusable, err := c.roundTrip(ctx, e, req)
	if err == nil && resp.status == http.StatusMisdirectedRequest && c.cluster != "" {
		_ = c.Close()
		return nil, false, e.noteCluster(wrongCluster(c.cluster, resp.cluster))
	}
	if reusable {
		t.put(e, c)
	}
	return resp, sent, err
}

// roundTrip is an exchange that ends with ctx. It closes c unless it is reusable.
func (c *leanConn) roundTrip(ctx context.Context, e *endpoint, req *request) (resp *response, sent, reusable bool, err error) {
	stop := interruptible(ctx, c, req.partingWait)
	resp, sent, reusable, err = c.exchange(e, req)
	if !stop() { // cancelled, perhaps right now: the deadline of c may change at any time
		reusable = false
	}
	if !reusable {
		_ = c.Close()
	}
	return resp, sent, reusable, err
}

// interruptible makes the end of ctx interrupt reads and writes on c, until stop is called. stop reports false if ctx
// has ended. With a partingWait, the end of ctx closes only the sending direction: the node then withdraws the request and
// answers it, and reads continue for that long.
func interruptible(ctx context.Context, c *leanConn, partingWait time.Duration) (stop func() bool) {
	if ctx.Done() == nil {
		return func() bool { return true }
	}
	return context.AfterFunc(ctx, func() {
		until := time.Unix(1, 0)
		if half, ok := c.Conn.(interface{ CloseWrite() error }); ok && partingWait > 0 && half.CloseWrite() == nil {
			until = time.Now().Add(partingWait)
		}
		_ = c.SetDeadline(until)
	})
}

// take returns a connection to e with the deadline set: an idle one that is still open, or a new one.
func (t *leanTransport) take(ctx context.Context, e *endpoint, deadline time.Time) (*leanConn, error) {
	cluster := e.clusterID()
	for c := t.pop(e); c != nil; c = t.pop(e) {
		if c.cluster == cluster && !e.foreign.Load() && t.trusts(c) &&
			c.SetDeadline(deadline) == nil && time.Since(c.idleAt) < maxIdleTime && stillOpen(c.Conn) {
			return c, nil
		}
		_ = c.Close()
	}
	if cluster != "" {
		return t.dialOwn(ctx, e, cluster, deadline)
	}
	return t.dial(ctx, e, "", deadline)
}

// trusts reports whether the authorities are still those that have vouched for c. A deleted one may have leaked, so its connections must
// not get the next token.
func (t *leanTransport) trusts(c *leanConn) bool { return c.tls == t.auth.tls.Load() }

// dial opens a connection whose requests name cluster, unless that is "".
func (t *leanTransport) dial(ctx context.Context, e *endpoint, cluster string, deadline time.Time) (*leanConn, error) {
	trusted := t.auth.tls.Load()
	conn, err := t.dialer.dial(ctx, e.addr, deadline)
	if err != nil {
		return nil, err
	}
	c := &leanConn{Conn: conn, limited: io.LimitedReader{R: conn}, cluster: cluster, tls: trusted}
	if cluster != "" {
		c.lines = api.HeaderCluster + ": " + cluster + "\r\n"
	}
	if t.name != "" {
		c.lines += api.HeaderClient + ": " + t.name + "\r\n"
	}
	c.br = bufio.NewReaderSize(&c.limited, t.buffer)
	return c, c.SetDeadline(deadline)
}

// pop removes and returns the most recently used idle connection to e, nil if there is none.
func (t *leanTransport) pop(e *endpoint) *leanConn {
	t.mu.Lock()
	defer t.mu.Unlock()
	stack := t.idle[e]
	if len(stack) == 0 {
		return nil
	}
	c := stack[len(stack)-1]
	stack[len(stack)-1] = nil
	t.idle[e] = stack[:len(stack)-1]
	return c
}

// put makes c available for the next exchange with e, and closes connections that were idle for too long.
func (t *leanTransport) put(e *endpoint, c *leanConn) {
	c.idleAt = time.Now()
	for _, old := range t.push(e, c) {
		_ = old.Close()
	}
}

// push stores c and returns connections for the caller to close.
func (t *leanTransport) push(e *endpoint, c *leanConn) (surplus []*leanConn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed || len(t.idle[e]) >= maxIdleConns {
		return []*leanConn{c}
	}
	t.idle[e] = append(t.idle[e], c)
	if c.idleAt.Sub(t.swept) <= maxIdleTime {
		return nil
	}
	return t.sweep(c.idleAt)
}

// sweep removes and returns connections to all nodes that were idle for too long. It covers nodes that are never
// asked again.
func (t *leanTransport) sweep(now time.Time) (old []*leanConn) {
	t.swept = now
	for e, stack := range t.idle {
		n := 0
		for n < len(stack) && now.Sub(stack[n].idleAt) > maxIdleTime {
			n++
		}
		old = append(old, stack[:n]...)
		if t.idle[e] = slices.Delete(stack, 0, n); len(t.idle[e]) == 0 {
			delete(t.idle, e)
		}
	}
	return old
}

// closeIdle closes all idle connections. No connection is kept from then on.
func (t *leanTransport) closeIdle() {
	t.mu.Lock()
	idle := t.idle
	t.idle, t.closed = make(map[*endpoint][]*leanConn), true
	t.mu.Unlock()
	for _, stack := range idle {
		for _, c := range stack {
			_ = c.Close()
		}
	}
}

// exchange writes req and reads the response. sent is false only if no byte was written. reusable says that c can
// carry another request.
func (c *leanConn) exchange(e *endpoint, req *request) (resp *response, sent, reusable bool, err error) {
	n, werr := c.write(e, req)
	if n == 0 && werr != nil {
		return nil, false, false, werr
	}
	// After a failed write, read all the same: a node may reject a request and close before it has read the whole body.
	resp, reusable, err = c.read(req)
	if err != nil && werr != nil {
		err = werr
	}
	return resp, true, reusable && werr == nil, err
}

// write sends req and returns the number of bytes written.
func (c *leanConn) write(e *endpoint, req *request) (int64, error) {
	c.out = appendRequestHead(c.out[:0], e, c.lines, req)
	if len(req.body) <= inlineBody {
		c.out = append(c.out, req.body...)
		n, err := c.Write(c.out)
		return int64(n), err
	}
	buffers := net.Buffers{c.out, req.body}
	return buffers.WriteTo(c.Conn)
}

// appendRequestHead appends the request line and headers of req, with the final empty line. lines are further header lines, or "".
func appendRequestHead(dst []byte, e *endpoint, lines string, req *request) []byte {
	dst = append(dst, req.method...)
	dst = append(dst, ' ')
	dst = append(dst, req.target...)
	dst = append(dst, " HTTP/1.1\r\nHost: "...)
	dst = append(dst, e.addr...)
	dst = append(dst, "\r\n"...)
	dst = append(dst, lines...)
	if req.token != "" {
		dst = append(dst, headerAuthorization+": "+bearer...)
		dst = append(dst, req.token...)
		dst = append(dst, "\r\n"...)
	}
	if req.traceParent != "" {
		dst = append(dst, api.HeaderTraceParent+": "...)
		dst = append(dst, req.traceParent...)
		dst = append(dst, "\r\n"...)
	}
	if !req.finishBy.IsZero() {
		dst = append(dst, api.HeaderTimeoutMs+": "...)
		dst = append(req.appendTimeout(dst), "\r\n"...)
	}
	for name, values := range req.header {
		for _, value := range values {
			dst = append(dst, name...)
			dst = append(dst, ": "...)
			dst = append(dst, value...)
			dst = append(dst, "\r\n"...)
		}
	}
	if req.method == http.MethodPut || len(req.body) > 0 {
		dst = append(dst, "Content-Length: "...)
		dst = strconv.AppendInt(dst, int64(len(req.body)), 10)
		dst = append(dst, "\r\n"...)
	}
	return append(dst, "\r\n"...)
}

// read reads the response to req.
func (c *leanConn) read(req *request) (resp *response, reusable bool, err error) {
	c.limited.N = maxHeaderBytes
	if _, err := c.br.Peek(1); err != nil {
		return nil, false, headError(err)
	}
	buffered, _ := c.br.Peek(c.br.Buffered())
	if h, ok := parseHead(buffered); ok && h.length <= maxBodyBytes {
		return c.readPlain(h, req)
	}
	return c.readAny(req)
}

// readPlain reads the response whose head h is still in the buffer.
func (c *leanConn) readPlain(h head, req *request) (*response, bool, error) {
	_, _ = c.br.Discard(h.bytes) // buffered
	c.limited.N = int64(h.length)
	resp := h.resp
	if req.consume != nil && resp.status == http.StatusOK {
		err := consumeBody(&resp, io.LimitReader(c.br, int64(h.length)), req.consume)
		return &resp, err == nil && !h.closes && c.br.Buffered() == 0, err
	}
	resp.body = make([]byte, h.length)
	if _, err := io.ReadFull(c.br, resp.body); err != nil {
		return nil, false, fmt.Errorf("body: %w", batchwire.UnexpectedEOF(err))
	}
	return &resp, !h.closes && c.br.Buffered() == 0, nil
}

// readAny reads any response with net/http.
func (c *leanConn) readAny(req *request) (*response, bool, error) {
	hresp, err := c.readHead(req.method)
	if err != nil {
		return nil, false, err
	}
	c.limited.N = maxBodyBytes + maxHeaderBytes
	resp := responseFrom(hresp)
	if req.consume != nil && resp.status == http.StatusOK { // the body is not closed, since that would wait for its end
		c.limited.N = math.MaxInt64 // consume limits each result, and their number
		err := consumeBody(resp, hresp.Body, req.consume)
		return resp, err == nil && !hresp.Close && c.br.Buffered() == 0, err
	}
	resp.body, err = readBody(hresp)
	_ = hresp.Body.Close()
	if err != nil {
		return nil, false, fmt.Errorf("body: %w", batchwire.UnexpectedEOF(err))
	}
	return resp, !hresp.Close && c.br.Buffered() == 0, nil
}

// readHead reads the status line and headers of the final response.
func (c *leanConn) readHead(method string) (*http.Response, error) {
	c.limited.N = maxHeaderBytes
	for range maxInterim {
		hresp, err := http.ReadResponse(c.br, &http.Request{Method: method})
		switch {
		case err != nil && c.limited.N <= 0:
			return nil, fmt.Errorf("%w: headers of more than %d bytes", errMalformed, maxHeaderBytes)
		case err != nil:
			return nil, headError(err)
		case hresp.StatusCode == http.StatusSwitchingProtocols:
			return nil, fmt.Errorf("%w: status %d", errMalformed, hresp.StatusCode)
		case hresp.StatusCode >= http.StatusOK:
			return hresp, nil
		}
	}
	return nil, fmt.Errorf("%w: more than %d interim responses", errMalformed, maxInterim)
}

// headError separates failed connections from responses that are not HTTP.
func headError(err error) error {
	var netErr net.Error
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("connection closed before the response: %w", io.ErrUnexpectedEOF)
	}
	if errors.As(err, &netErr) || errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return malformed(err)
}
