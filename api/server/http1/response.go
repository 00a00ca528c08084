package http1

import (
	"fmt"
	"net"
	"net/http"
	"net/textproto"
	"slices"
	"strconv"
	"time"
)

// responseWriter is the http.ResponseWriter of a connection. It sends a response with a single write after the
// handler has returned. Only a body that does not fit into the buffer is sent earlier.
type responseWriter struct {
	conn   *conn
	header http.Header

	method    string
	status    int     // 0 until the header was written
	length    int64   // Content-Length set by the handler, or -1
	body      int64   // bytes of the body written so far
	typeKnown bool    // the Content-Type need not be detected
	hasDate   bool    // the handler has set a Date
	close     bool    // the handler wants to close the connection after the response
	closing   bool    // the connection is closed after the response, because the server is stopping
	headEnded bool    // the head is complete
	buffer    *[]byte // from the server's pool
	out       []byte  // uses buffer: the data to send, first the head and then the body
	heldBody  []byte  // the body, while the head still depends on it
	err       error   // of a write
}

// responseBufferSize is the size of the buffer for a response in bytes.
const responseBufferSize = 4 << 10

// begin prepares for the response to a request with this method.
func (w *responseWriter) begin(method string) {
	clear(w.header)
	*w = responseWriter{conn: w.conn, header: w.header, method: method, length: -1, buffer: w.conn.server.buffer()}
	w.out = (*w.buffer)[:0]
}

// Header implements http.ResponseWriter.
func (w *responseWriter) Header() http.Header { return w.header }

// SetWriteDeadline is called by http.ResponseController.
func (w *responseWriter) SetWriteDeadline(until time.Time) error {
	return w.conn.setWriteDeadline(until)
}

// WriteHeader implements http.ResponseWriter.
func (w *responseWriter) WriteHeader(status int) {
	switch {
	case status < 100 || status > 999:
		panic(fmt.Sprintf("invalid WriteHeader code %v", status))
	case status < 200 || w.status != 0: // informational responses are not supported, and a second call has no effect
		return
	}
	w.status = status
	w.closing = w.conn.server.draining.Load()
	w.out = strconv.AppendInt(append(w.out, "HTTP/1.1 "...), int64(status), 10)
	if text := http.StatusText(status); text != "" {
		w.out = append(append(w.out, ' '), text...)
	} else {
		w.out = fmt.Appendf(w.out, " status code %d", status)
	}
	w.out = append(w.out, lineEnd...)
	w.addFields()
}

// addFields writes the current fields of the header.
func (w *responseWriter) addFields() {
	var space [16]string
	names := space[:0]
	for name := range w.header {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		values := w.header[name]
		if !isToken(name) || !w.record(name, values) {
			continue
		}
		for _, value := range values {
			w.out = appendField(w.out, name, value)
		}
	}
}

// record records the fields that determine what else must be sent. It returns false if the field itself must not be
// sent.
func (w *responseWriter) record(name string, values []string) bool {
	value := ""
	if len(values) > 0 {
		value = values[0]
	}
	switch name {
	case "Content-Length":
		n, err := strconv.ParseInt(value, 10, 64)
		if err != nil || n < 0 {
			w.conn.server.logf("http: invalid Content-Length of %q", value)
			return false
		}
		w.length = n
		return w.hasBody()
	case "Content-Type":
		w.typeKnown = true
		return w.status != http.StatusNotModified
	case "Content-Encoding":
		w.typeKnown = w.typeKnown || value != ""
	case "Date":
		w.hasDate = true
	case "Connection":
		w.close = value == "close"
		return !w.closing // otherwise endHead writes this field
	case "Transfer-Encoding":
		return false
	}
	return true
}

// hasBody reports whether a response with this status may have a body (RFC 9110, 6.4.1).
func (w *responseWriter) hasBody() bool {
	return w.status != http.StatusNoContent && w.status != http.StatusNotModified
}

func appendField(out []byte, name, value string) []byte {
	out = append(append(out, name...), ": "...)
	from := len(out)
	out = append(out, textproto.TrimString(value)...)
	for i := from; i < len(out); i++ {
		if out[i] == '\r' || out[i] == '\n' {
			out[i] = ' ' // otherwise a value could contain another field
		}
	}
	return append(out, lineEnd...)
}

// Write implements http.ResponseWriter.
func (w *responseWriter) Write(b []byte) (int, error) {
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}
	switch {
	case len(b) == 0:
		return 0, nil
	case !w.hasBody():
		return 0, http.ErrBodyNotAllowed
	}
	w.body += int64(len(b))
	switch {
	case w.length >= 0 && w.body > w.length:
		return 0, http.ErrContentLength
	case w.length < 0 || !w.typeKnown:
		w.heldBody = append(w.heldBody, b...)
		return len(b), nil
	}
	w.endHead(nil)
	return w.send(b)
}

// endHead writes the fields that the handler has not set. heldBody is the body if the head depends on it.
func (w *responseWriter) endHead(heldBody []byte) {
	if w.headEnded {
		return
	}
	w.headEnded = true
	if !w.hasDate {
		w.out = time.Now().UTC().AppendFormat(append(w.out, "Date: "...), http.TimeFormat)
		w.out = append(w.out, lineEnd...)
	}
	if w.length < 0 && w.hasBody() && (w.method != http.MethodHead || len(heldBody) > 0) {
		w.out = strconv.AppendInt(append(w.out, "Content-Length: "...), int64(len(heldBody)), 10)
		w.out = append(w.out, lineEnd...)
	}
	if !w.typeKnown && len(heldBody) > 0 {
		w.out = appendField(w.out, "Content-Type", http.DetectContentType(heldBody))
	}
	if w.closing {
		w.out = append(w.out, "Connection: close\r\n"...)
	}
	w.out = append(w.out, lineEnd...)
}

// send appends a part of the body to the buffer. If it does not fit, it sends both.
func (w *responseWriter) send(b []byte) (int, error) {
	switch {
	case w.err != nil:
		return 0, w.err
	case w.method == http.MethodHead:
		return len(b), nil
	case len(w.out)+len(b) <= cap(w.out):
		w.out = append(w.out, b...)
		return len(b), nil
	}
	parts := net.Buffers{w.out, b}
	_, w.err = parts.WriteTo(w.conn.sock)
	w.out = w.out[:0]
	if w.err != nil {
		return 0, w.err
	}
	return len(b), nil
}

// finish sends the response. It reports whether the connection can be used again.
func (w *responseWriter) finish() bool {
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}
	w.endHead(w.heldBody)
	if len(w.heldBody) > 0 {
		_, _ = w.send(w.heldBody) // w.err keeps the error
	}
	if w.err == nil && len(w.out) > 0 {
		_, w.err = w.conn.sock.Write(w.out)
	}
	w.conn.server.buffers.Put(w.buffer)
	w.buffer, w.out = nil, nil
	short := w.method != http.MethodHead && w.hasBody() && w.length >= 0 && w.length != w.body
	return w.err == nil && !w.close && !w.closing && !short
}
