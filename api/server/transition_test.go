package server_test

import (
	"bytes"
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func TestTokensNeedACredentialDuringTheTransition(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		tokens := &memoryTokens{byKey: map[[32]byte]api.Token{{1}: {ID: "1", Name: "shop"}}}
		cfg := server.Config{TLS: &tls.Config{}, AcceptPlain: true, Authenticate: func(c string) bool { return c == "right" }}
		addr := listen(t, newServer(t, cfg, newFakeStore(), server.WithTokens(tokens)))
		const admin = `{"name":"mine","admin":true}`
		for _, c := range []struct {
			call
			want int
		}{
			{call{method: "PUT", target: "/v1/kv/a", body: "1"}, http.StatusCreated},
			{call{method: "GET", target: api.PathSelf}, http.StatusOK},
			{call{method: "POST", target: api.PathTokens, body: admin}, http.StatusUnauthorized},
			{call{method: "POST", target: api.PathTokens, body: admin, header: []string{"Authorization: Bearer wrong"}}, http.StatusUnauthorized},
			{call{method: "GET", target: api.PathTokens}, http.StatusUnauthorized},
			{call{method: "DELETE", target: api.PathTokens + "/1"}, http.StatusUnauthorized},
			{call{method: "GET", target: api.PathTokens, header: []string{"Authorization: Bearer right"}}, http.StatusOK},
		} {
			if resp, body := ask(t, addr, c.call); resp.StatusCode != c.want {
				t.Errorf("%v: %d %s, want %d", c.call, resp.StatusCode, body, c.want)
			}
		}
		if list, _ := tokens.Tokens(t.Context()); len(list) != 1 || list[0].Name != "shop" {
			t.Errorf("tokens: %+v", list)
		}
	})
}

func TestBackupBringsNoTokensWithoutACredential(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		source := startNode(t, cluster.Config{Partitions: 1})
		if _, err := source.AccessTokens().Create(t.Context(), [32]byte{1}, meta.Token{Name: "mine", Admin: true}, 0); err != nil {
			t.Fatal(err)
		}
		var file bytes.Buffer
		if err := source.Backups().Write(t.Context(), nil, func() io.Writer { return &file }); err != nil {
			t.Fatal(err)
		}
		n := startNode(t, cluster.Config{Partitions: 1})
		cfg := server.Config{TLS: &tls.Config{}, AcceptPlain: true, Authenticate: func(c string) bool { return c == "right" }}
		s := nodeServer(t, cfg, n, nil)
		restore := call{method: "POST", target: api.PathRestore, body: file.String()}

		resp, body := ask(t, listen(t, s), restore)
		if tokens, err := n.AccessTokens().List(time.Now()); resp.StatusCode != http.StatusForbidden || len(tokens) > 0 || err != nil {
			t.Errorf("without a credential: %d %s; tokens %+v, %v", resp.StatusCode, body, tokens, err)
		}
		restore.header = []string{"Authorization: Bearer right"}
		w := do(t, s, restore)
		if tokens, err := n.AccessTokens().List(time.Now()); w.Code != http.StatusOK || len(tokens) != 1 || err != nil {
			t.Errorf("with a credential: %d %s; tokens %+v, %v", w.Code, w.Body, tokens, err)
		}
		eventually(t, "the metric says that the tokens are current", func() bool {
			metrics := do(t, s, call{method: "GET", target: api.PathMetrics, header: restore.header})
			return strings.Contains(metrics.Body.String(), "\nringkv_access_tokens_stale 0\n")
		})
	})
}
