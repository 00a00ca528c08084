package server

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server/conns"
)

// halfCloseGrace is how long after its last byte a request goes on although its client has closed the connection. The client may have closed
// only its sending direction. Whether a write may still begin is decided sooner, by conns.Open.IsAbandoned.
const halfCloseGrace = time.Second

// endsWithInput reports whether r ends as soon as its client closes. A lock that is granted to a client that has left would block others
// for its TTL, and a watch would hold its place.
func endsWithInput(r *http.Request) bool {
	return r.URL.Path == api.PathWatch || r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, api.PathLocks+"/")
}

// receive is for a request that net/http serves. That reads the body only on demand, and cancels the request as soon as it finds the end of
// the input. The returned request reports its body to c, and has halfCloseGrace. The caller must call end after the response.
func (s *Server) receive(r *http.Request, c *conns.Open) (_ *http.Request, end func()) {
	body := &receivedBody{ReadCloser: r.Body, conn: c, began: time.Now()}
	ctx, end := r.Context(), func() {}
	if !endsWithInput(r) {
		ctx, end = s.withGrace(ctx, body)
	}
	r = r.WithContext(ctx)
	if r.Body != http.NoBody {
		r.Body = body
	}
	return r, end
}

// withGrace returns a context that ends with the server, and with input once the request is halfCloseGrace old.
func (s *Server) withGrace(input context.Context, body *receivedBody) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(input))
	stop := context.AfterFunc(input, func() {
		select {
		case <-time.After(halfCloseGrace - body.age()):
		case <-s.ctx.Done():
		case <-ctx.Done():
		}
		cancel(context.Cause(input))
	})
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// receivedBody is the body of a request, which notes when its bytes are read.
type receivedBody struct {
	io.ReadCloser
	conn  *conns.Open
	began time.Time
	took  atomic.Int64 // from began to the last read, as a time.Duration
}

// Read implements io.Reader.
func (b *receivedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 {
		b.conn.Received()
		b.took.Store(int64(time.Since(b.began)))
	}
	return n, err
}

// age returns the time since the last byte of the request was read.
func (b *receivedBody) age() time.Duration { return time.Since(b.began) - time.Duration(b.took.Load()) }
