package archive_test

import (
	"bytes"
	"context"
	"io"
	"maps"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
)

// hiccup breaks one download of a full backup, or fails one ranged request.
type hiccup struct {
	*memory
	download, ranged atomic.Bool
}

func (h *hiccup) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	in, err := h.memory.Get(ctx, name)
	if err == nil && strings.HasSuffix(name, ".backup") && h.download.Swap(false) {
		return io.NopCloser(io.MultiReader(io.LimitReader(in, 1<<20), iotest.ErrReader(syscall.ECONNRESET))), nil
	}
	return in, err
}

func (h *hiccup) GetFrom(ctx context.Context, name string, offset int64) (io.ReadCloser, error) {
	if h.ranged.Swap(false) {
		return nil, syscall.ECONNRESET
	}
	return h.memory.GetFrom(ctx, name, offset)
}

func TestRestoreOutlastsOneBrokenConnection(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		value, x := make([]byte, 500<<10), uint64(1)
		for _, key := range []string{"a", "b", "c", "d"} {
			for i := range value {
				x = x*6364136223846793005 + 1442695040888963407
				value[i] = byte(x >> 56)
			}
			w.cluster.put(key, string(value), 0)
		}
		w.start()
		w.work(3)
		w.stop()
		target := &hiccup{memory: w.target}
		target.download.Store(true)
		a, err := archive.Open(t.Context(), target, nil)
		if err != nil {
			t.Fatal(err)
		}
		m, _ := a.Moment(archive.When{})
		if _, err := m.Write(t.Context(), io.Discard, "", nil); err != nil {
			t.Errorf("one reset has ended the restore: %v", err)
		}
	})
}

func TestFailedRequestAtTheStartIsNoDamage(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(10)
		w.stop()
		w.cluster.fullTime = 4 * time.Minute
		target := &hiccup{memory: w.target}
		target.ranged.Store(true)
		stop := w.startOn(t.Context(), target)
		w.work(100)
		stop()
		w.isCurrent()
		if lag := w.cluster.lag(); lag > w.MaxLag || w.cluster.fullRequests > 1 {
			t.Errorf("the archive is intact and current, yet its lag is %v, and %d more full backup began", lag, w.cluster.fullRequests-1)
		}
	})
}

// brittle breaks every download after 100 bytes, and refuses every other request.
type brittle struct {
	*memory
	requests atomic.Int32
}

func (b *brittle) GetFrom(ctx context.Context, name string, offset int64) (io.ReadCloser, error) {
	if b.requests.Add(1)%2 == 0 {
		return nil, &url.Error{Op: "Get", Err: io.EOF}
	}
	in, err := b.memory.GetFrom(ctx, name, offset)
	return io.NopCloser(io.MultiReader(io.LimitReader(in, 100), iotest.ErrReader(io.ErrUnexpectedEOF))), err
}

func (b *brittle) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if name == "archive.json" {
		return b.memory.Get(ctx, name)
	}
	return b.GetFrom(ctx, name, 0)
}

func TestDownloadContinuesAsLongAsItAdvances(t *testing.T) {
	for _, key := range []*archive.Key{nil, newKey(t)} {
		inWorld(t, func(t *testing.T, w *world) {
			w.key = key
			w.start()
			w.work(3)
			w.stop()
			a, err := archive.Open(t.Context(), &brittle{memory: w.target}, key)
			if err != nil {
				t.Fatal(err)
			}
			m, _ := a.Moment(archive.When{})
			var got bytes.Buffer
			if _, err := m.Write(t.Context(), &got, "", nil); err != nil || len(m.Damaged) > 0 {
				t.Fatalf("damaged %v, error %v", m.Damaged, err)
			}
			if merged, _, err := readBackup(got.Bytes()); err != nil || !maps.Equal(merged.keys, w.cluster.keys) {
				t.Errorf("keys %v, want %v: %v", merged.keys, w.cluster.keys, err)
			}
		})
	}
}

func TestOutageDuringTheCheckAtTheStartHidesNoDamage(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(5)
		w.stop()
		cut := w.target.names(".changes")[1]
		w.target.files[cut] = w.target.files[cut][:len(w.target.files[cut])-10]
		w.target.unreadable = map[string]error{cut: syscall.ECONNRESET}
		w.start()
		w.work(40)
		w.hasFulls(1)
		w.target.change(func() { w.target.unreadable = nil })
		w.work(40)
		w.hasFulls(2)
	})
}
