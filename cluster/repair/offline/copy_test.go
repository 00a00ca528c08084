//go:build unix

package offline

import (
	"bytes"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// badSector is a file whose second page cannot be read.
type badSector struct{ *bytes.Reader }

func (f badSector) Read(b []byte) (int, error) {
	switch at := f.Size() - int64(f.Len()); {
	case at < pageBytes:
		b = b[:pageBytes-at]
	case at < 2*pageBytes:
		return 0, syscall.EIO
	}
	return f.Reader.Read(b)
}

func TestCopySkipsBadSector(t *testing.T) {
	content, to := bytes.Repeat([]byte("x"), 3*pageBytes+5), filepath.Join(t.TempDir(), "MANIFEST")
	c := copier{ctx: t.Context(), copied: func(int) {}, buf: make([]byte, 8*pageBytes)}
	err := c.copy(badSector{bytes.NewReader(content)}, "original", to)
	got, readErr := os.ReadFile(to)
	clear(content[pageBytes : 2*pageBytes])
	if err != nil || readErr != nil || !bytes.Equal(got, content) || c.unreadable == nil || c.unreadable.Offset != pageBytes {
		t.Errorf("%d of %d bytes, %v, %v; noted: %v", len(got), len(content), err, readErr, c.unreadable)
	}
}
