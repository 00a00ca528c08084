package server_test

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
)

// TestEveryRouteNeedsACredential asks for every operation of openapi.yaml without a credential, and with a wrong one.
func TestEveryRouteNeedsACredential(t *testing.T) {
	s, err := server.New(server.Config{Authenticate: func(c string) bool { return c == "right" }}, newFakeStore())
	if err != nil {
		t.Fatal(err)
	}
	sent := 0
	status := func(method, path, authorization string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, path, nil)
		sent++
		r.RemoteAddr = fmt.Sprintf("192.0.2.%d:%d", sent%250, sent) // one address would soon get 429
		if authorization != "" {
			r.Header.Set("Authorization", authorization)
		}
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		return w
	}
	asked := 0
	for path, item := range document(t)["paths"].(object) {
		path = strings.NewReplacer("{", "", "}", "").Replace(path)
		for method := range item.(object) {
			method = strings.ToUpper(method)
			if method == "PARAMETERS" {
				continue
			}
			asked++
			open := path == api.PathHealth || path == api.PathReady
			for _, authorization := range []string{"", "Bearer wrong", "Bearer ", "Basic x", "right"} {
				w := status(method, path, authorization)
				if refused := w.Code == http.StatusUnauthorized; refused == open {
					t.Errorf("%s %s with Authorization %q: status %d", method, path, authorization, w.Code)
				} else if refused && !strings.HasPrefix(w.Header().Get("WWW-Authenticate"), "Basic ") {
					t.Errorf("%s %s: a browser would not ask for a password", method, path)
				}
			}
		}
	}
	if asked < 20 {
		t.Errorf("only %d operations were found", asked)
	}
	for _, authorization := range []string{"Bearer right", "bearer right", "Basic eDpyaWdodA=="} { // x:right
		if w := status(http.MethodGet, api.PathCluster, authorization); w.Code == http.StatusUnauthorized {
			t.Errorf("%q is refused", authorization)
		}
	}
}

// memoryTokens is a Tokens in memory.
type memoryTokens struct {
	mu    sync.Mutex
	byKey map[[32]byte]api.Token
}

func (*memoryTokens) NextPrincipal(context.Context, string) (string, error) { return "", nil }

func (m *memoryTokens) CreateToken(_ context.Context, hash [32]byte, _ string, t api.Token, ttl time.Duration) (api.Token, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t.ID, t.ExpiresInMs = hex.EncodeToString(hash[:8]), ttl.Milliseconds()
	m.byKey[hash] = t
	return t, nil
}

func (m *memoryTokens) FindToken(_ context.Context, hash [32]byte) (api.Token, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t, ok := m.byKey[hash]
	if !ok {
		return t, api.ErrNotFound
	}
	return t, nil
}

func (m *memoryTokens) Tokens(context.Context) ([]api.Token, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.byKey)), nil
}

func (*memoryTokens) LimitToken(context.Context, string, int64) (api.Token, error) {
	return api.Token{}, api.ErrNotFound
}

func (m *memoryTokens) RevokeToken(_ context.Context, id string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := len(m.byKey)
	maps.DeleteFunc(m.byKey, func(_ [32]byte, t api.Token) bool { return t.ID == id })
	if len(m.byKey) == n {
		return api.ErrNotFound
	}
	return nil
}

// TestRights sends requests with tokens of different rights. Status 0 stands for any but 401 and 403.
func TestRights(t *testing.T) {
	s, err := server.New(server.Config{Authenticate: func(c string) bool { return c == "operator" }}, newFakeStore(),
		server.WithTokens(&memoryTokens{byKey: make(map[[32]byte]api.Token)}))
	if err != nil {
		t.Fatal(err)
	}
	ask := func(token, method, target, body string, header ...string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, target, strings.NewReader(body))
		r.Header.Set("Authorization", "Bearer "+token)
		for i := 0; i < len(header); i += 2 {
			r.Header.Set(header[i], header[i+1])
		}
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		return w
	}
	create := func(body string) api.Token {
		w := ask("operator", "POST", api.PathTokens, body)
		var token api.Token
		if err := json.Unmarshal(w.Body.Bytes(), &token); err != nil || w.Code != http.StatusCreated || len(token.Token) < 40 {
			t.Fatalf("%s: %d %s", body, w.Code, w.Body)
		}
		return token
	}
	shop := create(`{"name":"shop","read":["shop/"],"write":["shop/cart/"]}`)
	monitor := create(`{"name":"prometheus","monitor":true}`)
	admin := create(`{"name":"boss","admin":true,"ttl":"1h"}`)
	for _, c := range []struct {
		token                *api.Token
		method, target, body string
		want                 int
	}{
		{&shop, "GET", "/v1/kv/shop/a", "", 0},
		{&shop, "GET", "/v1/kv/shop%2Fa", "", 0},
		{&shop, "GET", "/v1/kv/shopping", "", 403},
		{&shop, "HEAD", "/v1/kv/other", "", 403},
		{&shop, "PUT", "/v1/kv/shop/cart/1", "x", 0},
		{&shop, "PUT", "/v1/kv/shop/a", "x", 403},
		{&shop, "DELETE", "/v1/kv/shop/a", "", 403},
		{&shop, "GET", "/v1/kv?prefix=shop/", "", 0},
		{&shop, "GET", "/v1/kv?prefix=shop/x&keys_only=true", "", 0},
		{&shop, "GET", "/v1/kv?start=shop/a&end=shop/b", "", 0},
		{&shop, "GET", "/v1/kv", "", 403},
		{&shop, "GET", "/v1/kv?prefix=sho", "", 403},
		{&shop, "GET", "/v1/kv?start=shop/", "", 403},
		{&shop, "GET", "/v1/kv?start=shop/&end=shoq", "", 403},
		{&shop, "GET", "/v1/watch?prefix=", "", 403},
		{&shop, "GET", "/v1/watch?prefix=sho&initial=true", "", 403},
		{&shop, "GET", "/v1/watch?key=shop&initial=true", "", 403},
		{&shop, "GET", "/v1/watch?key=shop/a&initial=true", "", 0},
		{&shop, "GET", "/v1/locks/shop/l", "", 0},
		{&shop, "POST", "/v1/locks/shop/l", "{}", 403},
		{&shop, "POST", "/v1/locks/shop/cart/l", "{}", 0},
		{&shop, "GET", api.PathCluster, "", 0},
		{&shop, "GET", api.PathSelf, "", 0},
		{&shop, "GET", api.PathMetrics, "", 403},
		{&shop, "GET", api.PathTokens, "", 403},
		{&shop, "POST", "/v1/admin/nodes/1/drain", "", 403},
		{&shop, "GET", "/v1/admin/lost", "", 403},
		{&shop, "DELETE", "/v1/admin/lost/0-0", "", 403},
		{&monitor, "GET", api.PathMetrics, "", 0},
		{&monitor, "GET", api.PathMoves, "", 0},
		{&monitor, "GET", "/v1/kv/a", "", 403},
		{&monitor, "GET", "/v1/kv?limit=1", "", 403},
		{&monitor, "POST", api.PathTokens, "{}", 403},
		{&monitor, "PUT", api.PathTokens + "/1/limit", `{"max_work":0}`, 403},
		{&admin, "GET", "/v1/kv/a", "", 0},
		{&admin, "GET", api.PathTokens, "", 0},
	} {
		w := ask(c.token.Token, c.method, c.target, c.body)
		refused := w.Code == http.StatusForbidden || w.Code == http.StatusUnauthorized
		if refused != (c.want == 403) {
			t.Errorf("%s: %s %s: %d %s", c.token.Name, c.method, c.target, w.Code, w.Body)
		}
	}
	if w := ask(shop.Token, "PUT", "/v1/kv/shop/cart/1", "x", "If-Match", `"1"`); w.Code == http.StatusForbidden {
		t.Errorf("a condition on a key that may be read: %d", w.Code)
	}

	// A cursor of a listing of everything is no way around the prefix.
	for _, key := range []string{"a", "shop/a", "z"} {
		ask("operator", "PUT", "/v1/kv/"+key, "x")
	}
	var page struct {
		Next string `json:"next_cursor"`
	}
	if err := json.Unmarshal(ask("operator", "GET", "/v1/kv?limit=1", "").Body.Bytes(), &page); err != nil || page.Next == "" {
		t.Fatalf("no cursor: %v", err)
	}
	if w := ask(shop.Token, "GET", "/v1/kv?prefix=bank/", ""); !strings.Contains(w.Body.String(), `begins at \"bank/\"`) {
		t.Errorf("a refused listing does not name its range: %s", w.Body)
	}
	if w := ask(shop.Token, "GET", "/v1/kv?cursor="+page.Next, ""); w.Code != http.StatusForbidden {
		t.Errorf("a cursor of all keys: %d %s", w.Code, w.Body)
	}

	if w := ask("operator", "DELETE", api.PathTokens+"/"+shop.ID, ""); w.Code != http.StatusNoContent {
		t.Errorf("revoke: %d %s", w.Code, w.Body)
	}
	if w := ask("operator", "DELETE", api.PathTokens+"/"+shop.ID, ""); w.Code != http.StatusNotFound {
		t.Errorf("revoke again: %d", w.Code)
	}
	for _, body := range []string{`{}`, `{"name":"x"}`, `{"name":"x","admin":true,"ttl":"soon"}`, `{"name":"x","root":true}`, `[]`, ``} {
		if w := ask("operator", "POST", api.PathTokens, body); w.Code != http.StatusBadRequest {
			t.Errorf("%s: %d", body, w.Code)
		}
	}
	w := ask("operator", "POST", api.PathTokens, `{"name":"x","admin":true} {}`)
	if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "goes on after its JSON object") {
		t.Errorf("data after the object: %d %s", w.Code, w.Body)
	}
}
