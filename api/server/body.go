package server

import (
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/jsondoc"
	"github.com/ringkv/ringkv/internal/load/budget"
)

// initialBody is the buffer size for a body of unknown length, in bytes.
const initialBody = 4 << 10

// bodyHint returns the buffer size for the body of r, in bytes. It is 0 for a body that must wait for its memory.
func bodyHint(r *http.Request, memory func(int64) int64) int {
	switch n := r.ContentLength; {
	case n < 0:
		return initialBody
	case n > budget.Small || memory(n) > budget.Small:
		return 0
	default:
		return int(n)
	}
}

// bodyKind describes the bodies of a route.
type bodyKind struct {
	name    string            // in errors
	limit   int64             // in bytes
	memory  func(int64) int64 // that a request with so many bytes needs
	timeout time.Duration     // of the request, as far as it is known before the body
	// prompt, if it is set, reports whether a request whose body begins with head must not wait for memory. It then gets only that of the
	// body itself.
	prompt func(head []byte) bool
}

// readValue reads the body of a PUT. See readBody.
func (b *bodies) readValue(c *echo.Context, claim *budget.Claim, dst []byte, timeout time.Duration) ([]byte, error) {
	if c.Request().Header["Content-Range"] != nil { // RFC 9110, 14.5: a partial body must not replace the value
		return nil, &api.InvalidError{Where: "header Content-Range", Detail: "is not supported: put the whole value"}
	}
	return b.readBody(c, bodyKind{name: "value", limit: b.cfg.MaxValueBytes, memory: putMemory, timeout: timeout}, claim, dst)
}

// jsonBody describes the body of a transaction, or of a batch in JSON.
func (b *bodies) jsonBody() bodyKind {
	return bodyKind{name: "body", limit: maxTxnBody, memory: txnMemory, timeout: b.cfg.RequestTimeout}
}

// readBody appends the whole body to dst, which must be empty, after claim has got the memory for it. The result is never nil. Errors:
// *api.LimitError, api.ErrRequestTimeout, *api.InvalidError if the body ends early or its framing is invalid, and those of memoryError.
//
// A body of a known length takes its memory at once: if many had a part of theirs, they could only go on one after the other.
func (b *bodies) readBody(c *echo.Context, kind bodyKind, claim *budget.Claim, dst []byte) (_ []byte, err error) {
	r := c.Request()
	if r.ContentLength > kind.limit {
		return nil, &api.LimitError{What: kind.name, Limit: kind.limit, Actual: r.ContentLength}
	}
	size := r.ContentLength
	if size < 0 { // it gets its memory in steps
		size = min(initialBody, kind.limit)
	}
	if kind.memory(size) > budget.Small && r.Header["Expect"] == nil { // a header alone holds no memory
		if dst, err = readAll(r.Body, dst, 0); err != nil {
			return nil, bodyError(err)
		}
	}
	for ; ; size = min(max(4*size, initialBody), kind.limit) {
		err := b.takeBodyMemory(r, &kind, claim, dst, size)
		if err != nil && len(dst) == 0 && r.Header["Expect"] != nil {
			return nil, err // the client has sent nothing
		}
		if err == nil {
			dst, err = readPart(c, claim, slices.Grow(dst, max(int(size)-len(dst), 0)), size)
		}
		switch {
		case errors.Is(err, api.ErrOverloaded), errors.Is(err, api.ErrTooManyRequests):
			claim.Release()
			b.discardBody(c, kind.limit)
			return nil, err
		case err != nil || int64(len(dst)) <= size:
			return dst, err
		case size == kind.limit:
			return nil, &api.LimitError{What: kind.name, Limit: kind.limit}
		}
	}
}

// takeBodyMemory takes what claim lacks for a body of size bytes that begins with head. Errors: see memoryError.
func (b *bodies) takeBodyMemory(r *http.Request, kind *bodyKind, claim *budget.Claim, head []byte, size int64) error {
	if kind.prompt == nil || !kind.prompt(head) {
		return b.takeMemory(r, claim, kind.memory(size)-claim.Bytes(), kind.timeout)
	}
	return memoryError(claim.TakeForBody(r.Context(), size-claim.Bytes()))
}

// readPart reads the body until dst has more than size bytes, or to its end.
func readPart(c *echo.Context, claim *budget.Claim, dst []byte, size int64) ([]byte, error) {
	body, evicted := io.Reader(c.Request().Body), func() bool { return false }
	if claim.Bytes() > budget.Small {
		conn := http.NewResponseController(responseOf(c).ResponseWriter)
		pace := claim.PaceBody(ownSocket(c.Request()).ReadWouldBlock, func() { _ = conn.SetReadDeadline(time.Now()) })
		body, evicted = pacedReader{body, pace}, pace.Stop
	}
	dst, err := readAll(body, dst, int(size))
	switch {
	case evicted():
		c.Response().Header().Set("Connection", "close") // net/http cancels all later requests of a connection whose read has timed out
		return nil, earlyRefusal{errSlowBody}
	case err != nil:
		return nil, bodyError(err)
	}
	return dst, nil
}

// readAll appends body to dst and stops after limit+1 bytes.
func readAll(body io.Reader, dst []byte, limit int) (_ []byte, err error) {
	for n := 0; len(dst) <= limit && err == nil; {
		if len(dst) < cap(dst) {
			n, err = body.Read(dst[len(dst):min(cap(dst), limit+1)])
			dst = dst[:len(dst)+n]
			continue
		}
		// If the length was known, the body ends here. Reading one more byte avoids growing dst for nothing.
		var probe [1]byte
		if n, err = body.Read(probe[:]); n > 0 {
			dst = append(slices.Grow(dst, min(3*len(dst), limit+1-len(dst))), probe[0]) // append alone would copy a large body five times
		}
	}
	if errors.Is(err, io.EOF) {
		return dst, nil
	}
	return dst, err
}

// bodyError converts the error of a failed read to one for the client.
func bodyError(err error) error {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return detailed{api.ErrRequestTimeout, "the body did not arrive in time"}
	case errors.Is(err, io.ErrUnexpectedEOF):
		return &api.InvalidError{Where: "body", Detail: "ends before its declared length"}
	default:
		return &api.InvalidError{Where: "body", Detail: "cannot be read: " + err.Error()}
	}
}

// decodeBody reads a body of up to limit bytes and decodes it. It reads nothing of one whose declared length is greater. Errors: as
// readBody, and those of decode.
func decodeBody[T any](r *http.Request, limit int, decode func(body []byte) (T, error)) (none T, _ error) {
	if r.ContentLength > int64(limit) {
		return none, &api.LimitError{What: "body", Limit: int64(limit), Actual: r.ContentLength}
	}
	body, err := readAll(r.Body, make([]byte, 0, 512), limit)
	if err != nil {
		return none, bodyError(err)
	}
	if len(body) > limit {
		return none, &api.LimitError{What: "body", Limit: int64(limit)}
	}
	if jsondoc.HasByteOrderMark(body) {
		return none, &api.InvalidError{Where: "body", Detail: "begins with a byte order mark: send UTF-8 without one"}
	}
	return decode(body)
}
