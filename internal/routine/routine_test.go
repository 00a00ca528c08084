package routine_test

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
)

func TestWaitsEndWithTheirContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 4500*time.Millisecond)
		defer cancel()
		if !routine.Sleep(ctx, time.Second) {
			t.Error("Sleep ended early")
		}
		ticks := 0
		for range routine.Ticks(ctx, time.Second) {
			ticks++
		}
		if ticks != 3 {
			t.Errorf("%d ticks in 3.5 s, want 3", ticks)
		}
		if routine.Sleep(ctx, time.Second) {
			t.Error("Sleep outlasted its context")
		}
	})
}

func TestStopWaitsForTheGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := false
		stop := routine.Start(t.Context(), func(ctx context.Context) {
			<-ctx.Done()
			ended = routine.Sleep(t.Context(), time.Second)
		})
		if stop(); !ended {
			t.Error("stop returned before the goroutine")
		}
	})
}

func TestAwait(t *testing.T) {
	if n, err := routine.Await(t.Context(), func() (int, error) { return 7, io.EOF }); n != 7 || !errors.Is(err, io.EOF) {
		t.Errorf("got %d, %v; want the results of the call", n, err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(io.ErrClosedPipe)
	blocked := make(chan int)
	defer close(blocked)
	if _, err := routine.Await(ctx, func() (int, error) { return <-blocked, nil }); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v, want the cause of the context", err)
	}
}
