//go:build unix

package offline

import (
	"bytes"
	"errors"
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

func TestCopySkipsBadSectorOfTable(t *testing.T) {
	content, dir := bytes.Repeat([]byte("x"), 3*pageBytes+5), t.TempDir()
	c := copier{ctx: t.Context(), copied: func(int) {}, buf: make([]byte, 8*pageBytes)}
	if err := c.copy(badSector{bytes.NewReader(content)}, filepath.Join(dir, "MANIFEST")); !errors.Is(err, syscall.EIO) {
		t.Errorf("copy of the manifest: %v", err)
	}
	table := filepath.Join(dir, "000001.sst")
	err := c.copy(badSector{bytes.NewReader(content)}, table)
	got, readErr := os.ReadFile(table)
	clear(content[pageBytes : 2*pageBytes])
	if err != nil || readErr != nil || !bytes.Equal(got, content) {
		t.Errorf("copy of a table: %d of %d bytes, %v, %v", len(got), len(content), err, readErr)
	}
}
