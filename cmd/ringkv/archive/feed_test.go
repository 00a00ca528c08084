package archive_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/archive/target"
	"github.com/ringkv/ringkv/internal/test/s3test"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestChangesInRealTargets copies the archives of TestMomentsAgainstModel into a directory, and encrypted ones into a bucket.
func TestChangesInRealTargets(t *testing.T) {
	tier.Search(t)
	if checks := flag.Lookup("rapid.checks"); checks.Value.String() == checks.DefValue {
		checks.Value.Set("15")
	}
	s3, dir, key, n := s3test.Start(t), t.TempDir(), newKey(t), 0
	credentials := map[string]string{"AWS_ACCESS_KEY_ID": s3test.AccessKey, "AWS_SECRET_ACCESS_KEY": s3test.SecretKey}
	seed.Check(t, func(t *rapid.T) {
		n++
		where, encrypted := fmt.Sprint(dir, "/", n), rapid.Bool().Draw(t, "in a bucket")
		var w *world
		rapid.SyncTest(t, func(t *rapid.T) {
			w = newWorld(t)
			defer w.stop()
			if encrypted {
				w.key, where = key, s3.URL(fmt.Sprint(n))
			}
			w.playRandomly(t)
		})
		stored, err := target.Parse(where, func(name string) string { return credentials[name] })
		for _, name := range slices.Concat([]string{"archive.json"}, w.target.names("")) {
			if err == nil {
				err = stored.Put(t.Context(), name, bytes.NewReader(w.target.files[name]), 0)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		w.t = t
		w.checkChanges(stored)
	})
}

// caughtUp returns a consumer that has read the whole archive.
func (w *world) caughtUp() *consumer {
	w.t.Helper()
	c := w.newConsumer("")
	if err := c.read(context.Background(), w.target, w.fromStart()); err != nil {
		w.t.Fatalf("%v", err)
	}
	return c
}

// hide removes a file, and returns the function that puts it back.
func (m *memory) hide(name string) (restore func()) {
	var content []byte
	m.change(func() {
		content = m.files[name]
		delete(m.files, name)
	})
	return func() { m.change(func() { m.files[name] = content }) }
}

func (m *memory) damage(name string) {
	m.change(func() { m.files[name] = m.files[name][:len(m.files[name])-1] })
}

func (m *memory) last(suffix string) string {
	names := m.names(suffix)
	return names[len(names)-1]
}

// hooked calls functions before the requests to a target.
type hooked struct {
	*memory
	get  func(name string) error
	list func(folder string)
}

func (h hooked) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if h.get != nil {
		if err := h.get(name); err != nil {
			return nil, err
		}
	}
	return h.memory.Get(ctx, name)
}

func (h hooked) List(ctx context.Context, folder string, found func(string, int64)) error {
	if h.list != nil {
		h.list(folder)
	}
	return h.memory.List(ctx, folder, found)
}

func TestLateFileIsNoGap(t *testing.T) {
	for _, initial := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			w.start()
			w.work(2)
			follower, once := w.caughtUp(), w.caughtUp()
			w.work(1)
			late := w.target.last(".changes")
			w.FullEvery = time.Second // so that restore points follow
			w.stop()
			w.start()
			w.work(3)

			restore, listings := w.target.hide(late), 0
			follower.follow(w.target, initial)
			defer follower.stop()
			w.pass(w.MaxLag - 2*time.Second)
			racing := hooked{memory: w.target, list: func(folder string) { // the first listing misses the file
				if listings++; listings > 1 && folder == "" {
					restore()
				}
			}}
			if err := once.read(t.Context(), racing, archive.Query{Initial: initial}); err != nil || once.resets != 1 || !once.isCurrent() {
				t.Errorf("without Follow: %v, %d resets", err, once.resets)
			}
			w.pass(w.MaxLag)
			if err := follower.exit(); err != nil || follower.resets != 1 || !follower.isCurrent() {
				t.Errorf("with Follow: %v, %d resets", err, follower.resets)
			}
		})
	}
}

// A long silence must not use up the time that a late file has.
func TestLateFileAfterSilence(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(2)
		c, mirror := w.caughtUp(), w.target.copy()
		c.follow(mirror, false)
		defer c.stop()
		w.work(2)
		names := w.target.names(".changes")
		w.stop()
		w.pass(w.MaxLag - 7*time.Second)
		for _, name := range slices.Backward(names[len(names)-2:]) {
			mirror.change(func() { mirror.files[name] = w.target.files[name] })
			w.pass(w.MaxLag / 2)
		}
		if err := c.exit(); err != nil || !c.isCurrent() {
			t.Errorf("the follower is at number %d: %v", c.number, err)
		}
	})
}

func TestFollowerWaitsAtAGapForAFullBackup(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(2)
		strict, c := w.caughtUp(), w.caughtUp()
		w.work(1)
		w.target.hide(w.target.last(".changes"))
		w.work(2)
		strict.follow(w.target, false)
		defer strict.stop()
		c.follow(w.target, true)
		defer c.stop()
		w.pass(3 * w.MaxLag)
		if err := strict.exit(); !errors.As(err, new(*archive.GapError)) {
			t.Errorf("without Initial: %v", err)
		}
		if err := c.exit(); err != nil || len(c.warned()) == 0 || !strings.Contains(c.warned()[0], "gap between") {
			t.Fatalf("with Initial: %v, warnings %q", err, c.warned())
		}
		w.stop()
		w.cluster.trim(0, 1, 2, 3) // or the next archiver would close the gap
		w.cluster.change(func() { w.cluster.tooOld = true })
		w.start()
		if c.catchUp(); c.resets != 2 {
			t.Errorf("%d resets", c.resets)
		}
	})
}

// Only a full backup is left, so no later file of changes shows the gap.
func TestFollowerNoticesPruning(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(2)
		c, mirror := w.caughtUp(), w.target.copy()
		c.follow(mirror, false)
		defer c.stop()
		w.FullEvery = time.Second
		w.work(1)
		w.stop()
		w.start()
		w.stop()
		for _, name := range append(mirror.names(".changes"), mirror.last(".backup")) {
			mirror.hide(name)
		}
		full := w.target.last(".backup")
		mirror.change(func() { mirror.files[full] = w.target.files[full] })
		w.pass(3 * w.MaxLag)
		if err := c.exit(); !errors.As(err, new(*archive.GapError)) {
			t.Errorf("the follower has ended with %v", err)
		}
	})
}

func TestFollowerWarnsAndGoesOn(t *testing.T) {
	for name, fault := range map[string]func(*world) (end func()){
		"check that the archiver runs": func(w *world) func() {
			w.stop()
			return func() { w.start() }
		},
		syscall.EHOSTUNREACH.Error(): func(w *world) func() {
			w.target.change(func() { w.target.unreachable = syscall.EHOSTUNREACH })
			return func() { w.target.change(func() { w.target.unreachable = nil }) }
		},
		"there is no archive": func(w *world) func() { // its disk is not mounted
			w.stop()
			files := w.target.copy().files
			w.target.change(func() { w.target.files = nil })
			return func() {
				w.target.change(func() { w.target.files = files })
				w.start()
			}
		},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.start()
			w.work(2)
			c := w.caughtUp()
			c.follow(w.target, false)
			defer c.stop()
			w.pass(5 * w.MaxLag) // an idle cluster is no fault
			w.work(2)
			end := fault(w)
			if w.pass(w.MaxLag - 5*time.Second); len(c.warned()) > 0 {
				t.Errorf("%s: early warnings %q", name, c.warned())
			}
			if w.pass(10 * time.Second); len(c.warned()) != 1 || !strings.Contains(c.warned()[0], name) {
				t.Errorf("%s: warnings %q", name, c.warned())
			}
			end()
			w.work(20)
			if w.pass(2 * time.Second); !c.isCurrent() || c.resets != 1 {
				t.Errorf("%s: the follower is at number %d: %v", name, c.number, c.exit())
			}
		})
	}
}

// pages counts requests as a bucket would get them.
type pages struct {
	*memory
	requests atomic.Int64
}

func (p *pages) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	p.requests.Add(1)
	return p.memory.Get(ctx, name)
}

func (p *pages) count(list func(context.Context, string, func(string, int64)) error, from string, found func(string, int64)) error {
	var names int64
	defer func() { p.requests.Add(1 + names/1000) }()
	return list(context.Background(), from, func(name string, size int64) {
		names++
		found(name, size)
	})
}

func (p *pages) List(_ context.Context, folder string, found func(string, int64)) error {
	return p.count(p.memory.List, folder, found)
}

func (p *pages) ListAfter(_ context.Context, name string, found func(string, int64)) error {
	return p.count(p.memory.ListAfter, name, found)
}

// addOldFiles adds names that only make listings longer.
func (m *memory) addOldFiles(n int) {
	m.change(func() {
		for i := range n {
			at := time.Date(1999, 12, 31, 0, 0, 2*i, 0, time.UTC).Format("20060102T150405.000Z")
			m.files["1999-12-31/000000000000-000000000000-"+at+".changes"] = nil
		}
	})
}

// A follower without a cursor lists all files until the latest is a restore point, which may take until the next full backup.
func TestRequestsOfAFollowerThatCannotStart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(2)
		missing := w.target.last(".changes")
		w.work(2)
		w.stop()
		restore := w.target.hide(missing)
		w.target.addOldFiles(3000)
		c, counted := w.newConsumer(""), &pages{memory: w.target}
		c.follow(counted, true)
		defer c.stop()
		w.pass(20 * time.Second)
		if n := counted.requests.Load(); n > 2*20 {
			t.Errorf("%d requests in 20 s", n)
		}
		restore()
		if w.pass(20 * time.Second); !c.isCurrent() {
			t.Errorf("the follower has not started: %v", c.exit())
		}
	})
}

// TestRequestsOfAnIdleFollower has 40,000 earlier files. Only a stopped archiver makes the follower list them.
func TestRequestsOfAnIdleFollower(t *testing.T) {
	tier.Long(t)
	key := newKey(t)
	inWorld(t, func(t *testing.T, w *world) {
		w.key, w.MaxLag = key, 10*time.Second
		w.start()
		w.work(2)
		c, counted := w.caughtUp(), &pages{memory: w.target}
		w.target.addOldFiles(40_000)
		c.follow(counted, false)
		defer c.stop()
		w.pass(time.Second / 2)
		costs := func(when string, seconds, most int64) {
			counted.requests.Store(0)
			w.pass(time.Duration(seconds) * time.Second)
			if n := counted.requests.Load(); n > most || n < seconds/2 {
				t.Errorf("%s: %d requests in %d s: %v", when, n, seconds, c.exit())
			}
		}
		costs("an idle cluster", 60, 60)
		w.stop()
		costs("a stopped archiver", 180, 2*180)
	})
}

// After a rollback, a new archive has the same cluster id and overlapping numbers.
func TestCursorInANewArchive(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(5)
		stopped, running := w.caughtUp(), w.caughtUp()
		running.follow(w.target, true)
		defer running.stop()
		w.pass(time.Second)
		w.stop()
		ids := w.cluster.cuts
		w.cluster = newCluster("shop")
		w.cluster.cuts = ids
		w.target.change(func() { clear(w.target.files) })
		w.cluster.put("only", "after the rollback", 0)
		w.start()
		w.work(8)
		if err := stopped.read(t.Context(), w.target, archive.Query{}); !errors.As(err, new(*archive.GapError)) {
			t.Errorf("without Initial: %v", err)
		}
		if err := stopped.read(t.Context(), w.target, archive.Query{Initial: true}); err != nil || stopped.resets != 2 || !stopped.isCurrent() {
			t.Errorf("with Initial: %v, %d resets", err, stopped.resets)
		}
		if running.catchUp(); running.resets != 2 {
			t.Errorf("a running follower has %d resets", running.resets)
		}
	})
}

// A new archive may have overtaken the follower in every partition, so that its positions do not show the rollback.
func TestFollowerNoticesANewArchiveThatFits(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(1)
		c := w.caughtUp()
		c.follow(w.target, true)
		defer c.stop()
		w.pass(time.Second)
		w.stop()
		ids := w.cluster.cuts
		w.cluster = newCluster("shop")
		w.cluster.cuts = ids
		w.target.change(func() { clear(w.target.files) })
		w.start()
		for i := range 40 {
			w.cluster.put(fmt.Sprint("other/", i), "history", 0)
		}
		if c.catchUp(); c.resets != 2 {
			t.Errorf("%d resets", c.resets)
		}
	})
}

func TestWholePartitionsWithoutAMerge(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(3)
		c, full := w.caughtUp(), w.target.last(".backup")
		w.cluster.delete("first")
		w.cluster.trim(0, 1, 2, 3)
		w.work(1)
		w.target.damage(full)
		if err := c.read(t.Context(), w.target, archive.Query{}); !errors.As(err, new(*archive.GapError)) || !strings.Contains(err.Error(), full) {
			t.Errorf("without Initial: %v", err)
		}
		if rows := w.history("first", archive.Query{}); rows != "gap" {
			t.Errorf("history: %s", rows)
		}
		w.stop()
		w.start() // it notices the damage, and stores a full backup
		w.work(3)
		if err := c.read(t.Context(), w.target, archive.Query{Initial: true}); err != nil || !c.isCurrent() || c.resets != 2 {
			t.Errorf("with Initial: %v, %d resets", err, c.resets)
		}
	})
}

// A file with more than fits in memory is read twice.
func TestLargeFileOfChanges(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(1)
		damaged, vanished, interrupted := w.caughtUp(), w.caughtUp(), w.caughtUp()
		random, value := rand.NewChaCha8([32]byte{}), make([]byte, 50_000)
		for i := range 100 {
			random.Read(value)
			w.cluster.put(fmt.Sprint("large/", i), string(value), 0)
		}
		w.work(1)
		w.stop()
		large := w.target.last(".changes")
		secondRead := func(err error, d time.Duration) archive.Target {
			var gets int
			var since time.Time
			return hooked{memory: w.target, get: func(name string) error {
				if name == large {
					if gets++; gets == 2 {
						since = time.Now()
					}
					if time.Since(since) < d {
						return err
					}
				}
				return nil
			}}
		}

		broken := w.target.copy()
		broken.damage(large)
		if err := damaged.read(t.Context(), broken, archive.Query{}); err == nil || damaged.pending != nil {
			t.Errorf("a file that is damaged at its end: %v, after %d keys", err, len(damaged.pending))
		}
		err := vanished.read(t.Context(), secondRead(fs.ErrNotExist, time.Hour), archive.Query{})
		if !errors.Is(err, fs.ErrNotExist) || vanished.isCurrent() {
			t.Errorf("a file that is pruned between the reads: %v", err)
		}
		interrupted.follow(secondRead(syscall.ECONNREFUSED, 3*time.Minute), false)
		defer interrupted.stop()
		if interrupted.catchUp(); interrupted.resets != 1 {
			t.Errorf("an outage between the reads: %d resets", interrupted.resets)
		}
	})
}

// history returns the rows of a key as words. A question mark is MaybeOlder.
func (w *world) history(key string, q archive.Query) string {
	w.t.Helper()
	var rows []string
	q.Prefix = key
	err := archive.History(context.Background(), w.target, w.key, q, func(e *archive.Event) error {
		row := string(e.Kind)
		if e.Kind == archive.Put {
			row = string(e.Item.Value)
		}
		if e.MaybeOlder {
			row += "?"
		}
		rows = append(rows, row)
		return nil
	})
	if err != nil {
		w.t.Fatalf("history of %s: %v", key, err)
	}
	return strings.Join(rows, " ")
}

func TestHistoryRows(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		write := func(value string) {
			w.cluster.put("k", value, 0)
			w.cluster.put("k2", "longer", 0)
			w.work(1)
		}
		has := func(what string, q archive.Query, want string) {
			t.Helper()
			if got := w.history("k", q); got != want {
				t.Errorf("%s: %q, want %q", what, got, want)
			}
		}
		w.cluster.put("k", "a", 0)
		w.start()
		start := new(archive.Number(w.oldestRestorable()))
		has("no change", archive.Query{}, "")
		for range 2 { // whole partitions repeat the key
			w.cluster.trim(0, 1, 2, 3)
			w.cluster.change(func() { w.cluster.trimmed = [partitions]int{1 << 20, 1 << 20, 1 << 20, 1 << 20} })
			w.work(1)
		}
		w.cluster.put("k", "", 0)
		w.work(2)
		w.cluster.trim(0, 1, 2, 3)
		write("b")
		write("c")
		lost := w.target.last(".changes")
		write("d")
		write("")
		has("default", archive.Query{}, "a? delete b c d delete")
		has("initial", archive.Query{Initial: true}, "a delete b c d delete")
		has("one restore point", archive.Query{Since: start, Until: *start, Initial: true}, "a")
		if got := w.history("never", archive.Query{}); got != "" {
			t.Errorf("a key that never existed: %q", got)
		}

		w.pass(time.Hour)
		write("e")
		has("the last hour", archive.Query{}, "e?")
		has("an hour before Until", archive.Query{Until: archive.Number(numberOf(lost))}, "a? delete b c")
		w.target.hide(lost)
		has("a missing file", archive.Query{Since: start}, "a? delete b gap d? delete e")

		w.stop()
		w.cluster.put("k", "", 0)
		w.cluster.put("other", "key", 0)
		w.cluster.trim(0, 1, 2, 3)
		w.cluster.change(func() { w.cluster.tooOld = true })
		w.start()
		w.work(2)
		write("f")
		has("the last hour has gaps", archive.Query{}, "gap d? delete e gap f?")
		has("a full backup after a gap", archive.Query{Since: start, Initial: true}, "a delete b gap d? delete e gap delete? f")
	})
}
