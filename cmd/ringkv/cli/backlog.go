package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/units"
)

const (
	// backlogPatience is how long the reader may pause before output goes to the file. A node that is short of memory cuts a stream after 10 s.
	backlogPatience = 5 * time.Second
	// backlogRate is the speed in bytes a second at which a stream is read at least. A node wants each page taken within a minute.
	backlogRate = 1 << 20
	// maxBacklog limits the file. Beyond it, or if the file fails, writes wait for the reader.
	maxBacklog = 4 << 30
)

// backlog passes output to a reader that may be slow, such as a pager or a loop in a script. It serves streams that a node ends when they
// stall, and that cannot be continued. What the reader does not take in time waits in a temporary file. A reader that keeps up needs none.
//
// One goroutine may call Write. Another one writes to out, in the same pieces, so an interruption leaves no part of a line.
type backlog struct {
	ctx      context.Context // its end drops what is in the file
	out      io.Writer
	idle     chan struct{} // has a token while no goroutine writes to out; the file is then empty
	patience time.Duration // for which Write may still wait
	limited  bool          // the command has a time limit, so patience does not grow again
	fileErr  error         // why output did not fit into the file

	mu         sync.Mutex // guards the fields below, and the return of the token
	file       *os.File   // nil until it is needed; has pieces, each after its length in four bytes
	remove     func()
	start, end int64 // of the pieces that wait
	err        error // of out
}

// WithBacklog calls write with a backlog in front of out, and waits until out has everything. timeout is the time limit of write, or 0.
// The reader gets at most a quarter of it.
func WithBacklog(ctx context.Context, out io.Writer, timeout time.Duration, write func(io.Writer) error) error {
	b := &backlog{ctx: ctx, out: out, idle: make(chan struct{}, 1), patience: backlogPatience, limited: timeout > 0}
	if b.limited {
		b.patience = min(b.patience, timeout/4)
	}
	b.idle <- struct{}{}
	err := write(b)
	<-b.idle
	if b.file != nil {
		b.remove()
	}
	if err != nil && b.fileErr != nil {
		return fmt.Errorf("%w\nThe output was not read in time, and did not fit into %s (%v): redirect it to a file, or set TMPDIR", err, os.TempDir(), b.fileErr)
	}
	return cmp.Or(err, b.err)
}

// Write implements io.Writer. It may return the error of an earlier piece.
func (b *backlog) Write(p []byte) (int, error) {
	if !b.awaitReader(len(p)) {
		if b.store(p) {
			return len(p), nil
		}
		<-b.idle
	}
	if b.err != nil { // no goroutine runs
		b.idle <- struct{}{}
		return 0, b.err
	}
	go b.deliver(bytes.Clone(p))
	return len(p), nil
}

// awaitReader takes the token, unless the patience ends first. Each piece adds the time that it takes at backlogRate.
func (b *backlog) awaitReader(size int) bool {
	if !b.limited {
		b.patience = min(b.patience+time.Duration(size)*time.Second/backlogRate, backlogPatience)
	}
	began := time.Now()
	defer func() { b.patience -= time.Since(began) }()
	select {
	case <-b.idle:
		return true
	case <-time.After(b.patience):
		return false
	}
}

// store appends a piece to the file. It reports false if that fails, or if no goroutine is left to deliver it.
func (b *backlog) store(p []byte) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.idle) > 0 {
		return false
	}
	if err := b.appendPiece(p); err != nil {
		b.fileErr, b.patience = err, backlogPatience
		return false
	}
	return true
}

func (b *backlog) appendPiece(p []byte) error {
	if b.end > maxBacklog {
		return fmt.Errorf("%s are waiting", units.FormatBytes(b.end))
	}
	if b.file == nil {
		file, err := os.CreateTemp("", "ringkv-output-")
		if err != nil {
			return err
		}
		b.file, b.remove = file, UnlinkEarly(file)
	}
	piece := append(binary.LittleEndian.AppendUint32(nil, uint32(len(p))), p...)
	if _, err := b.file.WriteAt(piece, b.end); err != nil {
		return err
	}
	b.end += int64(len(piece))
	return nil
}

// deliver writes a piece to out, and then those in the file.
func (b *backlog) deliver(p []byte) {
	for more := true; more; {
		_, err := b.out.Write(p)
		p, more = b.next(err)
	}
}

// next returns the first piece in the file. If there is none, or after an error, it empties the file and returns the token.
func (b *backlog) next(err error) (p []byte, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil && b.start < b.end {
		if p, err = b.readPiece(); err == nil {
			return p, true
		}
	}
	if b.end > 0 {
		_ = b.file.Truncate(0) // only frees the space
	}
	b.start, b.end, b.err = 0, 0, err
	b.idle <- struct{}{}
	return nil, false
}

func (b *backlog) readPiece() ([]byte, error) {
	var length [4]byte
	if _, err := b.file.ReadAt(length[:], b.start); err != nil {
		return nil, err
	}
	p := make([]byte, binary.LittleEndian.Uint32(length[:]))
	_, err := b.file.ReadAt(p, b.start+int64(len(length)))
	b.start += int64(len(length) + len(p))
	return p, cmp.Or(err, b.ctx.Err())
}
