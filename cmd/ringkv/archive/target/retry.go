package target

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// patience is how long a request is repeated. With maxStall it stays within the minute for which a node keeps a stream that
	// nobody reads.
	patience = 45 * time.Second
	// maxStall is how long a connection may carry nothing in either direction.
	maxStall = 15 * time.Second

	firstPause, longestPause = 100 * time.Millisecond, 5 * time.Second
)

// Retry calls attempt until it succeeds, its error is one that no repetition mends, or 45 s have passed. It returns the last error.
// A bucket does so for each request. Since the limit is a time, calls may be nested.
func Retry(ctx context.Context, attempt func() error) error {
	return retry(ctx, func() time.Duration { return patience }, attempt)
}

func retry(ctx context.Context, limit func() time.Duration, attempt func() error) error {
	began := time.Now()
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		err := attempt()
		left := limit() - time.Since(began)
		if err == nil || !isTransient(err) || left <= 0 {
			return err
		}
		if !routine.Sleep(ctx, min(pause/2+rand.N(pause/2), left)) {
			return ctx.Err()
		}
	}
}

// isTransient reports whether a repetition may succeed. That is assumed of every error that is not known to last.
func isTransient(err error) bool {
	if answer, ok := errors.AsType[*refusal](err); ok {
		return answer.transient
	}
	for _, lasting := range []error{fs.ErrNotExist, fs.ErrPermission, fs.ErrInvalid, syscall.EIO} {
		if errors.Is(err, lasting) {
			return false
		}
	}
	return true
}
