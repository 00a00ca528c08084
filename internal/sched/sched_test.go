package sched_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/sched"
)

func TestSleepEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, start := sched.System{}, time.Now()
		ctx, cancel := sched.WithTimeout(t.Context(), s, 3*time.Second)
		defer cancel()
		if ok := sched.Sleep(ctx, s, 2*time.Second); !ok || time.Since(start) != 2*time.Second {
			t.Errorf("the first sleep returned %t after %v, want true after 2s", ok, time.Since(start))
		}
		if ok := sched.Sleep(ctx, s, 2*time.Second); ok || time.Since(start) != 3*time.Second {
			t.Errorf("the second sleep returned %t after %v, want false after 3s", ok, time.Since(start))
		}
	})
}

func TestParallelCancelsAndAwaitsTheOthersAfterAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errFirst := errors.New("first")
		var ended atomic.Int32
		err := sched.Parallel(t.Context(), sched.System{}, 3, func(ctx context.Context, i int) error {
			defer ended.Add(1)
			if i == 1 {
				return errFirst
			}
			<-ctx.Done()
			time.Sleep(time.Second)
			return ctx.Err()
		})
		if !errors.Is(err, errFirst) || ended.Load() != 3 {
			t.Errorf("returned %v after %d calls had ended, want %v after 3", err, ended.Load(), errFirst)
		}
	})
}
