package memorytest

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
)

// response is what a request got. The status is 0 if it got none.
type response struct {
	status  int
	body    []byte
	sending time.Duration // how long the client took to send the request
}

func (r response) String() string { return fmt.Sprintf("%d %.300s", r.status, r.body) }

func (r response) ok() bool { return r.status/100 == 2 }

// refused reports whether the node has said that it is overloaded, and that a write was not done.
func (r response) refused(write bool) bool {
	return r.status == http.StatusServiceUnavailable && bytes.Contains(r.body, []byte(`"overloaded"`)) &&
		(!write || bytes.Contains(r.body, []byte(`"outcome":"aborted"`)))
}

// lostStream reports whether a write was on its way to another node when the stream to that node ended. Nodes end a stream after 2.5 s of
// silence. A node is silent that long if it gets little CPU while thousands of requests arrive: -docker-flags '--cpus 0.1' shows it.
func (r response) lostStream() bool {
	return r.status == http.StatusGatewayTimeout && bytes.Contains(r.body, []byte(transport.ErrConnLost.Error()))
}

// transportKey is the key of a context's own http.RoundTripper.
type transportKey struct{}

// open sends a request once. The caller must close the body.
func open(ctx context.Context, method, url string, body []byte) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if own, ok := ctx.Value(transportKey{}).(http.RoundTripper); ok {
		return own.RoundTrip(req)
	}
	return http.DefaultTransport.RoundTrip(req)
}

// send sends a request once, and reads the response.
func send(ctx context.Context, method, url string, body []byte) response {
	resp, err := open(ctx, method, url, body)
	if err != nil {
		return response{body: []byte(err.Error())}
	}
	return read(resp)
}

func read(resp *http.Response) response {
	defer resp.Body.Close()
	got := bytes.NewBuffer(make([]byte, 0, max(resp.ContentLength, 0)+bytes.MinRead))
	if _, err := io.Copy(got, resp.Body); err != nil {
		return response{body: []byte(err.Error())}
	}
	return response{status: resp.StatusCode, body: got.Bytes()}
}

// announce connects and sends the header of a request with a body. With net/http, a client that opens thousands of connections on a
// busy machine can take longer for a header than the node allows.
func announce(ctx context.Context, n *node, method, path string, length int) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", strings.TrimPrefix(n.url, "http://"))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	// With the usual buffers, thousands of unread bodies exhaust the machine's memory for TCP. Its kernel then drops packets of all programs.
	if err := conn.(*net.TCPConn).SetWriteBuffer(32 << 10); err != nil { //nolint:forcetypeassert // it is one
		return nil, err
	}
	_, err = fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n", method, path, length)
	return conn, err
}

// complete sends the body of a request that was announced at began, and reads the response.
func complete(conn net.Conn, body []byte, began time.Time) (r response) {
	_, err := conn.Write(body)
	sending := time.Since(began)
	defer func() { r.sending = sending }()
	if err != nil {
		return response{body: []byte(err.Error())}
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return response{body: []byte(err.Error())}
	}
	return read(resp)
}

// arrivalTime is the time in which a request must have arrived at a node, with its body.
const arrivalTime = 30 * time.Second

// isLate reports whether the node has given up a request that its client was still sending after arrivalTime.
func (r response) isLate() bool {
	return (r.status == 0 || r.status == http.StatusRequestTimeout) && r.sending >= arrivalTime
}

// insist repeats a request while the node is overloaded, loses a stream, or rightly finds this client too slow.
func (n *node) insist(t *testing.T, method, path string, body []byte) response {
	for {
		began := time.Now()
		var sending atomic.Int64
		trace := &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { sending.Store(int64(time.Since(began))) }}
		r := send(httptrace.WithClientTrace(t.Context(), trace), method, n.url+path, body)
		if r.sending = cmp.Or(time.Duration(sending.Load()), time.Since(began)); !n.foundSlow(t, r) && !r.refused(false) && !r.lostStream() {
			return r
		}
	}
}

// foundSlow reports whether a request has failed because its client was slow. On a busy machine any client can be. Either it was late,
// or the node has evicted it. Call it once for each response.
func (n *node) foundSlow(t *testing.T, r response) bool {
	if r.isLate() {
		n.late.Add(1)
		return true
	}
	return (r.status == 0 || r.refused(false) && bytes.Contains(r.body, []byte("too slowly"))) && n.evicted(t)
}

// evicted is called once for each client that was cut off. It reports whether the node has counted an eviction for each since the last
// call of forgetEvictions.
func (n *node) evicted(t *testing.T) bool { return n.cutOff.Add(1) <= n.evictions(t) }

func (n *node) forgetEvictions(t *testing.T) { n.cutOff.Store(n.evictions(t)) }

func (n *node) evictions(t *testing.T) int64 {
	return int64(n.metric(t.Context(), "ringkv_memory_evicted_total"))
}

// dialUsed returns a connection that has had a request. net/http keeps connections that it has dialed and not needed. A node closes those
// after 5 s, and a request may be on its way then.
func dialUsed(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	if r := complete(conn, []byte("GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n"), time.Now()); r.status == 0 {
		_ = conn.Close()
		return nil, fmt.Errorf("first request: %v", r)
	}
	return conn, nil
}

// parallel calls fn with 0 to n-1, so many at a time.
func parallel(n, atOnce int, fn func(i int)) {
	var wg sync.WaitGroup
	var next atomic.Int64
	for range atOnce {
		wg.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				fn(i)
			}
		})
	}
	wg.Wait()
}

// every calls fn at intervals until stop is called.
func every(interval time.Duration, fn func()) (stop func()) {
	var wg sync.WaitGroup
	done := make(chan struct{})
	wg.Go(func() {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for {
			fn()
			select {
			case <-done:
				return
			case <-ticker.C:
			}
		}
	})
	return func() { close(done); wg.Wait() }
}

// smallClient puts a small value at one node and gets it at the next, again and again. It has its own connections, and repeats no request.
type smallClient struct {
	conns    http.Transport
	requests int
	slowest  time.Duration
}

func (s *smallClient) step(t *testing.T, c *cluster) {
	t.Helper()
	key, value := fmt.Sprint("small/", c.serial.Add(1)), bytes.Repeat([]byte{byte(s.requests)}, 2000)
	for i, method := range []string{http.MethodPut, http.MethodGet} {
		began, body := time.Now(), value
		if method == http.MethodGet {
			body = nil
		}
		url := c.urls[(s.requests/2+i)%len(c.urls)] + "/v1/kv/" + key + "?timeout=1m"
		r := send(context.WithValue(t.Context(), transportKey{}, &s.conns), method, url, body)
		s.requests, s.slowest = s.requests+1, max(s.slowest, time.Since(began))
		if method == http.MethodPut && r.lostStream() {
			t.Logf("small put: %v", r)
			return
		}
		if !r.ok() || method == http.MethodGet && !bytes.Equal(r.body, value) {
			t.Errorf("small %s after %v: %v", method, time.Since(began), r)
			return
		}
		c.acknowledged.Store(key, value)
	}
}
