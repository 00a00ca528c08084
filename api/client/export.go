package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ringkv/ringkv/api"
)

// ExportOptions selects what Export writes. The zero value selects all keys.
type ExportOptions struct {
	Prefix string // only keys with this prefix
	// Progress, if set, is called with the number of keys written so far. It must not block.
	Progress func(keys int)
	// Snapshot writes all keys as of one moment, as ListOptions.Snapshot does.
	Snapshot bool
}

// Export writes all selected keys to w, with values, content types and TTLs: one JSON object a line, in byte order of the keys, as GET
// /v1/kv streams them; api.DecodeExport reads a line. The last line has the number of keys, and proves that the export is whole. Export
// returns that number.
//
// If a node fails, Export goes on at another one. With Snapshot it does so only before the first key, and otherwise fails. Errors: those
// of w; *Error.
func (c *Client) Export(ctx context.Context, w io.Writer, opts ExportOptions) (_ int, err error) {
	ctx, o := c.observe(ctx, "export", opts.Prefix)
	defer o.end(&err)
	e := &export{c: c, op: "export", w: w, list: ListOptions{Prefix: c.space.full(opts.Prefix), Snapshot: opts.Snapshot}, progress: opts.Progress}
	if err := e.run(ctx); err != nil {
		return e.count, err
	}
	_, err = fmt.Fprintf(w, "{\"end\":true,\"count\":%d}\n", e.count)
	return e.count, err
}

// export is a running Export, or the stream of a List.
type export struct {
	c        *Client
	op       string
	w        io.Writer
	list     ListOptions // with the keys as the cluster names them
	progress func(keys int)

	count    int
	last     []byte // the last line that was written
	writeErr error
	misfits  api.Misfits // from the end of the stream
}

// run writes all lines but the one at the end.
func (e *export) run(ctx context.Context) error {
	c := e.c
	if c.spaceErr != nil {
		return &Error{Op: e.op, Err: c.spaceErr}
	}
	route := c.route(&call{op: e.op})
	for failures := 0; ; {
		node, before := route.next(), e.count
		c.observerOf(ctx).attempted(failures+1, node.addr, false)
		retry, err := e.readFrom(ctx, node)
		if err == nil || e.writeErr != nil {
			return e.writeErr
		}
		c.noteService(ctx, node, err)
		if e.count > before {
			failures, retry = 0, retry && !e.list.Snapshot // another stream would have another moment
		}
		failures++
		var v attemptResult
		if throttled, ok := errors.AsType[*throttledError](err); ok {
			retry, v.after = true, throttled.after
		}
		if ctx.Err() != nil {
			err = withCause(err, endOf(ctx))
		} else if retry && failures < c.cfg.MaxAttempts && c.pause(ctx, failures, v, route.hasUntried()) {
			continue
		}
		return &Error{Op: e.op, Key: c.space.short([]byte(e.list.Prefix)), Node: node.addr, Attempts: failures, Err: err}
	}
}

// readFrom writes the keys behind the last one, as a node streams them. retry says that another attempt may help.
func (e *export) readFrom(ctx context.Context, node *endpoint) (retry bool, err error) {
	if err := e.c.ensureAlive(ctx, node); err != nil && !canceled(ctx) {
		node.markFailed()
		return true, &unreachableError{err}
	}
	req, err := e.request()
	if err != nil {
		return false, err
	}
	var body io.Reader
	if req.body != nil {
		body = jsonBody{bytes.NewReader(req.body)}
	}
	resp, err := e.c.streamWith(ctx, node, req.method, req.target, body)
	if err != nil {
		return isTemporary(err), err
	}
	defer func() { _ = resp.Body.Close() }()
	e.c.noteService(ctx, node, nil)
	if err := e.copyLines(resp.Body, node); err != nil {
		return true, unavailable(ctx, fmt.Errorf("the stream was cut: %w", err))
	}
	return false, nil
}

// request returns the request for the keys behind the last one.
func (e *export) request() (request, error) {
	rest := e.list
	if e.c.space != "" && rest.Prefix == string(e.c.space) && rest.Start == "" {
		rest.Start = e.c.space.start("", "")
	}
	if e.last != nil {
		var it api.Item
		if err := it.UnmarshalJSON(e.last); err != nil {
			return request{}, malformed(err)
		}
		rest.Start = e.c.space.full(string(it.Key) + "\x00")
	}
	return rest.request(0, "")
}

// copyLines copies whole lines from a stream to w, without the last one, which must have their number.
func (e *export) copyLines(r io.Reader, node *endpoint) error {
	s, count := bufio.NewScanner(r), 0
	s.Buffer(make([]byte, 256<<10), maxBodyBytes)
	s.Split(wholeLines)
	for s.Scan() {
		node.markAlive()
		lines := s.Bytes()
		last := lastLine(lines)
		end := endOfStream(last)
		if end != nil {
			e.misfits = end.Misfits
			lines = lines[:len(lines)-len(last)]
		}
		written, err := e.write(lines)
		count += written
		if err != nil || end != nil && end.Count == count {
			return err
		}
		if end != nil {
			return fmt.Errorf("%w: %d lines, but the last one says %d", errMalformed, count, end.Count)
		}
	}
	if errors.Is(s.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("%w: a line of more than %d bytes", errMalformed, maxBodyBytes)
	}
	return cmp.Or(s.Err(), io.ErrUnexpectedEOF)
}

// wholeLines is a bufio.SplitFunc whose tokens are all complete lines that have arrived.
func wholeLines(data []byte, _ bool) (advance int, lines []byte, err error) {
	if advance = bytes.LastIndexByte(data, '\n') + 1; advance > 0 {
		lines = data[:advance]
	}
	return advance, lines, nil
}

func lastLine(lines []byte) []byte { return lines[bytes.LastIndexByte(lines[:len(lines)-1], '\n')+1:] }

// write writes whole lines, and returns how many they are.
func (e *export) write(lines []byte) (int, error) {
	if len(lines) == 0 {
		return 0, nil
	}
	lines, err := e.shortened(lines)
	if err != nil {
		return 0, err
	}
	if _, err := e.w.Write(lines); err != nil {
		e.writeErr = err
		return 0, err
	}
	n := bytes.Count(lines, []byte{'\n'})
	e.count += n
	e.last = append(e.last[:0], lastLine(lines)...)
	if e.progress != nil {
		e.progress(e.count)
	}
	return n, nil
}

// shortened returns lines with the keys as the caller names them.
func (e *export) shortened(lines []byte) ([]byte, error) {
	if e.c.space == "" {
		return lines, nil
	}
	short := make([]byte, 0, len(lines))
	for line := range bytes.Lines(lines) {
		var it api.Item
		if err := it.UnmarshalJSON(line); err != nil {
			return nil, malformed(err)
		}
		it.Key = []byte(e.c.space.short(it.Key))
		short = append(it.AppendJSON(short), '\n')
	}
	return short, nil
}

// endOfStream decodes the last line of a stream. It returns nil for another line: items begin with their key.
func endOfStream(line []byte) *api.StreamEnd {
	var l api.StreamLine
	if !bytes.HasPrefix(line, []byte(`{"end":`)) || l.UnmarshalJSON(line) != nil {
		return nil
	}
	return l.End
}
