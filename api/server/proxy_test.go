package server_test

import (
	"cmp"
	"mime"
	"net/http"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
)

// TestCacheControl shows that caches may store nothing, not even values: the next cluster at the same address repeats the ETags.
func TestCacheControl(t *testing.T) {
	s := newServer(t, server.Config{}, newFakeStore(), server.WithTransactor(&fakeTxns{}))
	put(t, s, "/v1/kv/a", "x")
	for _, c := range []struct {
		call
		want string
	}{
		{call{method: "GET", target: "/v1/kv/a"}, "no-store"},
		{call{method: "HEAD", target: "/v1/kv/a"}, "no-store"},
		{call{method: "GET", target: "/v1/kv/a", header: []string{`If-None-Match: "1"`}}, "no-store"},
		{call{method: "GET", target: "/v1/kv/a", header: []string{`If-Match: "2"`}}, "no-store"},
		{call{method: "GET", target: "/v1/kv/none"}, "no-store"},
		{call{method: "PUT", target: "/v1/kv/b"}, "no-store"},
		{call{method: "DELETE", target: "/v1/kv/b"}, "no-store"},
		{call{method: "GET", target: "/v1/kv"}, "no-store"},
		{call{method: "GET", target: "/v1/kv", header: []string{"Accept: application/x-ndjson"}}, "no-store"},
		{call{method: "GET", target: "/v1/cluster"}, "no-store"},
		{call{method: "GET", target: "/v1/ring"}, "no-store"},
		{call{method: "GET", target: "/v1/ring/locate?key=a"}, "no-store"},
		{call{method: "POST", target: "/v1/txn", body: `{"then":[{"op":"get","key":"a"}]}`}, "no-store"},
		{call{method: "GET", target: "/v1/txn/t1"}, "no-store"},
		{call{method: "GET", target: "/healthz"}, "no-store"},
		{call{method: "GET", target: "/metrics"}, "no-store"},
		{call{method: "GET", target: "/openapi.yaml"}, "no-store"},
		{call{method: "GET", target: "/nothing"}, "no-store"},
	} {
		if got := do(t, s, c.call).Header()["Cache-Control"]; len(got) != 1 || got[0] != c.want {
			t.Errorf("%s %s %s: Cache-Control %q, want %q", c.method, c.target, c.header, got, c.want)
		}
	}
}

// A proxy that compresses alters the ETag. Its client must learn why its If-Match never holds.
func TestAlteredTagIsExplained(t *testing.T) {
	const (
		failed = "condition failed: the key has version 1"
		weak   = failed + `; a weak tag never matches in If-Match: a proxy that compresses has probably weakened the ETag, so send "1", without W/`
		coded  = failed + `; a tag that ends in -gzip never matches: a proxy that compresses has probably changed the ETag, so send "1" in If-Match`
	)
	s := newServer(t, server.Config{}, newFakeStore())
	put(t, s, "/v1/kv/a", "x")
	for header, want := range map[string]string{
		`If-Match: W/"1"`:      weak,
		`If-Match: "7", W/"1"`: weak,
		`If-Match: "1-gzip"`:   coded,
		`If-Match: W/"1-gzip"`: coded,
		`If-Match: "7"`:        failed,
		`If-Match: "1-other"`:  failed,
	} {
		for _, method := range []string{"GET", "PUT", "DELETE"} {
			p := problem(t, method, do(t, s, call{method: method, target: "/v1/kv/a", header: []string{header}}))
			if p.Status != http.StatusPreconditionFailed || p.Detail != want {
				t.Errorf("%s with %s: %d %q, want 412 %q", method, header, p.Status, p.Detail, want)
			}
		}
	}
	if p := problem(t, "PUT", do(t, s, call{method: "PUT", target: "/v1/kv/a", header: []string{`If-None-Match: W/"1"`}})); p.Detail != failed {
		t.Errorf("a weak tag has matched in If-None-Match, but the detail is %q", p.Detail)
	}
}

func TestContentEncodingIsKept(t *testing.T) {
	for _, c := range []struct {
		name             string
		header           []string
		mediaType, coded string // as given back
	}{
		{"none", []string{"Content-Type: text/css"}, "text/css", ""},
		{"gzip", []string{"Content-Type: text/css", "Content-Encoding: gzip"}, "text/css", "gzip"},
		{"no type", []string{"Content-Encoding: br"}, api.TypeOctetStream, "br"},
		{"two codings", []string{`Content-Type: a/b; c="d"`, "Content-Encoding: gzip, br"}, `a/b; c="d"`, "gzip, br"},
		{"two lines", []string{"Content-Encoding: gzip", "Content-Encoding: br"}, api.TypeOctetStream, "gzip, br"},
		{"identity", []string{"Content-Encoding: identity"}, api.TypeOctetStream, ""},
		{"empty", []string{"Content-Encoding: "}, api.TypeOctetStream, ""},
		{"longest type", []string{"Content-Type: a/" + strings.Repeat("b", 254), "Content-Encoding: " + strings.Repeat("x", 256)}, "a/" + strings.Repeat("b", 254), strings.Repeat("x", 256)},
		{"a coding inside the type", []string{`Content-Type: text/css; ringkv-content-encoding="gzip"`}, "text/css", "gzip"},
		{"copied, and coded otherwise", []string{`Content-Type: text/css; ringkv-content-encoding="gzip"`, "Content-Encoding: br"}, "text/css", "br"},
	} {
		t.Run(c.name, func(t *testing.T) {
			store := newFakeStore()
			s := newServer(t, server.Config{}, store)
			put(t, s, "/v1/kv/a", "x", c.header...)
			// What is stored is still a media type, and the same one. The default type is not stored.
			stored, _, err := mime.ParseMediaType(cmp.Or(store.items["a"].ContentType, api.TypeOctetStream))
			if sent, _, _ := mime.ParseMediaType(c.mediaType); err != nil || stored != sent {
				t.Errorf("stored %q: %v", store.items["a"].ContentType, err)
			}
			for _, method := range []string{"GET", "HEAD"} {
				h := do(t, s, call{method: method, target: "/v1/kv/a"}).Header()
				if h.Get("Content-Type") != c.mediaType || h.Get("Content-Encoding") != c.coded || len(h["Content-Encoding"]) > 1 {
					t.Errorf("%s: %v", method, h)
				}
			}
		})
	}
}

func TestStreamsAreNotBuffered(t *testing.T) {
	s := newServer(t, server.Config{}, newFakeStore())
	w := do(t, s, call{method: "GET", target: "/v1/kv", header: []string{"Accept: application/x-ndjson"}})
	if got := w.Header().Get("X-Accel-Buffering"); got != "no" {
		t.Errorf("a listing: X-Accel-Buffering %q", got)
	}
}

func TestDeleteSaysWhetherTheKeyExisted(t *testing.T) {
	s := newServer(t, server.Config{}, newFakeStore())
	put(t, s, "/v1/kv/a", "x")
	for _, want := range []string{"true", "false"} {
		w := do(t, s, call{method: "DELETE", target: "/v1/kv/a"})
		if got := w.Header().Get(api.HeaderExisted); w.Code != http.StatusNoContent || got != want {
			t.Errorf("%d, %s %q, want %q", w.Code, api.HeaderExisted, got, want)
		}
	}
}
