package server

import (
	"net"
	"net/http"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server/conns"
)

// watchConn is the connection of a watch, hijacked from net/http. An idle watch then needs a third of the memory: it
// has neither the 10 KiB of buffers, nor the headers and the deep stack of a request in net/http
// (TestIdleWatchersAreCheap).
type watchConn struct {
	h       *watchHandler
	watch   Watch
	state   *initialState // nil if the stream does not begin with the state, and once that is sent
	conn    net.Conn
	socket  net.Conn // below TLS, whose Close waits for the client
	chunked bool     // HTTP/1.1; with HTTP/1.0, the end of the connection ends the response
	origin  string   // see originLines

	waits func() bool // for budget.Pace; a method value would be allocated for each event
}

// watchUnsent limits what the kernel copies of an event for each watcher, in bytes. Its memory counts for the node's cgroup too.
const watchUnsent = 32 << 10

// hijack takes a request's connection from net/http. The caller must close it, and then call conns.End.
func (h *watchHandler) hijack(c *echo.Context, w Watch) (*watchConn, error) {
	h.conns.Begin() // in addition to that of net/http, which ends with Hijack
	conn, _, err := responseOf(c).Hijack()
	if err != nil {
		h.conns.End()
		return nil, err
	}
	responseOf(c).Committed = true
	l := &watchConn{h: h, watch: w, conn: conn, socket: conn, chunked: c.Request().ProtoAtLeast(1, 1), origin: originLines(c.Response().Header())}
	open := conns.Of(c.Request().Context())
	l.waits = open.WriteWouldBlock
	if open != nil {
		open.LimitUnsent(watchUnsent)
		l.socket = open
	}
	return l, nil
}

// originLines returns the header lines that Server.handle has set: those for CORS, and the cluster.
func originLines(h http.Header) string {
	var lines strings.Builder
	for _, name := range [...]string{headerVary, headerAllowOrigin, headerExposeHeaders, api.HeaderCluster} {
		if value := h.Get(name); value != "" {
			lines.WriteString(name + ": " + value + "\r\n")
		}
	}
	return lines.String()
}

// abort closes the connection at once.
func (l *watchConn) abort() { _ = l.socket.Close() }

// awaitDisconnect calls onDisconnect when the client closes the connection. stop closes the connection and waits for the reading goroutine.
func (l *watchConn) awaitDisconnect(onDisconnect func()) (stop func()) {
	var reader sync.WaitGroup
	reader.Go(func() {
		var b [16]byte // for input that is ignored
		for {
			if _, err := l.conn.Read(b[:]); err != nil {
				onDisconnect()
				return
			}
		}
	})
	return func() {
		_ = l.conn.Close()
		reader.Wait()
	}
}

// writeHeader sends the header of the response.
func (l *watchConn) writeHeader() error {
	head := "HTTP/1.0 200 OK\r\n"
	if l.chunked {
		head = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n"
	}
	head += api.HeaderContentType + ": " + api.TypeEventStream + "\r\n" +
		headerCacheControl + ": no-store\r\n" + headerNoSniff + ": nosniff\r\n" + headerBuffering + ": no\r\n" + l.origin +
		"Date: " + time.Now().UTC().Format(http.TimeFormat) + "\r\nConnection: close\r\n\r\n"
	return l.write([]byte(head))
}

// chunkHead is the room for the size line of a chunk.
const chunkHead = len("ffffffff\r\n")

// beginChunk returns buf with room for the size line, for send.
func beginChunk(buf []byte) []byte { return append(buf[:0], make([]byte, chunkHead)...) }

// send sends a part of the response: what was appended to beginChunk, and then, unless shared is nil, shared and tail. It copies none of
// them. The watcher holds its events meanwhile, so it is cut off if it is slow while others need that memory.
func (l *watchConn) send(chunk, shared, tail []byte) error {
	if shared != nil {
		defer l.h.bodies.turns.take()()
	}
	start := chunkHead
	if l.chunked {
		var space [chunkHead]byte
		line := append(strconv.AppendInt(space[:0], int64(len(chunk)-chunkHead+len(shared)+len(tail)), 16), "\r\n"...)
		start -= len(line)
		copy(chunk[start:], line)
		if shared == nil {
			chunk = append(chunk, "\r\n"...)
		} else {
			tail = append(tail, "\r\n"...)
		}
	}
	defer l.h.bodies.memory.Watches.EvictIfSlow(int64(len(shared)), l.waits, func() { _ = l.conn.SetWriteDeadline(time.Now()) })()
	if shared == nil {
		return l.write(chunk[start:])
	}
	_ = l.conn.SetWriteDeadline(time.Now().Add(l.h.cfg.WriteTimeout))
	_, err := (&net.Buffers{chunk[start:], shared, tail}).WriteTo(l.conn)
	return err
}

// end sends the end of the response.
func (l *watchConn) end() error {
	if !l.chunked {
		return nil
	}
	return l.write([]byte("0\r\n\r\n"))
}

// write fails if the client does not accept the data within WriteTimeout.
func (l *watchConn) write(b []byte) error {
	_ = l.conn.SetWriteDeadline(time.Now().Add(l.h.cfg.WriteTimeout))
	_, err := l.conn.Write(b)
	return err
}

// recoverPanic logs and counts a panic of the current goroutine. net/http does this for its own goroutines only.
func (h *watchHandler) recoverPanic() {
	if reason := recover(); reason != nil {
		h.panics.Inc()
		h.cfg.Logger.Error("handler panicked", "reason", reason, "stack", string(debug.Stack()))
	}
}
