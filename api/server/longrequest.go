package server

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/ringkv/ringkv/api"
)

// revokedGrace is how long a response may still take once its token is no longer valid, so that it can say why it ends.
const revokedGrace = time.Second

var errRevokedRequest = detailed{api.ErrUnauthorized, "the access token was revoked or has expired while the request ran; what it has written stays"}

// longRequest is a request without a time limit: a backup, a restore or a streamed listing. It moves the deadlines of the connection
// as long as its token is valid. Setting them fails only for the ResponseWriters of tests.
type longRequest struct {
	c      echo.Context
	conn   *http.ResponseController
	cancel context.CancelCauseFunc
	stop   func()

	mu      sync.Mutex // guards what follows, and is held while deadlines are set
	reading bool
	revoked bool
	ended   bool
}

// beginLong returns a context that ends with the request, or when its token is no longer valid. The caller must call end.
func (a *access) beginLong(c echo.Context) (context.Context, *longRequest) {
	ctx, cancel := context.WithCancelCause(c.Request().Context())
	l := &longRequest{c: c, conn: http.NewResponseController(c.Response().Writer), cancel: cancel}
	l.stop = a.whileValid(a.credential(c.Request()), l.revoke)
	return ctx, l
}

// revoke also ends a read or a write that waits for the client.
func (l *longRequest) revoke() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended { // the connection may serve another request
		return
	}
	l.revoked = true
	l.cancel(errRevoked)
	_ = l.conn.SetWriteDeadline(time.Now().Add(revokedGrace))
	if l.reading {
		_ = l.conn.SetReadDeadline(time.Now())
	}
}

// allowWrite lets the next write take d.
func (l *longRequest) allowWrite(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.revoked {
		_ = l.conn.SetWriteDeadline(time.Now().Add(d))
	}
}

// allowRead lets the next read take d. It fails if the token is no longer valid.
func (l *longRequest) allowRead(d time.Duration) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.revoked {
		return errRevoked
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
	if !l.revoked || l.c.Response().Committed {
		return err
	}
	_ = l.conn.SetWriteDeadline(time.Now().Add(revokedGrace))
	h := l.c.Response().Header()
	h.Set("Connection", "close") // net/http cancels all later requests of a connection whose read has timed out
	if err == nil {
		return nil
	}
	askForCredential(h)
	return errRevokedRequest
}
