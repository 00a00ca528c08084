package archive

import (
	"context"
	"errors"
	"io"

	"github.com/ringkv/ringkv/cmd/ringkv/archive/target"
)

// download reads a file. After a broken connection it continues where that has ended, which is safe because files never change.
type download struct {
	ctx    context.Context // of the one call that reads it
	target Target
	file   File
	offset int64
	body   io.ReadCloser // nil before the first read, and after an error
}

// Read implements io.Reader.
func (d *download) Read(p []byte) (n int, err error) {
	failed := target.Retry(d.ctx, func() error {
		if n, err = d.readOnce(p); err == nil || err == io.EOF { //nolint:errorlint // a request that fails with a wrapped io.EOF is no end
			return nil
		}
		d.close()
		if n > 0 {
			err = nil // the next read continues
		}
		return err
	})
	if errors.Is(failed, io.EOF) {
		failed = io.ErrUnexpectedEOF
	}
	if failed != nil {
		return 0, failed
	}
	return n, err
}

func (d *download) readOnce(p []byte) (n int, err error) {
	if d.body == nil {
		if d.offset > 0 && d.offset >= d.file.Size {
			return 0, io.EOF
		}
		body, err := openAt(d.ctx, d.target, d.file.Name, d.offset)
		if err != nil {
			return 0, err
		}
		d.body = body
	}
	n, err = d.body.Read(p)
	d.offset += int64(n)
	return n, err
}

func (d *download) close() {
	if d.body != nil {
		_ = d.body.Close()
		d.body = nil
	}
}

func openAt(ctx context.Context, t Target, name string, offset int64) (io.ReadCloser, error) {
	if offset == 0 {
		return t.Get(ctx, name)
	}
	return t.GetFrom(ctx, name, offset)
}
