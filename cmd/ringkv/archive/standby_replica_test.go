package archive_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
)

// replica is a bucket that gets each file of the archive after its own delay, and no deletion.
type replica struct {
	*memory
	w     *world
	due   map[string]time.Time
	delay func(name string) time.Duration
}

func (w *world) replicate(delay func(string) time.Duration) *replica {
	r := &replica{memory: w.target.copy(), w: w, due: map[string]time.Time{}, delay: delay}
	for name := range r.files {
		r.due[name] = time.Time{}
	}
	return r
}

func (r *replica) work(n int) {
	for range n {
		r.w.work(1)
		r.deliver()
	}
}

func (r *replica) deliver() {
	source := r.w.target.copy()
	for _, name := range source.names("") {
		if _, known := r.due[name]; !known {
			r.due[name] = time.Now().Add(r.delay(name))
		}
		if !time.Now().Before(r.due[name]) {
			r.change(func() { r.files[name] = source.files[name] })
		}
	}
}

func (s *standby) followReplica(r *replica) *process {
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{cancel: cancel, ended: make(chan struct{})}
	cfg := s.config()
	cfg.Target = r.memory
	go func() {
		defer close(p.ended)
		p.err = archive.RunStandby(ctx, cfg, time.Minute)
	}()
	return p
}

// This test passes. It shows that files may arrive in any order, and logs what that costs.
func TestStandbyFollowsAReplicatedBucket(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withStandby(t, func(t *testing.T, w *world, s *standby) {
				w.stop()
				if seed%2 == 1 {
					w.FullEvery = 5 * time.Minute
				}
				w.start()
				rng := rand.New(rand.NewPCG(seed, 1))
				r := w.replicate(func(string) time.Duration {
					if rng.IntN(100) == 0 {
						return time.Duration(rng.Int64N(int64(15 * time.Minute)))
					}
					return time.Duration(rng.Int64N(int64(10 * time.Second)))
				})
				p := s.followReplica(r)
				defer p.kill()
				var oldest time.Duration
				behind := 0
				const steps = 600
				for range steps {
					r.work(1)
					s.change(func() {
						age := time.Since(s.status.Applied.Time)
						oldest = max(oldest, age)
						if age > time.Minute {
							behind++
						}
					})
				}
				w.stop()
				r.deliver()
				w.pass(16 * time.Minute)
				r.deliver()
				if w.pass(3 * time.Minute); p.hasEnded() {
					t.Fatalf("the follower has ended: %v\n%s", p.err, &s.log)
				}
				s.isCurrent()
				t.Logf("oldest %v, over a minute old for %d %% of the time, %d loads of all keys", oldest.Round(time.Second), 100*behind/steps,
					strings.Count(s.log.String(), "all its keys are loaded"))
			})
		})
	}
}

// One file has not arrived, but ten minutes of later ones have. A failover must report their loss.
func TestFailoverBeforeALateFile(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		missing := ""
		r := w.replicate(func(name string) time.Duration {
			if missing == "" && strings.HasSuffix(name, ".changes") {
				missing = name
				return 24 * time.Hour
			}
			return 0
		})
		r.work(300)
		w.stop()
		cfg := s.config()
		cfg.Target = r.memory
		result, err := archive.Promote(t.Context(), cfg, archive.PromoteOptions{})
		if err != nil || result.Unloadable == nil {
			t.Errorf("%s is missing, and the result is %+v, %v\n%s", missing, result, err, &s.log)
		}
	})
}

func TestFailingFollowerIsReported(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		s.change(func() { s.refusal = api.ErrDiskFull })
		w.work(2)
		s.followsFor(30 * time.Minute)
		if s.problem == "" {
			t.Errorf("after 30 minutes of refused steps, ringkv_standby_failing is 0")
		}
	})
}
