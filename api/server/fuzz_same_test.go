package server_test

import (
	"io"
	"net/http"
	"regexp"
	"testing"

	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// FuzzSameByNetHTTPAlone sends any text to a running Server, and to its handler behind net/http. It shows that both send the
// same responses.
func FuzzSameByNetHTTPAlone(f *testing.F) {
	for _, seed := range []string{
		"PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Type: text/css\r\nContent-Encoding: gzip\r\nContent-Length: 1\r\n\r\nx",
		"GET /v1/kv/a HTTP/1.1\r\nHost: x\r\n\r\n",
		"HEAD /v1/kv/a HTTP/1.1\r\nHost: x\r\nIf-None-Match: *\r\n\r\n",
		"DELETE /v1/kv/a HTTP/1.1\r\nHost: x\r\n\r\nDELETE /v1/kv/a HTTP/1.1\r\nHost: x\r\n\r\n",
		"PUT /v1/kv/a?ttl=1s HTTP/1.0\r\nContent-Length: 1\r\n\r\nx",
		"GET /v1/kv HTTP/1.1\r\nHost: x\r\nAccept: application/x-ndjson\r\n\r\n",
		"GET /v1/ring HTTP/1.1\r\nHost: x\r\n\r\n",
		"GET /v1/kv/a?foo HTTP/1.1\r\nHost: x\r\n\r\n",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		testnet.Virtual(t, func(t *testing.T) {
			served, plain := newServer(t, server.Config{}, newFakeStore()), newServer(t, server.Config{}, newFakeStore())
			for _, s := range []*server.Server{served, plain} {
				put(t, s, "/v1/kv/a", "x", "Content-Type: text/css", "Content-Encoding: gzip")
			}
			alone := &http.Server{Handler: plain, MaxHeaderBytes: 32 << 10, DisableGeneralOptionsHandler: true}
			l := testnet.Listen(t)
			go func() { _ = alone.Serve(l) }()
			defer alone.Shutdown(t.Context())
			if got, want := say(t, listen(t, served), text), say(t, l.Addr().String(), text); got != want {
				t.Errorf("%q is answered with\n%.500s\nwhere net/http alone says\n%.500s", text, got, want)
			}
		})
	})
}

var dateLine = regexp.MustCompile(`\r\nDate: [^\r]*\r\n`)

// say sends text, and returns all responses without their dates, until the server closes the connection.
func say(t *testing.T, addr string, text []byte) string {
	conn := dial(t, addr)
	defer conn.Close()
	// A server that answers and closes before it has read everything may reset the connection: what came counts.
	_, _ = conn.Write(text)
	_ = closeWrite(conn)
	all, _ := io.ReadAll(conn)
	return dateLine.ReplaceAllString(string(all), "\r\n")
}
