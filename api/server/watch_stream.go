package server

import (
	"context"
	"errors"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/watch"
)

// watchStream sends the events of a watch as text/event-stream.
type watchStream struct {
	h     *watchHandler
	watch Watch
	conn  *watchConn
}

// streamWatch sends events until the watch ends, the client disconnects or the server stops. It sends the end of the
// chunked response only after a regular end; otherwise clients could not detect an error.
func (h *watchHandler) streamWatch(conn *watchConn, w Watch, credential string) {
	defer h.conns.End()
	defer w.Close()
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	defer context.AfterFunc(h.waitCtx, func() { cancel(errStopped) })()
	defer conn.awaitDisconnect(h.ctx, func() { cancel(errDisconnected) })()
	defer h.access.whileValid(credential, func() { cancel(errRevoked) })()
	defer h.recoverPanic()
	st := watchStream{h: h, watch: w, conn: conn}
	err := st.run(ctx)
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
func (st *watchStream) run(ctx context.Context) error {
	if err := st.conn.writeHeader(); err != nil {
		return err
	}
	if err := st.position(api.EventReady); err != nil {
		return err
	}
	for {
		e, err := st.watch.Next(ctx, heartbeatInterval)
		switch {
		case err != nil:
			return st.end(ctx, err)
		case e == nil:
			err = st.heartbeat()
		default:
			err = st.events(ctx, e)
		}
		if err != nil {
			return err
		}
	}
}

// end sends the reason for the end of the watch, if the client can still receive it.
func (st *watchStream) end(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, watch.ErrLagged):
		return st.position(api.EventLagged)
	case errors.Is(err, watch.ErrClosed), errors.Is(context.Cause(ctx), errStopped):
		return st.heartbeat() // the node stops: send the cursor to continue from
	}
	return err
}

// events sends an event, together with those that are already available after it.
func (st *watchStream) events(ctx context.Context, e *watch.Event) error {
	buf := st.h.bodies.buffer()
	defer st.h.bodies.release(buf)
	*buf = beginChunk(*buf)
	for e != nil {
		encoded := e.Encoded(st.h.encodeChange)
		if len(encoded) > sharedEvent {
			return st.conn.send(*buf, encoded, appendID(nil, st.watch.Cursor()))
		}
		*buf = appendID(append(*buf, encoded...), st.watch.Cursor())
		if len(*buf) >= watchChunk {
			break
		}
		var err error
		if e, err = st.watch.Next(ctx, 0); err != nil {
			break // the next call returns the error again
		}
	}
	return st.conn.send(*buf, nil, nil)
}

// heartbeat sends a comment and the current cursor.
func (st *watchStream) heartbeat() error {
	return st.conn.send(appendID(append(beginChunk(nil), ": \n"...), st.watch.Cursor()), nil, nil)
}

func (st *watchStream) position(event string) error {
	cursor := st.watch.Cursor()
	data := mustJSON(api.WatchPosition{Cursor: cursor})
	b := append(append(append(beginChunk(nil), "event: "+event+"\ndata: "...), data...), '\n')
	return st.conn.send(appendID(b, cursor), nil, nil)
}
