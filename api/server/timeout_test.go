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
