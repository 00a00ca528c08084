package server

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/requests/watch"
)

// streamWatch sends events as text/event-stream until the watch ends, the client disconnects or the server stops. It sends the end of
// the chunked response only after a regular end; otherwise clients could not detect an error.
func (h *watchHandler) streamWatch(ctx context.Context, cancel context.CancelCauseFunc, conn *watchConn, credential string) {
	defer h.conns.End()
	defer conn.watch.Close()
	defer cancel(nil)
	defer context.AfterFunc(h.waitCtx, func() { cancel(errStopped) })()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(endGrace, conn.abort) })() // a write may wait for the client
	defer conn.awaitDisconnect(func() { cancel(errDisconnected) })()
	defer h.access.whileValid(credential, func() { cancel(errRevoked) })()
	defer h.recoverPanic()
	err := conn.run(ctx)
	if err == nil {
		err = conn.end()
	}
	if err != nil {
		h.cfg.Logger.Debug("watch ended", "err", err)
	}
}

// errDisconnected is the cause of the end of a watch whose client closed the connection.
var errDisconnected = errors.New("the client has disconnected")

// run returns nil after a regular end of the stream.
func (l *watchConn) run(ctx context.Context) error {
	if err := l.writeHeader(); err != nil {
		return err
	}
	if l.state != nil {
		if err := l.state.send(ctx); err != nil {
			return err // the client has no cursor, so it begins again
		}
		l.state = nil
	}
	if err := l.position(api.EventReady); err != nil {
		return err
	}
	for {
		e, err := l.watch.Next(ctx, heartbeatInterval)
		switch {
		case err != nil:
			return l.sendReason(ctx, err)
		case e == nil:
			err = l.heartbeat()
		default:
			err = l.events(ctx, e)
		}
		if err != nil {
			return err
		}
	}
}

// sendReason sends the reason for the end of the watch, if the client can still receive it.
func (l *watchConn) sendReason(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, watch.ErrLagged):
		return l.position(api.EventLagged)
	case errors.Is(err, watch.ErrClosed), errors.Is(context.Cause(ctx), errStopped):
		return l.heartbeat() // the node stops, or needs the connection: send the cursor to continue from
	}
	return err
}

// events sends an event, together with those that are already available after it.
func (l *watchConn) events(ctx context.Context, e *watch.Event) error {
	buf := l.h.bodies.buffer()
	defer l.h.bodies.release(buf)
	*buf = beginChunk(*buf)
	for e != nil {
		encoded := e.Encoded(l.h.encodeChange)
		if len(encoded) > sharedEvent {
			return l.send(*buf, encoded, appendID(nil, l.watch.Cursor()))
		}
		*buf = appendID(append(*buf, encoded...), l.watch.Cursor())
		if len(*buf) >= watchChunk {
			break
		}
		var err error
		if e, err = l.watch.Next(ctx, 0); err != nil {
			break // the next call returns the error again
		}
	}
	return l.send(*buf, nil, nil)
}

// heartbeat sends a comment and the current cursor.
func (l *watchConn) heartbeat() error {
	return l.send(appendID(append(beginChunk(nil), ": \n"...), l.watch.Cursor()), nil, nil)
}

func (l *watchConn) position(event string) error {
	cursor := l.watch.Cursor()
	data := mustJSON(api.WatchPosition{Cursor: cursor})
	b := append(append(append(beginChunk(nil), "event: "+event+"\ndata: "...), data...), '\n')
	return l.send(appendID(b, cursor), nil, nil)
}
