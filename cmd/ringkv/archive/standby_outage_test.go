package archive_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
)

// ownTarget is a connection to the archive that can fail, or be slow, without the archiver's.
type ownTarget struct {
	archive.Target
	before func() error // is called before each poll
}

func (t ownTarget) ListAfter(ctx context.Context, after string, fn func(string, int64)) error {
	if err := t.before(); err != nil {
		return err
	}
	return t.Target.ListAfter(ctx, after, fn)
}

func followWith(cfg archive.StandbyConfig) *process {
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(p.ended)
		p.err = archive.RunStandby(ctx, cfg, time.Minute)
	}()
	return p
}

// failsOnceIn returns a function that fails once in each period.
func failsOnceIn(period time.Duration) func() error {
	last := time.Now()
	return func() error {
		if time.Since(last) < period {
			return nil
		}
		last = time.Now()
		return errors.New("connection reset")
	}
}

// Neither site serves clients while a switchover waits for its file, so one failed poll must not end it.
func TestSwitchoverOutlastsAFailedPoll(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		cfg := s.config()
		cfg.Target = ownTarget{cfg.Target, failsOnceIn(2 * time.Second)}
		time.AfterFunc(3*time.Second, func() { w.cluster.suspend("planned") })
		if _, err := archive.Promote(t.Context(), cfg, archive.PromoteOptions{Suspension: "planned"}); err != nil {
			t.Errorf("the switchover has ended: %v", err)
		}
	})
}

// One of 45 polls fails. A follower confirms a gap after --max-lag, and a failure must not restart that wait.
func TestFollowerPassesAGapThoughSomePollsFail(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		cfg := s.config()
		cfg.Target = ownTarget{cfg.Target, failsOnceIn(45 * time.Second)}
		defer followWith(cfg).kill()
		w.loseChangeLogs(true)
		w.work(2)
		w.pass(20 * time.Minute)
		s.change(func() {
			if age := time.Since(s.status.Applied.Time); age > 2*time.Minute {
				t.Errorf("the standby is still before the gap, and %v old", age.Round(time.Second))
			}
		})
	})
}

// The old site is switched off with its bucket, an hour after a switchover. Only the report tells "promote --without-archive" that this
// standby lacks that hour too.
func TestReportKeepsTheSuspensionWhenTheArchiveGoes(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		defer s.follow().kill()
		w.cluster.suspend("planned")
		w.pass(time.Hour)
		w.stop()
		w.target.change(func() { w.target.unreachable = errors.New("connection refused") })
		w.pass(2 * time.Minute)
		s.change(func() {
			if !strings.Contains(s.problem, "suspended") {
				t.Errorf("the standby is %v old, and its problem is %q", time.Since(s.status.Applied.Time).Round(time.Second), s.problem)
			}
		})
	})
}

// Three polls fail within seconds, and all later ones succeed. The follower takes no step afterwards.
func TestShortOutageIsNotReportedLater(t *testing.T) {
	for name, meanwhile := range map[string]func(*world, *standby) (stop func()){
		"the archiver has stopped":   func(w *world, _ *standby) func() { w.stop(); return func() {} },
		"another follower is faster": func(_ *world, s *standby) func() { return s.follow().kill },
	} {
		t.Run(name, func(t *testing.T) {
			withStandby(t, func(t *testing.T, w *world, s *standby) {
				defer meanwhile(w, s)()
				polls, cfg := 0, s.config()
				cfg.Target = ownTarget{cfg.Target, func() error {
					polls++
					if polls <= 3 {
						return errors.New("connection reset")
					}
					return nil
				}}
				cfg.Cluster = distantStandby{s}
				defer followWith(cfg).kill()
				for second := range 300 {
					w.pass(time.Second)
					var problem string
					if s.change(func() { problem = s.problem }); problem != "" {
						t.Fatalf("after %d s the problem is %q", second, problem)
					}
				}
			})
		})
	}
}

// distantStandby is a standby that takes two seconds to receive a step.
type distantStandby struct{ *standby }

func (s distantStandby) LoadStandby(ctx context.Context, step api.StandbyStep, body io.Reader) (api.Standby, error) {
	time.Sleep(2 * time.Second)
	return s.standby.LoadStandby(ctx, step, body)
}

// hookedStandby calls a function before each request for a promotion, which its error refuses.
type hookedStandby struct {
	*standby
	before func() error
}

func (s hookedStandby) PromoteStandby(ctx context.Context, at string, p api.Promotion) (api.Standby, error) {
	if err := s.before(); err != nil {
		return api.Standby{}, err
	}
	return s.standby.PromoteStandby(ctx, at, p)
}

// The source is lost, so no step comes. One request is refused before the question, and one after it.
func TestTimeOfTheQuestionIsNoTimeOfRetries(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		w.stop()
		s.followsFor(5 * time.Second)
		requests, cfg := 0, s.config()
		cfg.Cluster = hookedStandby{s, func() error {
			requests++
			if requests == 1 || requests == 3 {
				return api.ErrOverloaded
			}
			return nil
		}}
		think := func(archive.Promoted) error { time.Sleep(2 * time.Minute); return nil }
		if _, err := archive.Promote(t.Context(), cfg, archive.PromoteOptions{Confirm: think}); err != nil {
			t.Errorf("one refusal has ended the promotion: %v", err)
		}
	})
}

// The promotion has reached its restore point. Before the seal the source is resumed, and a follower loads the next file.
func TestPlannedPromotionNoticesAResumeThatAFollowerHasLoaded(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		w.cluster.suspend("planned")
		cfg := s.config()
		cfg.Cluster = hookedStandby{s, func() error {
			w.cluster.suspend("")
			s.followsFor(5 * time.Second)
			w.work(1)
			s.followsFor(5 * time.Second)
			return nil
		}}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		if _, err := archive.Promote(ctx, cfg, archive.PromoteOptions{Suspension: "planned"}); !errors.Is(err, archive.ErrResumed) {
			t.Errorf("got %v, want ErrResumed", err)
		}
	})
}
