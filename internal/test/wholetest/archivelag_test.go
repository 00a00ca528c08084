//go:build unix

package wholetest

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/archive/target"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// Overloaded nodes answer each other as late as distant ones. A cut then takes over a second, and 50 times that exceeds --max-lag.
// Nothing fails meanwhile, so the nodes' pacing is the cause.
func TestArchiverNamesThePacingOfSlowCuts(t *testing.T) {
	tier.Long(t)
	playScript(t, distantShape(3, 4, 150*time.Microsecond), func(w *world) {
		dir, err := target.Parse(filepath.Join(w.scratch, "archive"), nil)
		w.must(err)
		c := w.newClient(w.desk, client.Config{Nodes: []string{w.nodes[0].http()}})
		var warnings strings.Builder
		log := slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
		cfg := archive.Config{Settings: archive.DefaultSettings(), Cluster: c, Target: dir, Logger: log, Now: time.Now}
		stop := routine.Start(w.t.Context(), func(ctx context.Context) { w.must(archive.Run(ctx, cfg)) })
		defer w.transferInPairs("acct/", 1, 1, new(atomic.Int64))()
		w.pass(3 * time.Second)
		w.enlarge(distances{equal, 450 * time.Millisecond})
		var longest time.Duration
		for range 30 {
			w.pass(5 * time.Second)
			files, err := archive.List(w.within(time.Minute), dir)
			w.must(err)
			if spans := files.Spans(); len(spans) > 0 {
				longest = max(longest, time.Since(spans[len(spans)-1].To))
			}
		}
		stop()
		t.Logf("the longest lag is %v", longest)
		lines := strings.Count(warnings.String(), "\n")
		if longest <= cfg.MaxLag || lines == 0 || strings.Count(warnings.String(), "they pause after a slow snapshot") != lines {
			w.fail("the archive was %v behind, with a --max-lag of %v. The archiver has logged:\n%s", longest, cfg.MaxLag, &warnings)
		}
	})
}
