package archive_test

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
)

// The remaining steps take a minute. Meanwhile the source is resumed, and the archive shows that for 45 s before the seal.
func TestPlannedPromotionNoticesAResumeDuringItsSteps(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		w.work(5)
		w.cluster.suspend("planned")
		w.pass(w.Interval)
		s.stepTime = 10 * time.Second
		time.AfterFunc(10*time.Second, func() {
			w.cluster.suspend("")
			w.cluster.put("payment", "acknowledged", 0)
		})
		_, err := s.promote(archive.PromoteOptions{Suspension: "planned"})
		_, archived := w.restore(archive.When{}).keys["payment"]
		_, promoted := s.keys["payment"]
		if !errors.Is(err, archive.ErrResumed) {
			t.Errorf("got %v, want ErrResumed; the standby is %s; the payment is in the archive: %t, in the standby: %t", err, s.status.State, archived, promoted)
		}
	})
}

// After a switchover the old source stays suspended, and its archiver goes on. All new writes are at the promoted cluster.
func TestSecondStandbyWarnsAfterASwitchover(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, first *standby) {
		second := w.newStandby()
		p := second.follow()
		defer p.kill()
		w.cluster.suspend("planned")
		first.promotesToLatest(archive.PromoteOptions{Suspension: "planned"})
		w.pass(time.Hour)
		second.change(func() {
			if age := time.Since(second.status.Applied.Time); age <= second.maxLag && second.problem == "" {
				t.Errorf("an hour after the switchover, the second standby is %v old and has no problem", age.Round(time.Second))
			}
		})
		result, err := second.promote(archive.PromoteOptions{})
		if age := time.Since(result.At.Time); err == nil && age < time.Minute && !strings.Contains(second.log.String(), "suspen") {
			t.Errorf("a failover promotes it as %v old, and does not name the suspension", age.Round(time.Second))
		}
	})
}

// The bucket is lost with the source. The help says: "If the archive is damaged or lost, --force promotes the standby as it is".
func TestForcedPromotionWithAnUnreachableArchive(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		w.stop()
		w.target.change(func() { w.target.unreachable = errors.New("connection refused") })
		_, err := s.promote(archive.PromoteOptions{Force: true})
		if s.status.State != api.StandbyPromoted && !strings.Contains(err.Error(), "as it is") {
			t.Errorf("a complete standby is not promoted, and the error names no way out: %v", err)
		}
	})
}

// A node takes two steps at a time for each 512 MiB. It refuses a further one as retryable.
func TestPromotionOutlastsARetryableRefusal(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		w.work(1)
		s.refusal = api.ErrOverloaded
		time.AfterFunc(time.Second, func() { s.change(func() { s.refusal = nil }) })
		if _, err := s.promote(archive.PromoteOptions{}); err != nil {
			t.Errorf("a refusal of one second has ended the promotion: %v", err)
		}
	})
}

func TestPromotionWithoutArchive(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		at := s.status.Applied.Time
		w.work(2)
		w.stop()
		w.target.change(func() { w.target.unreachable = errors.New("connection refused") })
		s.promotionFails(archive.PromoteOptions{Force: true}, nil, "--without-archive")
		s.status.AgeMs = time.Hour.Milliseconds() // as after a step from the future
		cfg := s.config()
		cfg.Target = nil
		result, err := archive.Promote(t.Context(), cfg, archive.PromoteOptions{WithoutArchive: true})
		if err != nil || !result.At.Time.Equal(at) || result.Age != time.Hour || result.Keys != uint64(len(s.keys)) {
			t.Errorf("got %+v, %v; want the restore point of %v with %d keys", result, err, at, len(s.keys))
		}
		if s.status.State != api.StandbyPromoted || !strings.Contains(s.log.String(), "access tokens are lost") {
			t.Errorf("the standby is %s\n%s", s.status.State, &s.log)
		}
	})
}

// wantProblem requires that the last report has a text, or no problem if that is "".
func (s *standby) wantProblem(when, text string) {
	s.w.t.Helper()
	s.change(func() {
		if !strings.Contains(s.problem, text) || text == "" && s.problem != "" {
			s.w.t.Errorf("%s, the problem is %q, want %q\n%s", when, s.problem, text, &s.log)
		}
	})
}

func TestReportFollowsTheSuspension(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		p := s.follow()
		w.work(1)
		w.cluster.suspend("planned")
		w.pass(50 * time.Second)
		s.wantProblem("during a switchover", "")
		w.pass(15 * time.Second)
		s.wantProblem("after --max-lag", "its source is suspended")
		p.kill()
		p = s.follow()
		defer p.kill()
		s.wantProblem("after a restart", "its source is suspended")
		w.cluster.suspend("")
		w.pass(5 * time.Second)
		s.wantProblem("after a resume", "")
	})
}

func TestReportFollowsAnUnreachableArchive(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		p := s.follow()
		defer p.kill()
		w.target.change(func() { w.target.unreachable = errors.New("connection refused") })
		w.pass(50 * time.Second)
		s.wantProblem("before --max-lag", "")
		w.pass(30 * time.Second)
		s.wantProblem("after --max-lag", "cannot load")
		w.target.change(func() { w.target.unreachable = nil })
		w.work(30)
		s.wantProblem("after the next step", "")
	})
}

// A failover needs no archiver, but a switchover would wait for it while no site serves clients.
func TestDryRunBeforeASwitchoverNeedsACurrentArchive(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		opts := archive.PromoteOptions{DryRun: true, BeforeSwitchover: true}
		w.stop()
		w.MaxLag = 4 * time.Minute
		w.start()
		w.work(2)
		if _, err := s.promote(opts); err != nil || s.status.State != api.StandbyFollowing {
			t.Fatalf("with an idle source the standby is %s: %v", s.status.State, err)
		}
		follower := s.follow()
		if _, err := s.promote(opts); err != nil {
			t.Fatalf("beside a follower: %v", err)
		}
		follower.kill()
		w.work(1)
		w.stop()
		began := time.Now()
		s.promotionFails(opts, nil, "Start the archiver")
		if waited := time.Since(began).Round(time.Minute); waited != w.MaxLag || !strings.Contains(s.log.String(), "waiting for a new restore point") {
			t.Errorf("it has waited for %v, and logged:\n%s", waited, &s.log)
		}
		s.promotesToLatest(archive.PromoteOptions{})
		if _, err := s.promote(opts); !errors.Is(err, archive.ErrNoStandby) {
			t.Errorf("after the promotion: %v", err)
		}
	})
}

// The source has lost its change logs, and the full backup that closes the gap takes an hour.
func TestDryRunBeforeASwitchoverRefusesAnOpenGap(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		opts := archive.PromoteOptions{DryRun: true, BeforeSwitchover: true}
		w.cluster.change(func() { w.cluster.fullTime = time.Hour })
		w.loseChangeLogs(true)
		w.work(2)
		s.promotionFails(opts, nil, "no new restore point has arrived")
		w.stop()
		w.cluster.change(func() { w.cluster.fullTime = 10 * time.Second })
		w.start()
		if _, err := s.promote(opts); err != nil {
			t.Errorf("with a fast full backup: %v", err)
		}
	})
}

// lateCopy lists only the files that its original had five minutes ago.
type lateCopy struct {
	archive.Target
	seen map[string]time.Time
}

func (c lateCopy) old(found func(string, int64)) func(string, int64) {
	return func(name string, size int64) {
		c.seen[name] = cmp.Or(c.seen[name], time.Now())
		if time.Since(c.seen[name]) >= 5*time.Minute {
			found(name, size)
		}
	}
}

func (c lateCopy) List(ctx context.Context, folder string, found func(string, int64)) error {
	return c.Target.List(ctx, folder, c.old(found))
}

func (c lateCopy) ListAfter(ctx context.Context, after string, found func(string, int64)) error {
	return c.Target.ListAfter(ctx, after, c.old(found))
}

// New restore points keep arriving, but the suspension would take five minutes too.
func TestDryRunBeforeASwitchoverRefusesALateCopy(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		cfg := s.config()
		cfg.Target = lateCopy{cfg.Target, map[string]time.Time{}}
		for range 60 {
			_ = cfg.Target.List(t.Context(), "", func(string, int64) {})
			_ = cfg.Target.ListAfter(t.Context(), "", func(string, int64) {})
			w.pass(10 * time.Second)
		}
		_, err := archive.Promote(t.Context(), cfg, archive.PromoteOptions{DryRun: true, BeforeSwitchover: true})
		if err == nil || !strings.Contains(err.Error(), "exceeds its --max-lag") {
			t.Errorf("got %v", err)
		}
	})
}
