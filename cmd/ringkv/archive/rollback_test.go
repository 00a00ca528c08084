package archive_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/test/rot"
)

// The archiver has seen that the cluster was put back, and has ended. systemd, Compose and Kubernetes start it again.
func TestPutBackIsNotForgottenAtARestart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.cluster
		for _, account := range []string{"a", "b", "c"} {
			c.put(account, "500", 0)
		}
		keys, logs := maps.Clone(c.keys), c.logs
		first := w.start()
		c.put("a", "400", 0)
		c.put("b", "600", 0)
		w.pass(w.Interval)
		c.change(func() { c.keys, c.logs = keys, logs })
		if w.pass(w.Interval); !errors.Is(first.exit(), archive.ErrOtherCluster) {
			t.Fatalf("the archiver has not noticed: %v", first.exit())
		}
		for range 3 { // until every partition has overtaken the archive
			for key := 'd'; key <= 'z'; key++ {
				c.put(string(key), "x", 0)
			}
		}
		c.put("b", "300", 0)
		c.put("c", "700", 0)
		second := w.start()
		w.pass(w.Interval)
		wantError(t, second.exit(), archive.ErrOtherCluster, "ended.json", "name a new target")
		got := w.restore(archive.When{}).keys
		if got["a"].value != "400" || got["b"].value != "600" || got["c"].value != "500" {
			t.Errorf("latest has %v, want 400, 600, 500", got)
		}
		if problems, err := w.open().Verify(t.Context(), nil); len(problems) > 0 || err != nil {
			t.Errorf("verify: %v, %v", problems, err)
		}
	})
}

// copyDirectories returns a function that puts the cluster back to its present state.
func (c *cluster) copyDirectories() (putBack func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	keys, logs, terms := maps.Clone(c.keys), c.logs, c.terms
	return func() { c.change(func() { c.keys, c.logs, c.terms = keys, logs, terms }) }
}

// overtake raises the indexes of all partitions.
func (c *cluster) overtake() {
	for i := range 400 {
		c.delete(fmt.Sprint("absent/", i))
	}
}

func TestArchiverStaysUntilTheEndIsRecorded(t *testing.T) {
	for name, fault := range map[string]func(*memory){
		"full":        func(m *memory) { m.full = syscall.ENOSPC },
		"read-only":   func(m *memory) { m.full = fs.ErrPermission },
		"unreachable": func(m *memory) { m.unreachable = syscall.EHOSTUNREACH },
	} {
		for _, stopped := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", SIGTERM ", stopped), func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					putBack := w.cluster.copyDirectories()
					p := w.start()
					w.work(3)
					moments := w.target.names(".changes")
					w.target.change(func() { fault(w.target) })
					w.pass(time.Minute)
					putBack()
					w.pass(time.Minute)
					w.cluster.overtake()
					w.pass(time.Minute)
					if p.exit() != nil || w.cluster.lag() <= w.MaxLag || !strings.Contains(w.log.String(), "not recorded yet") {
						t.Fatalf("exit %v, lag %v\n%s", p.exit(), w.cluster.lag(), &w.log)
					}
					w.target.change(func() { w.target.full, w.target.unreachable = nil, nil })
					if stopped {
						w.stop()
					}
					w.pass(time.Minute)
					if (p.exit() == nil) != stopped || !slices.Equal(w.target.names(".changes"), moments) {
						t.Errorf("exit %v, files %v", p.exit(), w.target.names(""))
					}
					wantError(t, w.start().exit(), archive.ErrOtherCluster, "ended.json")
				})
			})
		}
	}
}

func TestEndStopsAnArchiverThatMissedTheRollback(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.key = newKey(t)
		putBack := w.cluster.copyDirectories()
		w.start()
		w.work(3)
		w.cluster.put("only", "the second archiver has it", 0)
		w.Interval = time.Minute
		slow := w.start()
		putBack()
		w.pass(5 * time.Second)
		w.cluster.overtake()
		w.pass(time.Minute)
		wantError(t, slow.exit(), archive.ErrOtherCluster, "ended.json")
		if got := w.restore(archive.When{}); got.keys["only"].value == "" {
			t.Errorf("latest has %v", got.keys)
		}
	})
}

// The target works again, and an archiver that has missed the rollback stores a file before the other one stores the end.
func TestEndThatIsStoredLateExcludesNewerFiles(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.cluster.put("a", "500", 0)
		putBack := w.cluster.copyDirectories()
		first := w.start()
		w.cluster.put("a", "400", 0)
		w.pass(w.Interval)
		last := w.hasSpans(1)[0].To
		w.target.change(func() { w.target.unreachable = syscall.EHOSTUNREACH })
		putBack()
		w.pass(time.Minute)
		w.cluster.overtake()
		w.target.change(func() { w.target.unreachable = nil })
		w.start()
		w.pass(time.Minute)
		wantError(t, first.exit(), archive.ErrOtherCluster)
		w.restore(archive.At(w.hasSpans(1)[0].To))
		_, _, err := w.extract(archive.When{})
		wantError(t, err, archive.ErrNoMoment, "history had gone back", "to "+archive.FormatTime(last))
	})
}

// Snapshots of machines put their clocks back too.
func TestEndKeepsAllMomentsIfTheClockWentBack(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		putBack := w.cluster.copyDirectories()
		p := w.start()
		w.work(10)
		putBack()
		w.skew.Store(int64(-10 * time.Second))
		w.pass(w.Interval)
		wantError(t, p.exit(), archive.ErrOtherCluster)
		w.restore(archive.When{})
	})
}

func TestDamagedEndRefusesNoMoment(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		putBack := w.cluster.copyDirectories()
		w.start()
		w.work(10)
		putBack()
		w.pass(w.Interval)
		good := w.target.files["ended.json"]
		for _, kind := range rot.Kinds() {
			for at := range good {
				damaged := slices.Clone(good)
				kind.Apply(damaged, at)
				w.target.files["ended.json"] = damaged
				if _, err := w.open().Moment(archive.When{}); err != nil {
					t.Errorf("%q: %v", damaged, err)
				}
			}
		}
		w.target.files["ended.json"] = []byte(`{"last_number":31}`) // as the manual says
		if err := w.open().CheckEndRecord(); err != nil {
			t.Error(err)
		}
	})
}

// An archiver of release 0.4.0 ignores ended.json.
func TestChangesAfterTheEndAreNoMoments(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		putBack := w.cluster.copyDirectories()
		w.start()
		w.work(3)
		putBack()
		w.pass(w.Interval)
		end, last := w.target.files["ended.json"], w.hasSpans(1)[0].To
		delete(w.target.files, "ended.json")
		w.cluster.overtake()
		w.start()
		w.work(2)
		w.stop()
		w.target.files["ended.json"] = end
		_, _, err := w.extract(archive.When{})
		wantError(t, err, archive.ErrNoMoment, "history had gone back", "to "+archive.FormatTime(last))

		w.target.files["ended.json"] = make([]byte, len(end))
		w.restore(archive.At(last))
		wantError(t, w.start().exit(), archive.ErrOtherCluster, "ended.json")
		if problems, _ := w.open().Verify(t.Context(), nil); !strings.Contains(fmt.Sprint(problems), "file ended.json") {
			t.Errorf("verify: %v", problems)
		}
	})
}

func TestRollbackBehindAMissingFileIsNoticed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(2)
		putBack := w.cluster.copyDirectories()
		w.work(3)
		w.stop()
		delete(w.target.files, w.target.names(".changes")[2])
		putBack()
		wantError(t, w.start().exit(), archive.ErrOtherCluster)
	})
}

// The cluster answers no request for a backup, so only its refusal says which one it is.
func TestRefusalOfAnotherClusterEndsNoArchive(t *testing.T) {
	for detail, ends := range map[string]bool{`it is of cluster "shop", and this is "other"`: false, "partition 1 was at entry 7": true} {
		inWorld(t, func(t *testing.T, w *world) {
			p := w.start()
			w.cluster.change(func() { w.cluster.refusal = fmt.Errorf("%w: %s", api.ErrOtherHistory, detail) })
			w.work(1)
			wantError(t, p.exit(), archive.ErrOtherCluster)
			w.cluster.change(func() { w.cluster.refusal = nil })
			if err := w.start().exit(); (err != nil) != ends {
				t.Errorf("after %q, the next start: %v", detail, err)
			}
		})
	}
}
