// Package enginetest is the conformance test suite of engine.Engine. Every implementation must pass it.
package enginetest

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/engine"
)

// TB is the common interface of *testing.T and *rapid.T.
type TB interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Fixture is the storage of an engine. It outlives the engine.
type Fixture interface {
	// Open opens an engine on the storage. No other engine is open.
	Open() (engine.Engine, error)
	// Crash leaves the storage as kill -9 would. The engine is not used afterwards.
	Crash(e engine.Engine) error
	// PowerCut leaves the storage as a power loss would: any part of the unsynced data may be missing. The engine is not used
	// afterwards.
	PowerCut(e engine.Engine) error
	// Remove deletes the storage. No engine is open.
	Remove()
}

// Volatile is a Fixture of engines that keep unsynced commits only in memory: Crash loses them, as PowerCut does.
type Volatile interface {
	Fixture
	// LosesUnsyncedInCrash marks the implementation. It is never called.
	LosesUnsyncedInCrash()
}

// syncIfVolatile syncs the engine if a crash would lose unsynced commits.
func syncIfVolatile(t TB, f Fixture, e engine.Engine) {
	t.Helper()
	if _, ok := f.(Volatile); ok {
		check(t, "sync", e.Sync())
	}
}

// Run tests the engines of a fixture. fixture must return a new, empty one for each call. The flags of rapid set the number of
// random tests.
func Run(t *testing.T, fixture func(t *testing.T) Fixture) {
	t.Helper()
	cases := []struct {
		name string
		run  func(t *testing.T, f Fixture)
	}{
		{"empty", testEmpty},
		{"read your writes", testReadYourWrites},
		{"scan", testScan},
		{"scan inside scan", testNestedScan},
		{"reverse scan", testReverseScan},
		{"view isolation", testViewIsolation},
		{"batch keeps no slices", testNoAliasing},
		{"create", testCreate},
		{"empty values", testEmptyValues},
		{"limits", testLimits},
		{"largest batch", testLargestBatch},
		{"most writes", testMostWrites},
		{"discard", testDiscard},
		{"ended", testEnded},
		{"reopen", testReopen},
		{"crash", testCrash},
		{"sync", testSync},
		{"power cut", testPowerCut},
		{"open makes data durable", testOpenIsDurable},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			f := fixture(t)
			defer f.Remove()
			c.run(t, f)
		})
	}
	t.Run("model", func(t *testing.T) { testModel(t, fixture) })
}

func open(t TB, f Fixture) engine.Engine {
	t.Helper()
	e, err := f.Open()
	check(t, "open", err)
	return e
}

func check(t TB, what string, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// write commits a batch with alternating keys and values.
func write(t TB, e engine.Engine, kv ...string) {
	t.Helper()
	b := e.Batch()
	defer b.Discard()
	for i := 0; i < len(kv); i += 2 {
		check(t, "set", b.Set([]byte(kv[i]), []byte(kv[i+1])))
	}
	check(t, "commit", b.Commit())
}

// contents returns a range as "key=value key=value".
func contents(t TB, r engine.Reader, start, end []byte) string {
	t.Helper()
	var buf bytes.Buffer
	err := r.Scan(start, end, false, func(k, v []byte) (bool, error) {
		fmt.Fprintf(&buf, " %s=%s", k, v)
		return true, nil
	})
	check(t, "scan", err)
	return string(bytes.TrimPrefix(buf.Bytes(), []byte(" ")))
}

func expect(t TB, what, got, want string) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %q, want %q", what, got, want)
	}
}

func expectGet(t TB, r engine.Reader, key, want string) {
	t.Helper()
	v, err := r.Get([]byte(key))
	check(t, "get "+key, err)
	expect(t, "get "+key, string(v), want)
}

func expectAbsent(t TB, r engine.Reader, key string) {
	t.Helper()
	if v, err := r.Get([]byte(key)); !errors.Is(err, engine.ErrNotFound) {
		t.Fatalf("get %s: got %q, %v, want ErrNotFound", key, v, err)
	}
}

// model is the expected contents of an engine.
type model map[string]string

func (m model) contents() string {
	var buf bytes.Buffer
	for _, k := range slices.Sorted(maps.Keys(m)) {
		fmt.Fprintf(&buf, " %s=%s", k, m[k])
	}
	return string(bytes.TrimPrefix(buf.Bytes(), []byte(" ")))
}

// testModel runs random operations and crashes, and compares the engine with a map.
func testModel(t *testing.T, fixture func(t *testing.T) Fixture) {
	seed.Check(t, func(rt *rapid.T) {
		f := fixture(t)
		defer f.Remove()
		m := &machine{t: rt, f: f, e: open(rt, f), want: model{}}
		defer func() { _ = m.e.Close() }()
		defer m.closeViews()
		for range rapid.IntRange(1, 25).Draw(rt, "steps") {
			m.step()
		}
		m.compare()
	})
}

type machine struct {
	t        *rapid.T
	f        Fixture
	e        engine.Engine
	want     model
	unsynced []model // older states, oldest first, that a power loss may leave
	views    []openView
}

type openView struct {
	view engine.View
	want string
}

func (m *machine) step() {
	switch rapid.IntRange(0, 12).Draw(m.t, "step") {
	case 0:
		m.views = append(m.views, openView{m.e.View(), m.want.contents()})
	case 1:
		m.closeViews()
		check(m.t, "close", m.e.Close())
		m.reopen()
	case 2:
		m.closeViews()
		check(m.t, "crash", m.f.Crash(m.e))
		if _, forgets := m.f.(Volatile); forgets {
			m.openAfterLoss()
		} else {
			m.reopen()
		}
	case 3:
		m.batch(false)
	case 4:
		check(m.t, "sync", m.e.Sync())
		m.unsynced = nil
	case 5:
		m.closeViews()
		check(m.t, "power cut", m.f.PowerCut(m.e))
		m.openAfterLoss()
	default:
		m.batch(true)
	}
	m.compare()
}

func (m *machine) reopen() {
	m.e = open(m.t, m.f)
	m.unsynced = nil
}

// openAfterLoss opens the engine after unsynced commits may be lost. It must have the state after some commit since the last sync.
func (m *machine) openAfterLoss() {
	may := slices.Concat(m.unsynced, []model{m.want})
	m.reopen()
	v := m.e.View()
	defer v.Close()
	got := contents(m.t, v, []byte("aa"), nil)
	i := slices.IndexFunc(may, func(s model) bool { return s.contents() == got })
	if i < 0 {
		m.t.Fatalf("a power loss left %q, not the state after a commit since the last sync; the last one was %q", got, m.want.contents())
	}
	m.want = may[i]
}

func (m *machine) batch(commit bool) {
	b := m.e.Batch()
	defer b.Discard()
	next := maps.Clone(m.want)
	for range rapid.IntRange(1, 8).Draw(m.t, "writes") {
		key := rapid.StringMatching(`[abc]{2,3}`).Draw(m.t, "key")
		_, there := next[key]
		if rapid.Bool().Draw(m.t, "read first") {
			if there {
				expectGet(m.t, b, key, next[key])
			} else {
				expectAbsent(m.t, b, key)
			}
		}
		if rapid.IntRange(0, 3).Draw(m.t, "delete") == 0 {
			check(m.t, "delete", b.Delete([]byte(key)))
			delete(next, key)
			expectAbsent(m.t, b, key)
			continue
		}
		value := rapid.StringN(0, 20, 80).Draw(m.t, "value")
		set := b.Set
		if !there && rapid.Bool().Draw(m.t, "create") {
			set = b.Create
		}
		check(m.t, "set", set([]byte(key), []byte(value)))
		next[key] = value
		expectGet(m.t, b, key, value)
	}
	expect(m.t, "the batch", contents(m.t, b, []byte("aa"), nil), next.contents())
	if commit {
		check(m.t, "commit", b.Commit())
		m.unsynced = append(m.unsynced, m.want)
		m.want = next
	}
}

func (m *machine) compare() {
	v := m.e.View()
	expect(m.t, "the engine", contents(m.t, v, []byte("aa"), nil), m.want.contents())
	v.Close()
	for _, old := range m.views {
		expect(m.t, "an old view", contents(m.t, old.view, []byte("aa"), nil), old.want)
	}
}

func (m *machine) closeViews() {
	for _, v := range m.views {
		v.view.Close()
	}
	m.views = nil
}
