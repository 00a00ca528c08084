package client

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net/http"
	"time"
)

// eventStream reads server-sent events (HTML standard, 9.2.6), as far as nodes use them.
type eventStream struct {
	node         *endpoint
	life         context.Context //nolint:containedctx // the request's
	cancel       context.CancelFunc
	silenceTimer *time.Timer // cancels the request after watchSilence without a line
	stopWatching func()      // ends the liveness check of node

	resp *http.Response
	r    *bufio.Reader // of its body
}

// message is one block of a stream. It may consist of an id only.
type message struct {
	event string
	data  []byte
	id    string
}

// maxLine is the length limit of a line: the largest value, escaped, with its key.
const maxLine = maxBodyBytes

// watchLiveness cancels the stream if its node becomes unresponsive. The node is pinged after each silence of this
// length.
func (s *eventStream) watchLiveness(c *Client, quiet time.Duration) {
	if s.stopWatching != nil {
		s.stopWatching()
	}
	s.stopWatching = c.watchLiveness(s.life, s.node, quiet, s.cancel)
}

func (s *eventStream) close() {
	s.end()
	_ = s.resp.Body.Close() // it was only read
}

// end cancels the request and waits for the liveness check.
func (s *eventStream) end() {
	s.abort()
	s.stopWatching()
}

// abort cancels the request. It may be called from any goroutine, and more than once.
func (s *eventStream) abort() {
	s.silenceTimer.Stop()
	s.cancel()
}

// next returns the next block that is not empty.
func (s *eventStream) next() (message, error) {
	var m message
	for {
		line, err := s.line()
		if err != nil {
			return message{}, err
		}
		if len(line) == 0 {
			if m.event != "" || m.data != nil || m.id != "" {
				return m, nil
			}
			continue
		}
		name, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(name) { // "" is a comment
		case "event":
			m.event = string(value)
		case "data":
			m.data = append(m.data, value...)
		case "id":
			m.id = string(value)
		}
	}
}

// line returns the next line without its line end. The slice is valid until the next call.
func (s *eventStream) line() ([]byte, error) {
	var long []byte
	for {
		part, err := s.r.ReadSlice('\n')
		if err == nil {
			s.node.markAlive()
		}
		s.silenceTimer.Reset(watchSilence)
		if err == nil && long == nil {
			return bytes.TrimRight(part, "\r\n"), nil
		}
		long = append(long, part...)
		switch {
		case err == nil:
			return bytes.TrimRight(long, "\r\n"), nil
		case err != bufio.ErrBufferFull: //nolint:errorlint // returned as it is
			return nil, err
		case len(long) > maxLine:
			return nil, fmt.Errorf("%w: a line of more than %d bytes", errMalformed, maxLine)
		}
	}
}
