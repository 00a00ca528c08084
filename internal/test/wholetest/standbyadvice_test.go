//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
)

func (w *world) healthAt(n *node) api.Health {
	h, err := n.admin.Health(w.within(patience))
	w.must(err)
	return h
}

// stepsOf returns the texts of all steps that health gives.
func stepsOf(h *api.Health) string {
	var texts []string
	for _, p := range h.Problems {
		for _, s := range p.Steps {
			texts = append(texts, s.Text)
		}
	}
	return strings.Join(texts, " ")
}

// docs/production.md starts an archiver, and docs/standby.md starts one for another target. Neither gives --name.
func TestArchiverDoesNotHideTheEndOfAnother(t *testing.T) {
	playSource(t, 1, 2, false, func(w *world) {
		offSite, forStandby := w.newArchive(), w.newArchive()
		stop := offSite.start()
		defer forStandby.start()()
		stop()
		_, err := w.nodes[0].admin.Put(w.within(patience), "payment", []byte("1"))
		w.must(err)
		w.pass(10 * time.Minute)
		m, err := offSite.latest()
		w.must(err)
		if h := w.healthAt(w.nodes[0]); h.State == api.HealthOK {
			w.fail("an archive with a --max-lag of %v is %v behind, and health says: %s", offSite.MaxLag, time.Since(m.Time).Round(time.Second), h.Summary)
		}
	})
}

// The archiver is restarted with another target. The warning about the old one names it, and its last step ends the warning.
func TestWarningOfAReplacedTargetNamesTheWayOut(t *testing.T) {
	playSource(t, 1, 2, false, func(w *world) {
		old, n := w.newArchive(), w.nodes[0]
		stop := old.start()
		w.pass(time.Second)
		stop()
		defer w.newArchive().start()()
		w.pass(2 * time.Minute)
		w.wantHealth(n, "The archive default in "+old.dir+" is 2 minutes behind.", "archive_behind")
		steps := w.healthAt(n).Problems[0].Steps
		w.must(n.admin.ForgetArchive(w.within(patience), strings.TrimPrefix(steps[len(steps)-1].Action, "archive forget ")))
		w.wantHealth(n, "default is")
	})
}

var errBucketGone = errors.New("connection refused")

// failingBucket becomes unreachable when gone is set, or in the middle of the second read of a large file if cutsFile is.
type failingBucket struct {
	archive.Target
	gone, cutsFile atomic.Bool
	read           sync.Map
}

func (b *failingBucket) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if b.gone.Load() {
		return nil, errBucketGone
	}
	r, err := b.Target.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	file, err := io.ReadAll(r)
	if _, again := b.read.LoadOrStore(name, true); again && b.cutsFile.Load() && len(file) > 4<<20 {
		b.gone.Store(true)
		return io.NopCloser(io.MultiReader(bytes.NewReader(file[:len(file)/2]), iotest.ErrReader(errBucketGone))), err
	}
	return io.NopCloser(bytes.NewReader(file)), err
}

func (b *failingBucket) GetFrom(ctx context.Context, name string, offset int64) (io.ReadCloser, error) {
	if b.gone.Load() {
		return nil, errBucketGone
	}
	return b.Target.GetFrom(ctx, name, offset)
}

func (b *failingBucket) List(ctx context.Context, folder string, found func(string, int64)) error {
	if b.gone.Load() {
		return errBucketGone
	}
	return b.Target.List(ctx, folder, found)
}

func (b *failingBucket) ListAfter(ctx context.Context, name string, found func(string, int64)) error {
	if b.gone.Load() {
		return errBucketGone
	}
	return b.Target.ListAfter(ctx, name, found)
}

// withFollowedArchive plays with a source, its archiver, and a standby that reads the archive through a bucket that can fail.
func withFollowedArchive(t *testing.T, play func(source, standby *world, a *siteArchive, bucket *failingBucket, stopArchiver func())) {
	playSource(t, 1, 2, false, func(w *world) {
		a := w.newArchive()
		stopArchiver := a.start()
		defer stopArchiver()
		standby := w.newSite(1, 1, 2)
		defer standby.end()
		bucket := &failingBucket{Target: a.target}
		remote := *a
		remote.target = bucket
		defer standby.follow(&remote, standby.operator())()
		standby.awaitStandby()
		play(w, standby, &remote, bucket, stopArchiver)
	})
}

// The source and its bucket are lost. The standby has the only copy, and "restore --undo" deletes it.
func TestStandbyWithTheOnlyCopyIsNotAdvisedToDeleteIt(t *testing.T) {
	withFollowedArchive(t, func(w, standby *world, _ *siteArchive, bucket *failingBucket, stopArchiver func()) {
		stopArchiver()
		w.loseSite()
		bucket.gone.Store(true)
		w.pass(3 * time.Minute)
		h := standby.healthAt(standby.nodes[0])
		if steps := stepsOf(&h); strings.Contains(steps, "restore --undo") || !strings.Contains(steps, "promote") {
			w.fail("health must name the promotion, and no undo. Its steps: %s", steps)
		}
	})
}

// A switchover was killed after its first step. No site serves clients, and the standby is complete.
func TestStandbyInASlowSwitchoverIsAdvisedToFinishIt(t *testing.T) {
	withFollowedArchive(t, func(w, standby *world, _ *siteArchive, _ *failingBucket, _ func()) {
		_, err := w.operator().BeginSwitchover(w.within(patience))
		w.must(err)
		w.pass(2 * time.Minute)
		h := standby.healthAt(standby.nodes[0])
		if steps := stepsOf(&h); !strings.Contains(steps, "ringkv switchover") {
			w.fail("no step finishes the switchover: %s", steps)
		}
	})
}

// The bucket fails with the source, while the follower loads a file of more than 4 MiB. Only "ringkv salvage" saves the keys.
func TestHalfLoadedStandbyHasAWayOut(t *testing.T) {
	withFollowedArchive(t, func(w, standby *world, a *siteArchive, bucket *failingBucket, stopArchiver func()) {
		bucket.cutsFile.Store(true)
		for i := 0; !bucket.gone.Load() && i < 40; i++ {
			value := make([]byte, 1<<20)
			_, _ = rand.Read(value)
			_, err := w.nodes[0].admin.Put(w.within(patience), fmt.Sprint("large/", i), value)
			w.must(err)
			w.pass(250 * time.Millisecond)
		}
		stopArchiver()
		w.loseSite()
		w.pass(2 * time.Minute)
		cfg := a.config(standby, standby.operator())
		cfg.Target = nil
		_, err := archive.Promote(w.within(time.Minute), cfg, archive.PromoteOptions{WithoutArchive: true, Force: true})
		_, forced := archive.Promote(w.within(5*time.Minute), a.config(standby, standby.operator()), archive.PromoteOptions{Force: true})
		h := standby.healthAt(standby.nodes[0])
		for _, advice := range []string{fmt.Sprint(err), fmt.Sprint(forced), stepsOf(&h)} {
			if !strings.Contains(advice, "ringkv salvage") || !strings.Contains(advice, "torn") || strings.Contains(advice, "--undo") {
				w.fail("the only copy is half loaded, so the advice must name a salvage and torn transactions, and no undo: %s", advice)
			}
		}
	})
}
