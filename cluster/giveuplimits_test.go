package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// logTrap runs a function once, in the goroutine that logs a text. So a test can act between two steps of a node.
type logTrap struct {
	text string
	do   atomic.Pointer[func()]
}

func (l *logTrap) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(l.text)) {
		if do := l.do.Swap(nil); do != nil {
			(*do)()
		}
	}
	return len(line), nil
}

func (l *logTrap) set(do func())     { l.do.Store(&do) }
func (l *logTrap) watch(cfg *Config) { cfg.Logger = slog.New(slog.NewTextHandler(l, nil)) }

// The operator repeats the command while the first one still installs its result. Only that replica has one of the keys.
func TestGiveUpWaitsForAReplicaThatInstallsACopy(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		traps := map[string]*logTrap{"n1": {text: "restoring replica"}, "n2": {text: "restoring replica"}}
		c := newTestCluster(t, 2, func(cfg *Config) { cfg.Replicas = 2; traps[cfg.Name].watch(cfg) })
		p := c.writeLedger()
		c.loseRanges(ledgerItems(p, 1, 5), ledgerItems(p, 2, 5))
		paused, done := make(chan int, 2), make(chan error, 1)
		for i, n := range c.nodes {
			c.must("trap", n.executor.Wait(t.Context(), func(w *worker.Worker) {
				traps[n.cfg.Name].set(func() { w.SetDiskUsage(worker.Full, nil); paused <- i })
			}))
		}
		shown := c.loss(0, p, "")
		go func() { _, err := c.nodes[0].lost.GiveUp(t.Context(), shown.ID); done <- err }()
		base := <-paused
		traps[c.nodes[1-base].cfg.Name].do.Store(nil)
		c.loss(1-base, p, "installs a raft snapshot")
		c.must("free space", c.nodes[base].executor.Wait(t.Context(), func(w *worker.Worker) { w.SetDiskUsage(worker.Normal, nil) }))
		c.must("give up", <-done)
		c.wantEqual(p)
		c.wantLedgerWithout(5)
		if kept, _ := os.ReadDir(datadir.Replaced(c.nodes[base].cfg.DataDir)); len(kept) > 0 {
			t.Errorf("files are left: %v", kept)
		}
	})
}

// Key 6 is lost after the last preview, at the moment at which the partition stops.
func TestGiveUpGivesUpNoMoreThanWasShown(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		trap := &logTrap{text: "an operator accepts the loss of keys"}
		c := newTestCluster(t, 1, trap.watch)
		n, p := c.nodes[0], c.writeLedger()
		lose := func(key int) { _ = n.tables.RecordLost(ledgerItems(p, key)[0]); n.engine.ResetCache() }
		c.must("lose a key", n.executor.Wait(t.Context(), func(w *worker.Worker) { lose(5); w.Distrust(p) }))
		trap.set(func() { lose(6) })
		if loss, err := n.lost.GiveUp(t.Context(), c.loss(0, p, "").ID); !errors.Is(err, router.ErrUnknownOutcome) {
			t.Fatalf("given up: %+v, %v", loss, err)
		}
		c.wait("an outage that names the command", func() bool {
			report, err := n.Health(t.Context())
			return err == nil && report.State == health.Outage && strings.Contains(fmt.Sprint(report.Problems), "ringkv lost --yes")
		})
		c.restartAfter(0, func() {
			if saved, report := c.salvageOf(n.cfg.DataDir); saved[string(ledgerKey(0))] != string(ledgerValue(0, "new")) {
				t.Errorf("salvage of the stopped partition: %s", report)
			}
		})
		c.giveUp(0, p)
		c.wantLedgerWithout(5, 6)
	})
}

// The installation has deleted the old state when it finds the file damaged. The rest of that file is all that is left of the partition.
func TestRebuiltStateIsKeptIfItsInstallationFails(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		trap := &logTrap{text: "restoring replica"}
		c := newTestCluster(t, 1, trap.watch)
		n, p := c.nodes[0], c.writeLedger()
		c.loseRanges(ledgerItems(p, 5))
		trap.set(func() {
			files, _ := filepath.Glob(filepath.Join(datadir.Snapshots(n.cfg.DataDir), "*"))
			info, _ := os.Stat(files[0])
			_ = os.Truncate(files[0], info.Size()-1)
		})
		if _, err := n.lost.GiveUp(t.Context(), c.loss(0, p, "").ID); !errors.Is(err, router.ErrUnknownOutcome) {
			t.Fatalf("give up: %v", err)
		}
		files, _ := filepath.Glob(filepath.Join(datadir.Replaced(n.cfg.DataDir), "*"))
		if !slices.ContainsFunc(files, func(path string) bool {
			b, _ := os.ReadFile(path)
			return bytes.Contains(b, ledgerValue(4, "new"))
		}) {
			t.Errorf("none of %q has the keys", files)
		}
	})
}

// Both followers halt. The leader acknowledges two writes of an intact key, the second on the version of the first, and is then lost.
// Applied to a rebuilt state, the first gets another version, so the second would fail.
func TestGiveUpUndoesNoAcknowledgedWrite(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		p := c.writeLedger()
		c.loseRanges(ledgerItems(p, 9), ledgerItems(p, 9), ledgerItems(p, 9))
		c.wait("a write", func() bool { return c.put(0, "{ledger}/other") == nil })
		leader := c.leaderIndex(p)
		down, key := c.nodes[leader], ledgerKey(0)
		ranges := [][]engine.KeyRange{ledgerItems(p, 5), ledgerItems(p, 5), ledgerItems(p, 5)}
		ranges[leader] = nil
		c.loseRanges(ranges...)
		c.must("put of the key that the followers have lost", c.put(leader, string(ledgerKey(5))))
		first, _, err := down.Write(t.Context(), keys.Write{Key: key, Value: []byte("first")})
		c.must("put", err)
		_, _, err = down.Write(t.Context(), keys.Write{Key: key, Value: []byte("second"), Cond: command.Condition{IfMatch: []command.Version{first.Version}}})
		c.must("put on the version", err)
		c.close(leader, down)
		c.nodes = slices.Delete(c.nodes, leader, leader+1)
		c.wait("the removal", func() bool { _, err := c.nodes[0].members.Remove(t.Context(), down.ID()); return err == nil })
		c.loss(0, p, "an older value could return")
		if err := c.get(0, string(key), false); !errors.Is(err, engine.ErrCorrupt) {
			t.Errorf("get: %v", err)
		}
	})
}
