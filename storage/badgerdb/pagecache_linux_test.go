package badgerdb

import (
	"errors"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/internal/test/testlog"
)

// filteredFS fails to tell which pages are cached, as the system call does under SystemCallFilter=@system-service.
type filteredFS struct{ fileSystem }

type filteredReader struct{ osReader }

func (filteredReader) cachedPages(span) ([]byte, error) { return nil, syscall.EPERM }

func (f filteredFS) OpenReader(path string, direct bool) (reader, error) {
	r, err := f.fileSystem.OpenReader(path, direct)
	if err != nil {
		return nil, err
	}
	return filteredReader{r.(osReader)}, nil
}

// systemd's group @system-service lacks mincore. Either the unit allows it, or the engine must do without.
func TestScrubUnderTheUnitLeavesThePageCache(t *testing.T) {
	unit, err := os.ReadFile("../../deploy/systemd/ringkv.service")
	must(t, err)
	fs := newOSFS()
	if !regexp.MustCompile(`(?m)^SystemCallFilter=[^~\n]*\bmincore\b`).Match(unit) {
		fs = filteredFS{fs}
	}
	e := openLikeANode(t, t.TempDir(), fs)
	must(t, e.WriteAll(writesOf(0, 5000, 'a')))
	f, err := os.Open(e.tables()[0].path)
	must(t, err)
	defer f.Close()
	cached := func() (sum int64) {
		spans, _ := splitCached(osReader{f}, span{size: int(e.DiskBytes())})
		for _, s := range spans {
			sum += int64(s.size)
		}
		return sum
	}
	if (osReader{f}).evict(span{}); cached() > 0 {
		t.Skip("the file system of the temporary directory keeps its files in memory")
	}
	v := e.view()
	defer v.Close()
	background := v.Background()
	defer background.Close()
	must(t, errors.Join(e.Scrub(t.Context(), nil), background.Scan(nil, nil, false, func(_, _ []byte) (bool, error) { return true, nil })))
	if n := cached(); n > e.DiskBytes()/20 {
		t.Errorf("a scrub has left %d of %d bytes in the page cache", n, e.DiskBytes())
	}
}

func TestFailureOfMincoreIsLoggedOnce(t *testing.T) {
	for want, fs := range []fileSystem{newOSFS(), filteredFS{newOSFS()}} {
		var log testlog.Log
		c := quiet(t.TempDir())
		c.Logger = slog.New(slog.NewTextHandler(&log, nil))
		e, err := open(c, fs, policyWith(c.Thresholds), func(string) (int64, error) { return 1 << 40, nil })
		must(t, err)
		must(t, e.WriteAll(writesOf(0, 10, 'a')))
		must(t, errors.Join(e.Scrub(t.Context(), nil), e.Scrub(t.Context(), nil), e.Close()))
		if got := strings.Count(log.String(), "mincore"); got != want {
			t.Errorf("%T: %d warnings, want %d:\n%s", fs, got, want, log.String())
		}
	}
}
