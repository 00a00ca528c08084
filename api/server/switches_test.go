package server_test

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func TestSwitchWithoutValueIsOn(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newServer(t, server.Config{}, newFakeStore())
		put(t, s, "/v1/kv/a?ttl=1h", "1")
		for _, tt := range []struct {
			query string
			kept  bool
		}{{"keepttl", true}, {"timeout=1s&keepttl&ttl=", true}, {"keepttl=", false}} {
			put(t, s, "/v1/kv/a?"+tt.query, "2")
			if ttl := do(t, s, call{method: "GET", target: "/v1/kv/a"}).Header().Get(api.HeaderTTLMs); tt.kept != (ttl != "") {
				t.Errorf("after PUT ?%s the TTL is %q", tt.query, ttl)
			}
		}
		if body := do(t, s, call{method: "GET", target: "/v1/kv?keys_only"}).Body.String(); !strings.Contains(body, `"a"`) || strings.Contains(body, `"value"`) {
			t.Errorf("?keys_only lists %s", body)
		}
	})
}

func TestTokensWithoutSecretAreNotRetryable(t *testing.T) {
	w := do(t, newServer(t, server.Config{}, newFakeStore()), call{method: "POST", target: api.PathTokens, body: `{"name":"a"}`})
	if p := problem(t, "POST", w); p.Retryable || !strings.Contains(p.Detail, "--secret-file") {
		t.Errorf("%+v", p)
	}
}
