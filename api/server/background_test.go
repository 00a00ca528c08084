package server

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func TestIsBackground(t *testing.T) {
	for value, want := range map[string]bool{"u=7": true, "i, u=7": true, "u=3": false, "": false} {
		if got := isBackground(http.Header{api.HeaderPriority: {value}}); got != want {
			t.Errorf("%q: %v", value, got)
		}
	}
}

func TestBackgroundGate(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		g := newBackgroundGate()
		// run has a transaction that takes a time, and returns how long it had to wait.
		run := func(takes time.Duration) time.Duration {
			t.Helper()
			began := time.Now()
			leave, err := g.enter(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			waited := time.Since(began)
			time.Sleep(takes)
			leave()
			g.requests.Add(1)
			return waited
		}
		expect := func(when string, got, want time.Duration) {
			t.Helper()
			if got != want {
				t.Errorf("%s: waited %v, want %v", when, got, want)
			}
		}
		const short, slow = 10 * time.Millisecond, 5 * time.Second
		expect("without other requests", run(short)+run(short), 0)
		g.requests.Add(1) // of another client
		expect("the first one", run(short), 0)
		g.requests.Add(1)
		expect("after a short one", run(slow), backgroundRest*short)
		g.requests.Add(1)
		expect("after a slow one", run(short), maxBackgroundRest)
		g.requests.Add(1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := g.enter(ctx); !errors.Is(err, api.ErrOverloaded) {
			t.Errorf("no turn before the timeout: %v", err)
		}
		time.Sleep(maxBackgroundRest + foregroundFor)
		expect("after the others had gone", run(short), 0)
	})
}
