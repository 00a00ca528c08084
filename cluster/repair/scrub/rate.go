package scrub

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	minRate  = 8 << 20 // bytes a second that all limited readers read together; more if they would take longer than half the interval
	maxBurst = 1 << 20 // bytes that are read between two pauses

	// readsOfData is how often an interval reads the data: a pass reads the tables, the partitions, and the items beside the key index.
	// The comparison of replicas reads the partitions once more.
	readsOfData = 4
	// usualInterval gives the rate if passes begin only after damage.
	usualInterval = 24 * time.Hour
)

// rateLimiter limits how fast one goroutine reads. All of a Scrubber share the rate. A nil one does not limit.
type rateLimiter struct {
	s    *Scrubber
	ctx  context.Context
	rate float64 // bytes a second

	// hurryBelow is half of Config.Room at the time when the reader's view was opened. Below it the reader stops pausing, because the view
	// keeps all values that are overwritten meanwhile. The view of a large partition is open for an hour.
	hurryBelow int64

	// counted is Tables.BackgroundBytes at the last read or pause. Keys and values say little of what the engine reads: tables are
	// compressed, and a read also passes garbage.
	counted int64
}

func (s *Scrubber) newRateLimiter(ctx context.Context) *rateLimiter {
	interval := s.cfg.Interval
	if interval <= 0 {
		interval = usualInterval
	}
	seconds := interval / (2 * time.Second) // that the reads may take
	if seconds == 0 {
		return nil // a test's interval
	}
	return &rateLimiter{s: s, ctx: ctx, rate: max(minRate, readsOfData*float64(s.cfg.Engine.DiskBytes())/float64(seconds))}
}

// wait counts bytes that were read, and pauses after each maxBurst of them. The readers take turns at each pause, so one that counts whole
// tables gets no more of the rate than the others. Error: the cause of ctx's end.
func (l *rateLimiter) wait(bytes int) error {
	if l != nil && bytes > 0 && l.hurries() {
		return context.Cause(l.ctx)
	}
	for ; l != nil && bytes > 0; bytes -= maxBurst {
		pause := l.s.pauseFor(min(bytes, maxBurst), l.rate)
		if pause == 0 {
			continue
		}
		if !routine.Sleep(l.ctx, pause) {
			return context.Cause(l.ctx)
		}
		l.readFromDisk() // others have read that meanwhile
	}
	return nil
}

func (l *rateLimiter) hurries() bool { return l.hurryBelow > 0 && l.s.cfg.Room() < l.hurryBelow }

// pauseFor counts the bytes of any reader. Once they are maxBurst, it puts a pause behind those of the other readers, and returns the time
// until its end.
func (s *Scrubber) pauseFor(bytes int, rate float64) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unpaused += bytes; s.unpaused < maxBurst {
		return 0
	}
	pause := max(time.Until(s.pausedUntil), 0) + time.Duration(float64(s.unpaused)/rate*float64(time.Second))
	s.unpaused, s.pausedUntil = 0, time.Now().Add(pause)
	return pause
}

// readFromDisk returns what the engine has read in the background since the last call. While two readers run at the same moment, both
// count it, which only lowers the rate.
func (l *rateLimiter) readFromDisk() int {
	before := l.counted
	l.counted = l.s.cfg.Tables.BackgroundBytes()
	return int(l.counted - before)
}

// waitAfterRead is wait for what the engine has read for a view.
func (l *rateLimiter) waitAfterRead() error { return l.wait(l.readFromDisk()) }

// Limit returns a reader that reads r, an UncachedView, until ctx ends. It shares the rate of a pass.
func (s *Scrubber) Limit(ctx context.Context, r engine.Reader) engine.Reader {
	return s.newRateLimiter(ctx).reader(r)
}

func (l *rateLimiter) reader(r engine.Reader) engine.Reader {
	if l == nil {
		return r
	}
	l.readFromDisk() // not by this reader
	if room := l.s.cfg.Room; room != nil {
		l.hurryBelow = room() / 2
	}
	return limitedReader{r, l}
}

// limitedReader is a Reader that reads at the rate of a pass.
type limitedReader struct {
	engine.Reader
	limit *rateLimiter
}

func (r limitedReader) Get(key []byte) ([]byte, error) {
	value, err := r.Reader.Get(key)
	if err == nil {
		err = r.limit.waitAfterRead()
	}
	return value, err
}

func (r limitedReader) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	err := r.Reader.Scan(start, end, keysOnly, func(key, value []byte) (bool, error) {
		if err := r.limit.waitAfterRead(); err != nil {
			return false, err
		}
		return fn(key, value)
	})
	if err != nil {
		return err
	}
	return r.limit.waitAfterRead() // a scan also reads where it finds nothing
}
