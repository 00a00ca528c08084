package server

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

const (
	// endGrace is how long a response may still take once it is interrupted, so that it can say why it ends.
	endGrace = time.Second
	// finishGrace is how long a long request may go on when the server stops. Most streamed listings end within it.
	finishGrace = 2 * time.Second
)

var (
	errRevokedRequest = detailed{api.ErrUnauthorized, "the access token was revoked or has expired while the request ran; what it has written stays"}
	errStoppedRequest = detailed{api.ErrUnavailable, "the node is stopping and has ended the request; what it has written stays: retry it at another node"}
)

// longRequest is a request without a time limit: a backup, a restore or a streamed listing. It moves the deadlines of the connection
// until it is interrupted. Setting them fails only for the ResponseWriters of tests.
type longRequest struct {
	c      *echo.Context
	conn   *http.ResponseController
	cancel context.CancelCauseFunc
	stop   func()

	mu          sync.Mutex // guards what follows, and is held while deadlines are set
	reading     bool
	interrupted error // errRevoked or errStopped; nil until then
	ended       bool
}

// beginLong returns a context that ends with the request, when its token is no longer valid, or soon after the server has begun to stop.
// The caller must call end.
func (a *access) beginLong(c *echo.Context) (context.Context, *longRequest) {
	ctx, cancel := context.WithCancelCause(traffic.WithConn(c.Request().Context(), nil)) // it has begun with its first step
	l := &longRequest{c: c, conn: http.NewResponseController(responseOf(c).ResponseWriter), cancel: cancel}
	stopChecks := a.whileValid(a.credential(c.Request()), func() { l.interrupt(errRevoked) })
	stopWaiting := context.AfterFunc(a.waitCtx, func() { time.AfterFunc(finishGrace, func() { l.interrupt(errStopped) }) })
	l.stop = func() {
		stopChecks()
		stopWaiting()
	}
	return ctx, l
}

// answerLong responds with the result of work whose time grows with the partitions or the keys.
func (a *access) answerLong(c *echo.Context, work func(ctx context.Context) (any, error)) error {
	ctx, long := a.beginLong(c)
	_ = long.conn.SetWriteDeadline(time.Time{})
	result, err := work(ctx)
	long.allowWrite(backupStall)
	return reply(c, result, long.end(err))
}

// interrupt also ends a read or a write that waits for the client.
func (l *longRequest) interrupt(cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended || l.interrupted != nil { // after the end, the connection may serve another request
		return
	}
	l.interrupted = cause
	l.cancel(cause)
	_ = l.conn.SetWriteDeadline(time.Now().Add(endGrace))
	if l.reading {
		_ = l.conn.SetReadDeadline(time.Now())
	}
}

// allowWrite lets the next write take d.
func (l *longRequest) allowWrite(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.interrupted == nil {
		_ = l.conn.SetWriteDeadline(time.Now().Add(d))
	}
}

// allowRead lets the next read take d. It fails if the request is interrupted.
func (l *longRequest) allowRead(d time.Duration) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.interrupted != nil {
		return l.interrupted
	}
	l.reading = true
	_ = l.conn.SetReadDeadline(time.Now().Add(d))
	return nil
}

// end ends the checks of the token. It takes the result of the request, and returns the one for the client.
func (l *longRequest) end(err error) error {
	l.stop()
	l.cancel(nil)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	if l.interrupted == nil || responseOf(l.c).Committed {
		return err
	}
	_ = l.conn.SetWriteDeadline(time.Now().Add(endGrace))
	h := l.c.Response().Header()
	h.Set("Connection", "close") // net/http cancels all later requests of a connection whose read has timed out
	switch {
	case err == nil:
		return nil
	case errors.Is(l.interrupted, errStopped) && errors.Is(err, api.ErrUnknownOutcome): // an import has written some keys
		return err
	case errors.Is(l.interrupted, errStopped):
		return errStoppedRequest
	}
	askForCredential(h)
	return errRevokedRequest
}
