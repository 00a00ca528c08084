package archive_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"go.uber.org/goleak"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// memory is a target in memory.
type memory struct {
	mu          sync.Mutex // guards all
	files       map[string][]byte
	full        error            // of every Put
	unreachable error            // of every call
	locked      error            // of every Delete
	unreadable  map[string]error // of every read of a file
	lists, puts int              // lists counts those of the top
}

func (m *memory) String() string { return "memory" }

func (m *memory) Location() string { return "memory of the test" }

func (m *memory) change(fn func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	fn()
}

func (m *memory) Put(_ context.Context, name string, r io.Reader, _ int64) error {
	content, err := io.ReadAll(r)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.puts++
	for _, err := range []error{err, m.unreachable, m.full} {
		if err != nil {
			return err
		}
	}
	m.files[name] = content
	return nil
}

func (m *memory) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	return m.GetFrom(ctx, name, 0)
}

func (m *memory) GetFrom(_ context.Context, name string, offset int64) (io.ReadCloser, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	content, ok := m.files[name]
	if m.unreachable != nil {
		return nil, m.unreachable
	} else if !ok {
		return nil, fs.ErrNotExist
	}
	if err := m.unreadable[name]; err != nil {
		return io.NopCloser(iotest.ErrReader(err)), nil
	}
	return io.NopCloser(bytes.NewReader(content[min(offset, int64(len(content))):])), nil
}

func (m *memory) List(_ context.Context, folder string, found func(string, int64)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if folder == "" {
		m.lists++
	}
	folders := map[string]bool{}
	for name, content := range m.files {
		if in := name[:strings.Index(name, "/")+1]; in == folder {
			found(name, int64(len(content)))
		} else if folder == "" && !folders[in] {
			folders[in] = true
			found(in, 0)
		}
	}
	return m.unreachable
}

func (m *memory) ListAfter(_ context.Context, after string, found func(string, int64)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, content := range m.files {
		if name > after {
			found(name, int64(len(content)))
		}
	}
	return m.unreachable
}

func (m *memory) Delete(_ context.Context, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	err := cmp.Or(m.unreachable, m.locked)
	if err == nil {
		delete(m.files, name)
	}
	return err
}

func (m *memory) RemoveAbandoned(context.Context, func(string) bool) error { return nil }

// names returns the files whose names end in a suffix, in the order of their numbers.
func (m *memory) names(suffix string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	names := slices.DeleteFunc(slices.Collect(maps.Keys(m.files)), func(name string) bool { return !strings.HasSuffix(name, suffix) })
	slices.SortFunc(names, func(a, b string) int { return strings.Compare(filepath.Base(a), filepath.Base(b)) })
	return names
}

// copy returns a target with the same files and no fault.
func (m *memory) copy() *memory {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &memory{files: maps.Clone(m.files)}
}

func numberOf(name string) uint64 {
	text, _, _ := strings.Cut(filepath.Base(name), "-")
	n, _ := strconv.ParseUint(text, 10, 64)
	return n
}

// tester is a *testing.T or a *rapid.T.
type tester interface {
	Helper()
	Fatalf(string, ...any)
	Errorf(string, ...any)
}

// world is a cluster, a target and its archivers, in virtual time.
type world struct {
	t tester
	archive.Settings
	cluster *cluster
	target  *memory
	key     *archive.Key
	skew    atomic.Int64 // of the archivers' wall clock
	log     lockedBuffer
	running []*process
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func newWorld(t tester) *world {
	return &world{t: t, Settings: archive.DefaultSettings(), cluster: newCluster("shop"), target: &memory{files: map[string][]byte{}}}
}

func inWorld(t *testing.T, play func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.stop()
		play(t, w)
	})
}

// process is an archiver.
type process struct {
	cancel context.CancelFunc
	ended  chan struct{}
	err    error
}

func (w *world) now() time.Time { return time.Now().Add(time.Duration(w.skew.Load())) }

func (w *world) start() *process { return w.startWith(w.now) }

// startWith starts an archiver with a wall clock.
func (w *world) startWith(now func() time.Time) *process { return w.launch(w.target, now) }

func (w *world) launch(target archive.Target, now func() time.Time) *process {
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{cancel: cancel, ended: make(chan struct{})}
	cfg := archive.Config{
		Settings: w.Settings, Cluster: w.cluster, Target: target, Key: w.key, Now: now, Logger: slog.New(slog.NewTextHandler(&w.log, nil)),
	}
	go func() {
		defer close(p.ended)
		p.err = archive.Run(ctx, cfg)
	}()
	w.running = append(w.running, p)
	w.pass(100 * time.Millisecond) // so that the test acts between two turns
	return p
}

// stop ends all archivers. Since an archiver does nothing at its end, that is also a kill.
func (w *world) stop() {
	for _, p := range w.running {
		p.cancel()
		<-p.ended
	}
	w.running = nil
}

// exit returns the error with which an archiver has ended by itself.
func (p *process) exit() error {
	select {
	case <-p.ended:
		return p.err
	default:
		return nil
	}
}

func (w *world) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// work writes in each of n intervals.
func (w *world) work(n int) {
	for range n {
		var v uint64
		w.cluster.change(func() { v = w.cluster.version })
		w.cluster.put(fmt.Sprint("key/", v%7), fmt.Sprint("value ", v), 0)
		w.cluster.put(fmt.Sprint("new/", v), "x", 0)
		w.cluster.delete(fmt.Sprint("new/", v-6))
		w.pass(w.Interval)
	}
}

func (w *world) open() *archive.Archive {
	w.t.Helper()
	a, err := archive.Open(context.Background(), w.target.copy(), w.key)
	if err != nil {
		w.t.Fatalf("open the archive: %v\n%s", err, &w.log)
	}
	return a
}

// extract merges a moment.
func (w *world) extract(when archive.When) (*archive.Moment, []byte, error) {
	a, err := archive.Open(context.Background(), w.target.copy(), w.key)
	if err != nil {
		return nil, nil, err
	}
	m, err := a.Moment(when)
	if err != nil {
		return nil, nil, err
	}
	var file bytes.Buffer
	_, err = m.Write(context.Background(), &file, "", nil)
	return m, file.Bytes(), err
}

// restore requires that a moment is exactly what the cluster had at its cut, which it returns.
func (w *world) restore(when archive.When) modelCut {
	w.t.Helper()
	m, file, err := w.extract(when)
	if err != nil {
		w.t.Fatalf("a moment cannot be restored: %v\n%s", err, &w.log)
	}
	got, r, err := readBackup(file)
	if err != nil {
		w.t.Fatalf("the merged backup is invalid: %v", err)
	}
	var want modelCut
	w.cluster.change(func() { want = w.cluster.cuts[r.Header.ID] })
	wantTokens := w.withoutRevoked(want.tokens)
	for what, equal := range map[string]bool{
		"keys": maps.Equal(got.keys, want.keys), "idempotency keys": maps.Equal(got.responses, want.responses), "tokens": slices.Equal(got.tokens, wantTokens),
	} {
		if !equal {
			w.t.Fatalf("a moment has other %s than the cluster had: %s has\n%v, want\n%v", what, m.Name, got, want.state)
		}
	}
	return want
}

// withoutRevoked returns those tokens that the cluster still had at the archive's latest restore point.
func (w *world) withoutRevoked(tokens []string) []string {
	if len(tokens) == 0 {
		return nil
	}
	var valid []string
	w.cluster.change(func() { valid = w.cluster.tokens })
	if _, file, err := w.extract(archive.When{}); err == nil {
		_, r, _ := readBackup(file)
		w.cluster.change(func() { valid = w.cluster.cuts[r.Header.ID].tokens })
	}
	return slices.DeleteFunc(slices.Clone(tokens), func(token string) bool { return !slices.Contains(valid, token) })
}

// isCurrent requires that the latest moment has the cluster's keys, and that the archive verifies.
func (w *world) isCurrent() {
	w.t.Helper()
	got := w.restore(archive.When{})
	w.cluster.change(func() {
		if !maps.EqualFunc(got.keys, w.cluster.keys, func(a, b entry) bool { return a.version == b.version }) || !slices.Equal(got.tokens, w.cluster.tokens) {
			w.t.Fatalf("the latest moment is outdated: it has\n%v, the cluster\n%v\n%s", got.state, w.cluster.state, &w.log)
		}
	})
	if problems, err := w.open().Verify(context.Background(), nil); len(problems) > 0 || err != nil {
		w.t.Fatalf("the archive does not verify: %v, %v", problems, err)
	}
}

func (w *world) hasSpans(n int) []archive.Span {
	w.t.Helper()
	spans := w.open().Spans()
	if len(spans) != n {
		w.t.Fatalf("spans %v, want %d\n%s\n%s", spans, n, strings.Join(w.target.names(""), "\n"), &w.log)
	}
	return spans
}

func (w *world) hasFulls(n int) {
	w.t.Helper()
	if fulls := w.target.names(".backup"); len(fulls) != n {
		w.t.Fatalf("full backups %v, want %d\n%s", fulls, n, &w.log)
	}
}

func newIdentity(t *testing.T) string {
	id, err := age.GenerateX25519Identity() //nolint:staticcheck // existing archives have such keys
	if err != nil {
		t.Fatal(err)
	}
	return id.String()
}

func readKey(t *testing.T, text string) (*archive.Key, error) {
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return archive.ReadKey(path)
}

func newKey(t *testing.T) *archive.Key {
	key, err := readKey(t, newIdentity(t))
	if err != nil {
		t.Fatal(err)
	}
	return key
}
