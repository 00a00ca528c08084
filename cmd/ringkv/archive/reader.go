package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/storage/command"
)

// Progress is called with the number of stored bytes that were read since its last call. It may be nil.
type Progress func(bytes int)

const (
	// readAhead is how many small files are fetched at a time. One after the other, a day's files would take an hour at 80 ms each.
	readAhead = 32
	smallFile = 1 << 20
)

// readFile returns up to limit bytes of a file.
func readFile(ctx context.Context, t Target, name string, limit int64) ([]byte, error) {
	in, err := t.Get(ctx, name)
	if err != nil {
		return nil, asTargetError(err)
	}
	defer in.Close()
	content, err := io.ReadAll(io.LimitReader(in, limit))
	return content, asTargetError(err)
}

// reader reads a file whose header fits its name.
type reader struct {
	*backupfile.Reader
	file     File
	position *backupfile.Position
}

// storedReader reads from the target.
type storedReader struct {
	io.Reader
	cause    func() error // why to stop, or nil
	progress Progress
}

// Read implements io.Reader.
func (s storedReader) Read(p []byte) (int, error) {
	if err := s.cause(); err != nil {
		return 0, targetError{err}
	}
	n, err := s.Reader.Read(p)
	if s.progress != nil {
		s.progress(n)
	}
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF): // that of a connection is no damage
		err = targetError{fmt.Errorf("read: %v", err)}
	case err != nil && !errors.Is(err, io.EOF):
		err = targetError{fmt.Errorf("read: %w", err)}
	}
	return n, err
}

// read calls fn with a reader of f. Its errors are a *FileError, those of fn too.
func (a *Archive) read(ctx context.Context, f File, progress Progress, fn func(*reader) error) error {
	in := &download{ctx: ctx, target: a.target, file: f}
	defer in.close()
	return a.readFrom(storedReader{in, ctx.Err, progress}, f, fn)
}

func (a *Archive) readFrom(stored io.Reader, f File, fn func(*reader) error) (err error) {
	var read int64
	defer func() {
		if err != nil {
			err = &FileError{f.Name, err, read}
		}
	}()
	plain, err := a.cipher.decrypt(io.TeeReader(stored, byteCounter{&read}))
	if err != nil {
		return err
	}
	r := reader{file: f}
	if r.Reader, err = backupfile.NewArchiveReader(plain); err != nil {
		return err
	}
	defer r.Close()
	h := &r.Header
	if h.Cluster != a.label.Cluster {
		return fmt.Errorf("%w (it is of cluster %s, the archive of %s)", ErrForeignFile, h.Cluster, a.label.Cluster)
	}
	r.position, err = h.ParsePosition()
	if err != nil || r.position.Number() != f.Number || h.After != f.After || f.Full != (h.Format == backupfile.Version) {
		return fmt.Errorf("%w (its content does not fit its name)", ErrForeignFile)
	}
	return fn(&r)
}

// eachBlock calls fn for all blocks of records, and verifies the file to its end.
func (r *reader) eachBlock(fn func(records []byte) error) error {
	for {
		records, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = fn(records)
		}
		if err != nil {
			return err
		}
	}
}

// visit calls fn for the records of a block.
func (r *reader) visit(records []byte, fn func(*command.RestoredRecord) error) error {
	if r.file.Full {
		return command.VisitRestored(records, fn)
	}
	return command.VisitChanged(records, fn)
}

// verify reads the file to its end.
func (r *reader) verify() error {
	return r.eachBlock(func(records []byte) error {
		return r.visit(records, func(*command.RestoredRecord) error { return nil })
	})
}

// readAll reads files in their order, and yields the result of each. It fetches small files ahead.
func (a *Archive) readAll(ctx context.Context, files []File, progress Progress, fn func(*reader) error) func(yield func(error) bool) {
	return func(yield func(error) bool) {
		var fetching sync.WaitGroup
		defer fetching.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var ahead []chan []byte // for the files from i on. A file without content is read when its turn comes
		for i, f := range files {
			for _, next := range files[i+len(ahead) : min(i+readAhead, len(files))] {
				content := make(chan []byte, 1)
				ahead = append(ahead, content)
				fetching.Go(func() { content <- a.fetch(ctx, next) })
			}
			var err error
			if content := <-ahead[0]; content != nil {
				err = a.readFrom(storedReader{bytes.NewReader(content), ctx.Err, progress}, f, fn)
			} else {
				err = a.read(ctx, f, progress, fn)
			}
			if ahead = slices.Delete(ahead, 0, 1); !yield(err) {
				return
			}
		}
	}
}

// fetch returns the content of a small file. It returns nil for a large one, and after an error.
func (a *Archive) fetch(ctx context.Context, f File) []byte {
	if f.Size > smallFile {
		return nil
	}
	content, err := readFile(ctx, a.target, f.Name, f.Size+1)
	if err != nil || int64(len(content)) != f.Size {
		return nil
	}
	return content
}
