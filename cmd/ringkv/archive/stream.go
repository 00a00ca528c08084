package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
)

// maxSilence is how long a node that is alive may send nothing. After a slow cut it waits for up to 100 s before the next.
const maxSilence = 5 * time.Minute

var errSilent = fmt.Errorf("the node has sent nothing for %v", maxSilence)

// cut is a moment of the cluster, and the file that it has or will have.
type cut struct {
	File
	since    []byte // position, encoded
	position *backupfile.Position
	arrived  time.Time // by the monotonic clock
}

// stream is a file that comes from a node. It yields only verified blocks, and io.EOF only after a valid manifest.
type stream struct {
	cut
	file     *backupfile.Reader
	body     io.ReadCloser
	silence  *time.Timer // ends the request
	cancel   context.CancelCauseFunc
	verified bytes.Buffer
	records  bool  // it has some
	err      error // that follows verified
}

// brokenError is a stream that ended after its header.
type brokenError struct{ cause error }

// The cause is not unwrapped: to a target, io.ErrUnexpectedEOF may look like the end of the file.
func (e brokenError) Error() string { return "the stream from the node broke: " + e.cause.Error() }

// openStream sends a request, and reads the header of its answer. now is the wall clock.
func openStream(ctx context.Context, now func() time.Time, request func(context.Context) (io.ReadCloser, error)) (*stream, error) {
	s := new(stream)
	ctx, s.cancel = context.WithCancelCause(ctx)
	s.silence = time.AfterFunc(maxSilence, func() { s.cancel(errSilent) })
	var err error
	if s.body, err = request(ctx); err == nil {
		s.file, err = backupfile.NewArchiveReader(io.TeeReader(bodyReader{s}, &s.verified))
	}
	if err == nil {
		s.position, err = s.file.Header.ParsePosition()
	}
	if err != nil {
		s.close()
		return nil, err
	}
	h := &s.file.Header
	s.File, s.since, s.arrived = newFile(s.position.Number(), h.After, now(), h.Format == backupfile.Version), h.Position, time.Now()
	return s, nil
}

// bodyReader limits the time of each read. The time that the target takes between two does not count.
type bodyReader struct{ *stream }

// Read implements io.Reader.
func (b bodyReader) Read(p []byte) (int, error) {
	b.silence.Reset(maxSilence)
	defer b.silence.Stop()
	return b.body.Read(p)
}

func (s *stream) close() {
	s.silence.Stop()
	s.cancel(nil)
	if s.body != nil {
		_ = s.body.Close()
	}
	if s.file != nil {
		s.file.Close()
	}
}

// fill verifies blocks until it has some bytes, or the stream has ended.
func (s *stream) fill(bytes int) {
	for s.err == nil && s.verified.Len() < bytes {
		records, err := s.file.Next()
		switch {
		case errors.Is(err, io.EOF):
			s.err = io.EOF
		case errors.Is(err, backupfile.ErrCut):
			s.err = brokenError{errors.New("the node has stopped, or the connection was lost")}
		case err != nil:
			s.err = brokenError{err}
		}
		s.records = s.records || len(records) > 0
	}
}

// broken returns why the stream has failed, or nil.
func (s *stream) broken() error {
	if errors.As(s.err, new(brokenError)) {
		return s.err
	}
	return nil
}

// Read implements io.Reader.
func (s *stream) Read(p []byte) (int, error) {
	if s.fill(1); s.broken() != nil || s.verified.Len() == 0 {
		return 0, s.err
	}
	return s.verified.Read(p)
}

// byteCounter is a writer that only counts.
type byteCounter struct{ n *int64 }

// Write implements io.Writer.
func (c byteCounter) Write(p []byte) (int, error) {
	*c.n += int64(len(p))
	return len(p), nil
}

// store writes the rest of a stream to the target, and sets its Size.
func (a *Archive) store(ctx context.Context, s *stream) error {
	const recordOverhead = 32
	var estimate int64
	if h := &s.file.Header; s.Full {
		estimate = int64(h.Bytes + recordOverhead*h.Keys)
	}
	stored, err := a.cipher.encrypt(s)
	if err == nil {
		err = a.target.Put(ctx, s.Name, io.TeeReader(stored, byteCounter{&s.Size}), estimate)
	}
	switch {
	case s.broken() != nil:
		return s.broken()
	case err != nil:
		return targetError{fmt.Errorf("store %s in %v: %w", s.Name, a.target, err)}
	}
	return nil
}
