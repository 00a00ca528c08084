package server_test

import (
	"context"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// TestTimeout shows that a client can shorten or lengthen the time that any request for keys may take.
func TestTimeout(t *testing.T) {
	store := newFakeStore()
	var left time.Duration
	store.before = func(ctx context.Context, _ string) error {
		end, _ := ctx.Deadline()
		if left = time.Until(end); left > time.Second {
			return nil
		}
		<-ctx.Done()
		return ctx.Err()
	}
	for _, c := range []struct {
		call
		code api.Code
	}{
		{call{method: "GET", target: "/v1/kv/a"}, api.CodeUnavailable},
		{call{method: "PUT", target: "/v1/kv/a", body: "x"}, api.CodeUnknownOutcome},
		{call{method: "DELETE", target: "/v1/kv/a"}, api.CodeUnknownOutcome},
		{call{method: "GET", target: "/v1/kv"}, api.CodeUnavailable},
		{call{method: "GET", target: "/v1/kv", header: []string{"Accept: application/x-ndjson"}}, api.CodeUnavailable},
	} {
		path := c.target
		testnet.Run(t, c.method+" "+path, func(t *testing.T) {
			s := newServer(t, server.Config{}, store)
			c.target = path + "?timeout=5ms"
			if p := problem(t, c.method, do(t, s, c.call)); p.Code != c.code {
				t.Errorf("%+v, want %s", p, c.code)
			}
			c.target = path + "?timeout=1m"
			if do(t, s, c.call); left != time.Minute {
				t.Errorf("with a minute, the Store gets %v", left)
			}
			for _, bad := range []string{"999us", "61s", "5", "-1s"} {
				c.target = path + "?timeout=" + bad
				if p := problem(t, c.method, do(t, s, c.call)); p.Where != `query parameter "timeout"` {
					t.Errorf("%s: %+v", bad, p)
				}
			}
		})
	}
}

func TestHeaderShortensTheTimeout(t *testing.T) {
	const txn = `{"then":[{"op":"delete","key":"a"}],"timeout":"3s"}`
	for name, c := range map[string]call{
		"put":          {method: "PUT", target: "/v1/kv/a?timeout=3s"},
		"delete":       {method: "DELETE", target: "/v1/kv/a?timeout=3s"},
		"batch":        {method: "POST", target: api.PathBatch, body: `{"ops":[{"op":"delete","key":"a"}],"timeout":"3s"}`},
		"transaction":  post(txn),
		"with its key": post(txn, "Idempotency-Key: 1"),
	} {
		testnet.Run(t, name, func(t *testing.T) {
			store, txns := newFakeStore(), &fakeTxns{}
			var left time.Duration
			store.before = func(ctx context.Context, _ string) error {
				end, _ := ctx.Deadline()
				left = time.Until(end)
				return nil
			}
			s := newServer(t, server.Config{}, store, server.WithTransactor(txns))
			with := func(value string) call {
				return call{c.method, c.target, append([]string{"Ringkv-Timeout-Ms: " + value}, c.header...), c.body}
			}
			for value, want := range map[string]time.Duration{
				"1500": 1500 * time.Millisecond, "0": time.Millisecond, "3001": 3 * time.Second, "99999999999999999999999": 3 * time.Second,
			} {
				if do(t, s, with(value)); txns.count() > 0 {
					left = txns.last().Timeout
				}
				if left != want {
					t.Errorf("with %s the timeout is %v, want %v", value, left, want)
				}
			}
			for _, r := range txns.requests {
				if r.IdempotencyKey != nil && *r.IdempotencyKey != *txns.last().IdempotencyKey {
					t.Error("the header makes it another request for its idempotency key")
				}
			}
			for _, bad := range []string{"", "-1", "1.5", "2s", "1, 2"} {
				if p := problem(t, c.method, do(t, s, with(bad))); p.Where != "header Ringkv-Timeout-Ms" || p.Outcome != api.Aborted {
					t.Errorf("%q: %+v", bad, p)
				}
			}
		})
	}
}
