package archive_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/test/seed"
)

// TestMomentsAgainstModel runs archivers through random writes and faults. Each moment must be exactly the state of its cut. Each report
// must be of a moment that can be restored. After the faults the archive must catch up. A consumer of Changes must have
// the state of each cut too, while it follows the archivers and when it reads their files later.
func TestMomentsAgainstModel(t *testing.T) {
	if checks := flag.Lookup("rapid.checks"); checks.Value.String() == checks.DefValue {
		checks.Value.Set("15")
	}
	seed.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			w := newWorld(t)
			defer w.stop()
			if jumps := w.playRandomly(t); !jumps {
				w.checkTimes()
			}
			w.checkNumbers()
			w.checkChanges(w.target.copy())
			w.checkChangesAfterDamage(t)
		})
	})
}

// playRandomly runs the archivers and a follower until both have caught up after the faults. It reports whether the clock has jumped.
func (w *world) playRandomly(t *rapid.T) (jumps bool) {
	w.FullEvery = rapid.SampledFrom([]time.Duration{20 * time.Second, time.Hour}).Draw(t, "full every")
	w.Keep = rapid.SampledFrom([]time.Duration{15 * time.Second, time.Hour}).Draw(t, "keep")
	w.cluster.fullTime = rapid.SampledFrom([]time.Duration{0, 5 * time.Second}).Draw(t, "time of a full backup")
	if jumps = rapid.IntRange(0, 2).Draw(t, "clock") == 2; !jumps {
		w.cluster.onReport = w.checkReport
	}
	w.start()
	follower := w.newConsumer(rapid.SampledFrom([]string{"", "k", "k1"}).Draw(t, "prefix"))
	defer follower.stop()
	for step := range 40 {
		w.randomWrites(t, step)
		w.randomFault(t)
		if jumps && rapid.IntRange(0, 4).Draw(t, "jump") == 0 {
			w.skew.Store(int64(rapid.SampledFrom([]time.Duration{0, -time.Minute, -48 * time.Hour, 48 * time.Hour}).Draw(t, "skew")))
		}
		follower.restartOrPause(rapid.IntRange(0, 9).Draw(t, "follower"))
		w.pass(time.Duration(rapid.IntRange(1, 4000).Draw(t, "pause")) * time.Millisecond)
	}
	if jumps {
		w.skew.Store(int64(96 * time.Hour)) // among files with one number, the latest is that with the latest time
	}
	w.cluster.change(func() { w.cluster.refusal, w.cluster.breaks = nil, map[bool]int{} })
	w.target.change(func() { w.target.full, w.target.unreachable = nil, nil })
	w.pass(time.Minute)
	for _, p := range w.running {
		if err := p.exit(); err != nil {
			t.Fatalf("an archiver has ended: %v", err)
		}
	}
	w.isCurrent()
	follower.catchUp()
	return jumps
}

func (w *world) randomWrites(t *rapid.T, step int) {
	for i := range rapid.IntRange(0, 4).Draw(t, "writes") {
		key := fmt.Sprint("k", rapid.IntRange(0, 9).Draw(t, "key"))
		ttl := rapid.SampledFrom([]time.Duration{0, 0, 5 * time.Second, time.Hour}).Draw(t, "ttl")
		switch rapid.IntRange(0, 5).Draw(t, "kind") {
		case 0, 1:
			w.cluster.delete(key)
		case 2:
			w.cluster.respond(10*step+i, 10*time.Second+ttl)
		default:
			w.cluster.put(key, fmt.Sprintf("%02d.%d", step, i), ttl) // of one length, so that the counts hide a wrong value
		}
	}
}

func (w *world) randomFault(t *rapid.T) {
	c := w.cluster
	switch rapid.SampledFrom([]string{"none", "mend", "trim", "mend", "gap", "token", "restart", "second", "break", "refuse", "full", "unreachable"}).Draw(t, "fault") {
	case "mend":
		c.change(func() { c.refusal, c.tooOld = nil, false })
		w.target.change(func() { w.target.full, w.target.unreachable = nil, nil })
	case "trim":
		c.trim(rapid.SliceOfN(rapid.IntRange(0, partitions-1), 1, 4).Draw(t, "partitions")...)
	case "gap":
		c.change(func() { c.tooOld = true })
		c.trim(0, 1, 2, 3)
	case "token":
		c.change(func() { c.tokens = []string{fmt.Sprint("token", len(c.cuts))} })
	case "restart":
		w.stop()
		w.start()
	case "second":
		if len(w.running) == 1 {
			w.start()
		}
	case "break":
		full, n := rapid.Bool().Draw(t, "of full backups"), rapid.IntRange(1, 4).Draw(t, "streams")
		c.change(func() { c.breaks[full] = n })
	case "refuse":
		c.change(func() { c.refusal = api.ErrUnavailable })
	case "full":
		w.target.change(func() { w.target.full = syscall.ENOSPC })
	case "unreachable":
		w.target.change(func() { w.target.unreachable = syscall.EHOSTUNREACH })
	}
}

// checkReport requires that a report which gives no warning is of a moment that can be restored.
func (w *world) checkReport(r report) {
	if r.lag > w.MaxLag {
		return
	}
	c, err := archive.List(context.Background(), w.target.copy())
	if err != nil || !slices.ContainsFunc(c.Spans(), func(s archive.Span) bool { return !s.To.Before(r.at.Add(-r.lag)) }) {
		w.t.Errorf("the archiver reports a moment that cannot be restored: %v, %v", r.at.Add(-r.lag), err)
	}
}

// checkTimes restores the ends and the middle of each span.
func (w *world) checkTimes() {
	for _, s := range w.open().Spans() {
		for _, at := range []time.Time{s.From, s.From.Add(s.To.Sub(s.From) / 2), s.To} {
			if cut := w.restore(archive.At(at)); cut.at.After(at) {
				w.t.Fatalf("the moment for %v is later: %v", at, cut.at)
			}
		}
	}
}

// checkNumbers restores some files by their numbers.
func (w *world) checkNumbers() {
	a, names := w.open(), w.target.names(".changes")
	for i := 0; i < len(names); i += 3 {
		when := archive.Number(numberOf(names[i]))
		if _, err := a.Moment(when); !errors.Is(err, archive.ErrNoMoment) {
			w.restore(when)
		}
	}
}
