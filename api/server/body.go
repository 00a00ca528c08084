package server

import (
	"errors"
	"io"
	"net/http"
	"os"
	"slices"

	"github.com/ringkv/ringkv/api"
)

// initialBody is the buffer size for a body of unknown length, in bytes.
const initialBody = 4 << 10

// bodyHint returns the buffer size for the body of r, in bytes. It is at most 64 KiB: a client could declare a large
// body and never send it.
func (s *Server) bodyHint(r *http.Request) int {
	const trusted = 64 << 10
	switch n := r.ContentLength; {
	case n < 0:
		return initialBody
	case n > s.cfg.MaxValueBytes:
		return 0
	default:
		return int(min(n, trusted))
	}
}

// readBody appends the whole body of r to dst, which must be empty. The result is never nil. Errors: *api.LimitError,
// api.ErrRequestTimeout, *api.InvalidError if the body ends early or its framing is invalid.
func (s *Server) readBody(r *http.Request, dst []byte) ([]byte, error) {
	if r.Header["Content-Range"] != nil { // RFC 9110, 14.5: a partial body must not replace the value
		return nil, &api.InvalidError{Where: "header Content-Range", Detail: "is not supported: put the whole value"}
	}
	limit := s.cfg.MaxValueBytes
	if r.ContentLength > limit {
		return nil, &api.LimitError{What: "value", Limit: limit, Actual: r.ContentLength}
	}
	value, err := readAll(r.Body, dst, int(limit))
	if err != nil {
		return nil, bodyError(err)
	}
	if int64(len(value)) > limit {
		return nil, &api.LimitError{What: "value", Limit: limit}
	}
	return value, nil
}

// readAll appends body to dst and stops after limit+1 bytes.
func readAll(body io.Reader, dst []byte, limit int) ([]byte, error) {
	for len(dst) <= limit {
		if len(dst) == cap(dst) {
			// If the length was known, the body ends here. Reading one more byte avoids growing dst for nothing.
			var probe [1]byte
			n, err := body.Read(probe[:])
			if n > 0 {
				dst = slices.Grow(dst, min(3*len(dst), limit+1-len(dst))) // append alone would copy a large body five times
			}
			if dst = append(dst, probe[:n]...); err != nil {
				return finishRead(dst, err)
			}
			continue
		}
		n, err := body.Read(dst[len(dst):min(cap(dst), limit+1)])
		if dst = dst[:len(dst)+n]; err != nil {
			return finishRead(dst, err)
		}
	}
	return dst, nil
}

func finishRead(dst []byte, err error) ([]byte, error) {
	if errors.Is(err, io.EOF) {
		err = nil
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
