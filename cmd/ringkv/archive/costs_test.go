package archive_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/routine"
)

// meter counts the requests to a target, and their bytes. A get counts with all that the target offers, because a server sends ahead.
type meter struct {
	*memory
	mu     sync.Mutex // guards counts
	counts map[string]int
}

func (m *meter) add(what string, n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.counts[what] += n
}

func (m *meter) take() map[string]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer clear(m.counts)
	return maps.Clone(m.counts)
}

func (m *meter) size(name string) (n int) {
	m.change(func() { n = len(m.files[name]) })
	return n
}

func (m *meter) Put(ctx context.Context, name string, r io.Reader, estimate int64) error {
	err := m.memory.Put(ctx, name, r, estimate)
	m.add("puts", 1)
	m.add("written", m.size(name))
	return err
}

func (m *meter) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	return m.GetFrom(ctx, name, 0)
}

func (m *meter) GetFrom(ctx context.Context, name string, offset int64) (io.ReadCloser, error) {
	m.add("gets", 1)
	m.add("read", m.size(name)-int(offset))
	return m.memory.GetFrom(ctx, name, offset)
}

func (m *meter) List(ctx context.Context, folder string, found func(string, int64)) error {
	m.add("listings", 1)
	return m.memory.List(ctx, folder, found)
}

func (m *meter) Delete(ctx context.Context, name string) error {
	m.add("deletes", 1)
	return m.memory.Delete(ctx, name)
}

// startOn starts an archiver with a target that wraps the world's.
func (w *world) startOn(ctx context.Context, target archive.Target) (stop func()) {
	cfg := archive.Config{Settings: w.Settings, Cluster: w.cluster, Target: target, Key: w.key, Now: w.now, Logger: slog.New(slog.NewTextHandler(&w.log, nil))}
	stop = routine.Start(ctx, func(ctx context.Context) { _ = archive.Run(ctx, cfg) })
	w.pass(100 * time.Millisecond)
	return stop
}

// TestRequestsOfTheManual holds the table "Requests" of DESIGN.md. TestArchiveBytes in internal/test/systemtest has the bytes of real nodes.
func TestRequestsOfTheManual(t *testing.T) {
	for _, key := range []*archive.Key{nil, newKey(t)} {
		inWorld(t, func(t *testing.T, w *world) {
			w.key, w.FullEvery, w.Keep = key, 10*time.Minute, 0
			m, random, value := &meter{memory: w.target, counts: map[string]int{}}, rand.NewChaCha8([32]byte{}), make([]byte, 2000)
			write := func(i int) {
				random.Read(value)
				w.cluster.put(fmt.Sprint("key/", i), string(value), time.Hour)
				w.cluster.respond(i, 24*time.Hour)
			}
			costs := func(when string, want map[string]int, maxRead int) {
				t.Helper()
				got := m.take()
				read := got["read"]
				maps.DeleteFunc(got, func(what string, _ int) bool { return what == "read" || what == "written" })
				if !maps.Equal(got, want) || read > maxRead {
					t.Errorf("%s: %v and %d bytes read, want %v and at most %d", when, got, read, want, maxRead)
				}
			}
			for i := range 100 {
				write(i)
			}
			stop := w.startOn(t.Context(), m)
			w.work(1)
			m.take()

			for i := range 30 {
				write(i)
				w.pass(w.Interval)
			}
			costs("a minute of writes", map[string]int{"puts": 30, "gets": 30 + 2}, 2)
			w.pass(time.Minute)
			costs("an idle minute", map[string]int{"puts": 2, "gets": 2 + 2}, 2)

			stop()
			files := len(w.target.names(".changes")) + 1
			ends := files
			if key != nil {
				ends = 0
			}
			defer w.startOn(t.Context(), m)()
			costs("a start", map[string]int{"listings": 2, "puts": 1, "gets": 2 + ends + 1}, 200*ends+3000)

			w.pass(w.FullEvery - 2*time.Minute - 2*w.Interval)
			files = len(w.target.names(".changes")) + 1
			m.take()
			w.pass(w.Interval)
			if got := m.take(); got["listings"] != 2+1 || got["deletes"] != files || got["read"] > 1 || got["written"] > 110*len(value) {
				t.Errorf("a full backup that replaces %d files: %v\n%s", files, got, strings.Join(w.target.names(""), "\n"))
			}
		})
	}
}
