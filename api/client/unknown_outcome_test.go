package client_test

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// answering returns a client of a node that gives these answers in order, and the last one again and again. It also returns the number of
// requests, without health checks.
func answering(t *testing.T, answers ...http.HandlerFunc) (*client.Client, *atomic.Int32) {
	requests := new(atomic.Int32)
	node := liveNode(t)
	node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == api.PathHealth || r.URL.Path == api.PathCluster {
			return false
		}
		answers[min(int(requests.Add(1)), len(answers))-1](w, r)
		return true
	})
	return newClient(t, client.Config{Nodes: []string{node.Addr()}, Direct: true, MaxAttempts: 3}), requests
}

func errorOfProxy(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { http.Error(w, http.StatusText(status), status) }
}

func errorOfNode(err error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { clienttest.WriteProblem(w, r, err) }
}

func noAnswer(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

// changesWithoutUpload are the calls that change the cluster, and have neither an upload nor a time limit.
var changesWithoutUpload = map[string]func(context.Context, *client.Client) error{
	"GiveUpStandby":   func(ctx context.Context, c *client.Client) error { return c.GiveUpStandby(ctx, "c0ffee") },
	"GiveUpRestore":   func(ctx context.Context, c *client.Client) error { return c.GiveUpRestore(ctx) },
	"EndSuspension":   func(ctx context.Context, c *client.Client) error { return c.EndSuspension(ctx) },
	"Suspend":         func(ctx context.Context, c *client.Client) error { _, err := c.Suspend(ctx); return err },
	"GiveUpLoss":      func(ctx context.Context, c *client.Client) error { _, err := c.GiveUpLoss(ctx, "id"); return err },
	"RecordSuccessor": func(ctx context.Context, c *client.Client) error { return c.RecordSuccessor(ctx, api.Switchover{}) },
	"PromoteStandby": func(ctx context.Context, c *client.Client) error {
		_, err := c.PromoteStandby(ctx, "at", api.Promotion{})
		return err
	},
}

func TestOutcomeOfAChangeWithoutUpload(t *testing.T) {
	for name, tc := range map[string]struct {
		answers  []http.HandlerFunc
		unknown  bool
		requests int32
	}{
		"408":                  {[]http.HandlerFunc{errorOfProxy(408)}, true, 1},
		"413":                  {[]http.HandlerFunc{errorOfProxy(413)}, false, 1},
		"429":                  {[]http.HandlerFunc{errorOfProxy(429)}, false, 3},
		"502":                  {[]http.HandlerFunc{errorOfProxy(502)}, true, 1},
		"503":                  {[]http.HandlerFunc{errorOfProxy(503)}, true, 3},
		"no answer":            {[]http.HandlerFunc{noAnswer}, true, 3},
		"refusal":              {[]http.HandlerFunc{errorOfNode(api.ErrGiveUpRefused)}, false, 1},
		"no answer, refusal":   {[]http.HandlerFunc{noAnswer, errorOfNode(api.ErrGiveUpRefused)}, true, 2},
		"no majority, silence": {[]http.HandlerFunc{errorOfNode(api.ErrUnavailable), noAnswer}, true, 3},
	} {
		for method, change := range changesWithoutUpload {
			testnet.Run(t, name+"/"+method, func(t *testing.T) {
				c, requests := answering(t, tc.answers...)
				err := change(t.Context(), c)
				if err == nil || errors.Is(err, client.ErrUnknownOutcome) != tc.unknown || requests.Load() != tc.requests {
					t.Errorf("%v after %d requests, want %d, and an unknown outcome: %t", err, requests.Load(), tc.requests, tc.unknown)
				}
			})
		}
	}
}

func TestCanceledChangeHasAnUnknownOutcome(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		c, _ := answering(t, func(_ http.ResponseWriter, r *http.Request) {
			cancel()
			<-r.Context().Done()
		})
		if err := c.GiveUpRestore(ctx); !errors.Is(err, client.ErrUnknownOutcome) || !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

// Backup and Changes use POST, but only read.
func TestDownloadHasNoOutcome(t *testing.T) {
	for name, answer := range map[string]http.HandlerFunc{"502": errorOfProxy(502), "no answer": noAnswer} {
		testnet.Run(t, name, func(t *testing.T) {
			c, _ := answering(t, answer)
			_, backup := c.Backup(t.Context(), "")
			_, changes := c.Changes(t.Context(), nil)
			_, losses := c.Losses(t.Context())
			for _, err := range []error{backup, changes, losses} {
				if err == nil || errors.Is(err, client.ErrUnknownOutcome) {
					t.Error(err)
				}
			}
		})
	}
}

// The first request may have taken the lock, whatever becomes of the second.
func TestRefusalAfterALostRequestForALock(t *testing.T) {
	for name, answers := range map[string][]http.HandlerFunc{
		"408, then 403":       {errorOfProxy(408), errorOfNode(api.ErrForbidden)},
		"no answer, then 503": {noAnswer, errorOfNode(api.ErrUnavailable)},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			c, _ := answering(t, answers...)
			_, err := c.TryLock(t.Context(), "l")
			if failed, ok := errors.AsType[*client.Error](err); !ok || failed.Outcome != api.Unknown {
				t.Errorf("%v, want an unknown outcome", err)
			}
		})
	}
}
