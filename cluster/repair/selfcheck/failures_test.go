package selfcheck

import (
	"context"
	"log/slog"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/jobs"
	"github.com/ringkv/ringkv/storage/memdb"
)

type unreadable struct{ engine.View }

func (unreadable) Get([]byte) ([]byte, error) { return nil, syscall.EMFILE }

func TestFailuresLastUntilTheirOwnSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logger, e := slog.New(slog.DiscardHandler), memdb.New()
		c := &Checker{failed: failures{uncompared: make(map[ring.PartitionID]bool)}, cfg: Config{
			Jobs: jobs.NewBoard(logger), Logger: logger, Usage: func() worker.DiskUsage { return worker.Normal },
			Limit: func(_ context.Context, r engine.Reader) engine.Reader { return r },
		}}
		hash := func(v engine.View) { c.hashView(t.Context(), hashJob{1, &replicaHash{done: make(chan struct{})}, v}) }
		for _, step := range []struct {
			name string
			do   func()
			want jobs.Cause
		}{
			{"a hash fails", func() { hash(unreadable{e.View()}) }, ""},
			{"the other replicas are compared", func() { c.reportComparison(1, true) }, ""},
			{"a hash fails again", func() { hash(unreadable{e.View()}) }, jobs.OpenFiles},
			{"a hash succeeds", func() { hash(e.View()) }, ""},
			{"a comparison fails", func() { c.reportComparison(1, false) }, ""},
			{"another one succeeds", func() { c.reportComparison(2, true) }, ""},
			{"the first one fails again", func() { c.reportComparison(1, false) }, jobs.Peers},
			{"the node still leads", func() { c.forgetFailures([]ring.PartitionID{1, 2}) }, jobs.Peers},
			{"another node leads", func() { c.forgetFailures([]ring.PartitionID{2}) }, ""},
		} {
			time.Sleep(time.Minute)
			step.do()
			var got jobs.Cause
			for _, f := range c.cfg.Jobs.Failing() {
				got = f.Cause
			}
			if got != step.want {
				t.Errorf("%s: the cause is %q, want %q", step.name, got, step.want)
			}
		}
	})
}
