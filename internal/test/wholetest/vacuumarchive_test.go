//go:build unix

package wholetest

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/archive/target"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// A real archiver passes the cut beside transactions, and also when the cluster has become idle. Then no later command tells the
// partitions that the last transactions are finished.
func TestVacuumBesideAnArchiver(t *testing.T) {
	tier.Long(t)
	playScript(t, distantShape(3, 4, 150*time.Microsecond), func(w *world) {
		dir, err := target.Parse(filepath.Join(w.scratch, "archive"), nil)
		w.must(err)
		c := w.newClient(w.desk, client.Config{Nodes: []string{w.nodes[0].http()}})
		var warnings strings.Builder
		log := slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
		cfg := archive.Config{Settings: archive.DefaultSettings(), Cluster: c, Target: dir, Logger: log, Now: time.Now}
		stopArchiver := routine.Start(w.t.Context(), func(ctx context.Context) { w.must(archive.Run(ctx, cfg)) })
		defer stopArchiver()
		vacuum := func(now bool) {
			started, err := c.StartVacuum(w.within(time.Minute), api.VacuumRequest{Now: now})
			w.must(err)
			var all []api.Vacuum
			waited := false
			for range 240 {
				w.pass(500 * time.Millisecond)
				all, err = c.Vacuums(w.within(time.Minute))
				w.must(err)
				waited = waited || slices.ContainsFunc(all, func(v api.Vacuum) bool { return strings.Contains(v.Progress, "the archive") })
				if waited && slices.ContainsFunc(all, func(v api.Vacuum) bool { return v.Covers(&started) }) {
					return
				}
			}
			w.fail("it has waited for the archive: %t; the vacuums are %+v", waited, all)
		}
		stopTransfers := w.transferInPairs("acct/", 1, 1, new(atomic.Int64))
		w.pass(3 * time.Second)
		vacuum(true)
		stopTransfers()
		vacuum(false)
		w.pass(2 * cfg.Interval)
		stopArchiver()
		files, err := archive.List(w.within(time.Minute), dir)
		w.must(err)
		if spans := files.Spans(); len(spans) != 1 || warnings.Len() > 0 {
			w.fail("the archive has the spans %v. The archiver has logged:\n%s", spans, &warnings)
		}
	})
}
