package transport

import (
	"io"
	"net"
	"net/http"
	"time"
)

// The types below end a plain HTTP request if no byte moves for a timeout. They set no limit for the whole body, which may be
// a large snapshot.

// stallConn is the client's connection. A write also extends the read deadline, because the HTTP client already reads while it
// sends a body.
type stallConn struct {
	net.Conn
	timeout time.Duration
}

func (c stallConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(c.timeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

func (c stallConn) Write(p []byte) (int, error) {
	return writeChunks(p, func(chunk []byte) (int, error) {
		if err := c.SetDeadline(time.Now().Add(c.timeout)); err != nil {
			return 0, err
		}
		return c.Conn.Write(chunk)
	})
}

// stallLimit sets the deadlines of a request that this node serves.
type stallLimit struct {
	*http.ResponseController
	timeout time.Duration
}

// stallBody is the request body on the server.
type stallBody struct {
	io.ReadCloser
	limit stallLimit
}

func (b stallBody) Read(p []byte) (int, error) {
	if err := b.limit.SetReadDeadline(time.Now().Add(b.limit.timeout)); err != nil {
		return 0, err
	}
	n, err := b.ReadCloser.Read(p)
	if err != nil { // The server keeps reading to detect a closed connection. That must not time out while the handler runs.
		_ = b.limit.SetReadDeadline(time.Time{})
	}
	return n, err
}

// stallWriter is the response on the server.
type stallWriter struct {
	http.ResponseWriter
	limit stallLimit
}

func (w stallWriter) Write(p []byte) (int, error) {
	return writeChunks(p, func(chunk []byte) (int, error) {
		if err := w.limit.SetWriteDeadline(time.Now().Add(w.limit.timeout)); err != nil {
			return 0, err
		}
		return w.ResponseWriter.Write(chunk)
	})
}

// Unwrap is used by http.ResponseController.
func (w stallWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// stallChunk is the maximum number of bytes written under one deadline.
const stallChunk = 32 << 10

// writeChunks calls write for p in chunks, so that write can extend the deadline while a long p makes progress.
func writeChunks(p []byte, write func(chunk []byte) (int, error)) (written int, err error) {
	for {
		n, err := write(p[written:min(len(p), written+stallChunk)])
		written += n
		if err != nil || written == len(p) {
			return written, err
		}
	}
}
