package scrub

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	minRate  = 8 << 20 // bytes a second that a pass reads; more if it would take longer than half the interval
	maxBurst = 1 << 20 // bytes that are read between two pauses
)

// rateLimiter limits how fast a pass reads. A nil one does not limit.
type rateLimiter struct {
	ctx     context.Context
	rate    float64 // bytes a second
	pending int     // bytes read since the last pause
}

func (s *Scrubber) newRateLimiter(ctx context.Context) *rateLimiter {
	seconds := s.cfg.Interval / (2 * time.Second) // that a pass may take
	if seconds == 0 {
		return nil // a test's interval
	}
	return &rateLimiter{ctx: ctx, rate: max(minRate, 2*float64(s.cfg.Engine.DiskBytes())/float64(seconds))} // reads everything twice
}

// wait counts bytes that were read, and pauses if they are maxBurst or more. Error: the cause of ctx's end.
func (l *rateLimiter) wait(bytes int) error {
	if l == nil {
		return nil
	}
	if l.pending += bytes; l.pending < maxBurst {
		return nil
	}
	pause := time.Duration(float64(l.pending) / l.rate * float64(time.Second))
	l.pending = 0
	if !routine.Sleep(l.ctx, pause) {
		return context.Cause(l.ctx)
	}
	return nil
}

// Limit returns a reader that reads r at the rate of a pass until ctx ends.
func (s *Scrubber) Limit(ctx context.Context, r engine.Reader) engine.Reader {
	return limitedReader{r, s.newRateLimiter(ctx)}
}

// limitedReader is a Reader that reads at the rate of a pass.
type limitedReader struct {
	engine.Reader
	limit *rateLimiter
}

func (r limitedReader) Get(key []byte) ([]byte, error) {
	value, err := r.Reader.Get(key)
	if err == nil {
		err = r.limit.wait(len(key) + len(value))
	}
	return value, err
}

func (r limitedReader) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	return r.Reader.Scan(start, end, keysOnly, func(key, value []byte) (bool, error) {
		if err := r.limit.wait(len(key) + len(value)); err != nil {
			return false, err
		}
		return fn(key, value)
	})
}
