package sim

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/sched"
)

// scheduler runs the goroutines and timers of one process in virtual time. Each goroutine is a coroutine: an event resumes it, and it
// returns to that event when it waits. So only one runs at a time, in an order that follows from the seed.
type scheduler struct {
	n         *node
	pid       int
	clockSkew time.Duration // difference of the machine's wall clock from the real time
	routines  []*routine    // that have started and not ended
	current   *routine      // nil between them
	suspended []func()      // calls that became due while the process was paused
}

var _ sched.Scheduler = (*scheduler)(nil)

// routine is a goroutine of a process.
type routine struct {
	next    func() (struct{}, bool)
	yield   func(struct{}) bool
	stop    func()
	waiting bool
	on      [3]<-chan struct{}
	ready   int // index of the channel that ended the wait
}

// killed is the panic value that ends a goroutine with its process.
type killed struct{}

const maxSkew = 300 * time.Millisecond

func newScheduler(n *node) *scheduler {
	s := &scheduler{n: n, pid: n.pid, clockSkew: n.w.randomDuration(-maxSkew, maxSkew)}
	n.w.schedulers = append(n.w.schedulers, s)
	return s
}

func (s *scheduler) dead() bool { return s.n.pid != s.pid || s.n.worker == nil }

// Now returns the machine's wall clock, which has a constant error. No outcome may depend on it.
func (s *scheduler) Now() time.Time { return time.Unix(1_000_000, 0).Add(s.n.w.now + s.clockSkew) }

// virtual converts a time of Now to virtual time.
func (s *scheduler) virtual(t time.Time) time.Duration { return s.n.w.now + t.Sub(s.Now()) }

// Seed implements sched.Scheduler.
func (s *scheduler) Seed() uint64 { return s.n.w.rng.Uint64() }

// run calls do if the process is running, or later if it is paused. All that may end a goroutine's wait must go through run.
func (s *scheduler) run(do func()) {
	switch {
	case s.dead():
	case s.n.paused:
		s.suspended = append(s.suspended, do)
	default:
		do()
		s.wakeRoutines()
	}
}

func (s *scheduler) after(d time.Duration, do func()) {
	s.n.w.after(max(0, d), func() { s.run(do) })
}

// resume runs the suspended calls after a pause.
func (s *scheduler) resume() {
	for _, do := range s.suspended {
		s.after(0, do)
	}
	s.suspended = nil
}

// latency returns the time until a goroutine that is ready runs. It is sometimes long, so that others overtake it.
func (s *scheduler) latency() time.Duration {
	w := s.n.w
	if !w.faultsEnded && w.chance(0.01) {
		return w.randomDuration(0, 20*time.Millisecond)
	}
	return w.randomDuration(0, 100*time.Microsecond)
}

// Go implements sched.Scheduler.
func (s *scheduler) Go(fn func()) {
	s.after(s.latency(), func() {
		r := &routine{}
		r.next, r.stop = iter.Pull(func(yield func(struct{}) bool) {
			defer func() {
				if p := recover(); p != nil && p != (killed{}) {
					s.n.w.violate("node %s: %w", s.n.name, panicError(p))
				}
			}()
			r.yield = yield
			fn()
		})
		s.routines = append(s.routines, r)
		s.switchTo(r)
	})
}

// switchTo runs r until it waits or ends.
func (s *scheduler) switchTo(r *routine) {
	s.current = r
	_, alive := r.next()
	s.current = nil
	if !alive {
		i := slices.Index(s.routines, r)
		s.routines = slices.Delete(s.routines, i, i+1)
	}
}

// Wait implements sched.Scheduler. Virtual time passes even if a channel is ready.
func (s *scheduler) Wait(a, b, c <-chan struct{}) int {
	r := s.current
	r.waiting, r.on = true, [3]<-chan struct{}{a, b, c}
	if !r.yield(struct{}{}) {
		panic(killed{})
	}
	return r.ready
}

// wakeRoutines ends the waits for channels that are ready.
func (s *scheduler) wakeRoutines() {
	for _, r := range s.routines {
		for i := 0; r.waiting && i < len(r.on); i++ {
			select {
			case <-r.on[i]:
				r.waiting, r.ready = false, i
				s.after(s.latency(), func() { s.switchTo(r) })
			default:
			}
		}
	}
}

// kill ends all goroutines. None of them may be running.
func (s *scheduler) kill() {
	for _, r := range s.routines {
		r.stop()
	}
	s.routines = nil
}

// timer is a sched.Timer in virtual time.
type timer struct {
	s      *scheduler
	fn     func()
	resets int // only the event of the last one is valid
	active bool
}

// AfterFunc implements sched.Scheduler.
func (s *scheduler) AfterFunc(d time.Duration, fn func()) sched.Timer {
	t := &timer{s: s, fn: fn}
	t.Reset(d)
	return t
}

// Reset implements sched.Timer.
func (t *timer) Reset(d time.Duration) bool {
	was := t.Stop()
	t.active = true
	resets := t.resets
	t.s.n.w.after(max(0, d), func() {
		if t.resets == resets {
			t.active = false
			t.s.run(t.fn)
		}
	})
	return was
}

// Stop implements sched.Timer.
func (t *timer) Stop() bool {
	was := t.active
	t.active = false
	t.resets++
	return was
}

// deadlineContext is a context that ends at a point in virtual time.
type deadlineContext struct {
	context.Context //nolint:containedctx // it is one
	at              time.Time
}

// Deadline implements context.Context.
func (c deadlineContext) Deadline() (time.Time, bool) { return c.at, true }

// Err implements context.Context.
func (c deadlineContext) Err() error { return context.Cause(c.Context) }

// WithDeadline implements sched.Scheduler.
func (s *scheduler) WithDeadline(parent context.Context, at time.Time) (context.Context, context.CancelFunc) {
	if earlier, ok := parent.Deadline(); ok && earlier.Before(at) {
		at = earlier
	}
	ctx, cancel := context.WithCancelCause(parent)
	if !at.After(s.Now()) {
		cancel(context.DeadlineExceeded)
	}
	t := s.AfterFunc(at.Sub(s.Now()), func() { cancel(context.DeadlineExceeded) })
	return deadlineContext{ctx, at}, func() {
		t.Stop()
		cancel(nil)
	}
}

// await calls start, and blocks the current goroutine until start's callback has a result, or ctx ends.
func await[T any](ctx context.Context, s *scheduler, start func(done func(T))) (result T, err error) {
	if ctx.Err() != nil {
		return result, context.Cause(ctx)
	}
	var got T
	done := make(chan struct{})
	start(func(v T) {
		s.run(func() {
			got = v
			close(done)
		})
	})
	if s.Wait(done, ctx.Done(), nil) != 0 {
		return result, context.Cause(ctx)
	}
	return got, nil
}
