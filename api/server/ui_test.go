package server_test

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/api/web"
)

// TestUI shows that the dashboard is served with its policy, and asked for again only if it has changed.
func TestUI(t *testing.T) {
	s := newServer(t, server.Config{}, newFakeStore())
	page := do(t, s, call{method: "GET", target: "/ui/"})
	if page.Code != 200 || !strings.HasPrefix(page.Body.String(), "<!doctype html>") || page.Header().Get("Content-Type") != "text/html; charset=utf-8" {
		t.Errorf("GET /ui/: %d %v %.40s", page.Code, page.Header(), page.Body)
	}
	if got := page.Header().Get("Content-Security-Policy"); got != web.Policy {
		t.Errorf("policy %q", got)
	}
	script := do(t, s, call{method: "GET", target: "/ui/views/now.js"})
	if script.Code != 200 || script.Header().Get("Content-Type") != "text/javascript; charset=utf-8" {
		t.Errorf("GET /ui/views/now.js: %d %v", script.Code, script.Header())
	}
	again := do(t, s, call{method: "GET", target: "/ui/", header: []string{"If-None-Match: " + page.Header().Get("ETag")}})
	if again.Code != 304 || again.Body.Len() != 0 {
		t.Errorf("with its ETag: %d, %d bytes", again.Code, again.Body.Len())
	}
	if w := do(t, s, call{method: "GET", target: "/ui"}); w.Code != 308 || w.Header().Get("Location") != "/ui/" {
		t.Errorf("GET /ui: %d to %q", w.Code, w.Header().Get("Location"))
	}
	if w := do(t, s, call{method: "GET", target: "/"}); w.Code != 302 || w.Header().Get("Location") != "/ui/" {
		t.Errorf("GET /: %d to %q", w.Code, w.Header().Get("Location"))
	}
	for _, target := range []string{"/ui/index.html", "/ui/../web.go", "/ui/views", "/ui/none.js"} {
		if w := do(t, s, call{method: "GET", target: target}); w.Code != 404 {
			t.Errorf("GET %s: %d", target, w.Code)
		}
	}
}
