package archive_test

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/routine"
)

// delays make the steps of an archiver slow, without an error. Each field is a time.Duration.
type delays struct{ cut, body, put atomic.Int64 }

type delayedCluster struct {
	*cluster
	*delays
}

func (c delayedCluster) Changes(ctx context.Context, since []byte) (io.ReadCloser, error) {
	routine.Sleep(ctx, time.Duration(c.cut.Load()))
	body, err := c.cluster.Changes(ctx, since)
	if err == nil {
		body.(*slowBody).pause = time.Duration(c.body.Load())
	}
	return body, err
}

type delayedTarget struct {
	*memory
	*delays
}

func (t delayedTarget) Put(ctx context.Context, name string, r io.Reader, estimate int64) error {
	routine.Sleep(ctx, time.Duration(t.put.Load()))
	return t.memory.Put(ctx, name, r, estimate)
}

func TestArchiverLogsWhyItIsBehind(t *testing.T) {
	for reason, fault := range map[string]func(w *world, d *delays, length time.Duration){
		"slow to take a snapshot":  func(_ *world, d *delays, length time.Duration) { d.cut.Store(int64(length)) },
		"sends the changes slowly": func(_ *world, d *delays, length time.Duration) { d.body.Store(int64(length)) },
		"the target is slow":       func(_ *world, d *delays, length time.Duration) { d.put.Store(int64(length)) },
		"needs a full backup": func(w *world, _ *delays, length time.Duration) {
			w.cluster.change(func() { w.cluster.fullTime, w.cluster.tooOld = length, true })
			if length > 0 {
				w.cluster.put("lost", "change", 0)
				w.cluster.trim(0, 1, 2, 3)
			}
		},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			d := new(delays)
			cfg := archive.Config{
				Settings: w.Settings, Cluster: delayedCluster{w.cluster, d}, Target: delayedTarget{w.target, d}, Now: time.Now,
				Logger: slog.New(slog.NewTextHandler(&w.log, nil)),
			}
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			running.Go(func() { archive.Run(ctx, cfg) })
			defer running.Wait()
			defer cancel()
			logged := func(text string) int { return strings.Count(w.log.String(), text) }

			w.pass(5*w.MaxLag + time.Second) // an idle cluster is no lag
			w.work(2)
			fault(w, d, 80*time.Second)
			w.work(25)
			if logged("archive is behind") > 0 {
				t.Errorf("%s: a warning within --max-lag\n%s", reason, &w.log)
			}
			w.work(10)
			fault(w, d, 0)
			w.work(60)
			if logged("archive is behind") != 1 || logged(reason) != 1 || logged("archive has caught up") != 1 {
				t.Errorf("want one warning with %q, and its end\n%s", reason, &w.log)
			}
		})
	}
}
