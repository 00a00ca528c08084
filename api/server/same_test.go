package server_test

import (
	"bufio"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// TestSameByNetHTTPAlone sends requests to a running Server, which serves most of them without net/http, and to its handler
// behind net/http. It shows that the responses are the same.
func TestSameByNetHTTPAlone(t *testing.T) {
	testnet.Real(t)
	served := listen(t, sameServer(t))
	plain := testnet.Serve(t, sameServer(t)).Listener.Addr().String()
	for _, c := range []call{
		{method: "GET", target: "/v1/kv/a"},
		{method: "HEAD", target: "/v1/kv/a"},
		{method: "PUT", target: "/v1/kv/a", body: "value"},
		{method: "PUT", target: "/v1/kv/a?ttl=1m", body: "<html>", header: []string{"Content-Type: text/html"}},
		{method: "PUT", target: "/v1/kv/a", body: "value", header: []string{`If-Match: "1"`, `If-Match: "7"`}},
		{method: "PUT", target: "/v1/kv/packed", body: "\x1f\x8b", header: []string{"Content-Type: text/css", "Content-Encoding: gzip"}},
		{method: "PUT", target: "/v1/kv/packed", body: "\x1f\x8b", header: []string{`Content-Encoding: "`}},
		{method: "GET", target: "/v1/kv/packed"},
		{method: "HEAD", target: "/v1/kv/packed"},
		{method: "GET", target: "/v1/kv/packed", header: []string{`If-None-Match: *`}},
		{method: "DELETE", target: "/v1/kv/nothing"},
		{method: "PUT", target: "/v1/kv/empty"},
		{method: "GET", target: "/v1/kv/a"},
		{method: "HEAD", target: "/v1/kv/a"},
		{method: "GET", target: "/v1/kv/a", header: []string{`If-None-Match: "2"`}},
		{method: "GET", target: "/v1/kv/a", header: []string{"If-None-Match:"}},
		{method: "GET", target: "/v1/kv/a?consistency=never"},
		{method: "GET", target: "/v1/kv/large"},
		{method: "HEAD", target: "/v1/kv/large"},
		{method: "GET", target: "/v1/kv/" + strings.Repeat("k", api.MaxKeyBytes+1)},
		{method: "GET", target: "/v1/kv/"},
		{method: "POST", target: "/v1/kv/a"},
		{method: "GET", target: "/v1/kv"},
		{method: "GET", target: "/v1/kv", header: []string{"Accept: application/x-ndjson"}},
		{method: "DELETE", target: "/v1/kv/a"},
		{method: "PATCH", target: "/v1/kv/a", body: `[]`},
		{method: "PATCH", target: "/v1/kv/a", body: `[]`, header: []string{"Content-Type: application/json-patch+json"}},
		{method: "POST", target: "/v1/txn", body: `{"then":[{"op":"delete","key":"a"}]}`, header: []string{"Idempotency-Key: i"}},
		{method: "POST", target: "/v1/txn", body: `{`},
		{method: "GET", target: "/v1/txn"},
		{method: "GET", target: "/v1/txn/t1"},
		{method: "GET", target: "/v1/txn/unknown"},
		{method: "POST", target: "/v1/locks/a", body: `{"owner":"w"}`},
		{method: "GET", target: "/v1/locks/a"},
		{method: "PUT", target: "/v1/locks/a?token=1"},
		{method: "DELETE", target: "/v1/locks/a?token=1"},
		{method: "GET", target: "/v1/cluster"},
		{method: "HEAD", target: "/v1/ring"},
		{method: "GET", target: "/v1/ring/locate?key=a"},
		{method: "GET", target: "/v1/ring/nothing"},
		{method: "GET", target: "/v1/watch"},
		{method: "GET", target: "/healthz"},
		{method: "GET", target: "/openapi.yaml"},
		{method: "GET", target: "/nothing"},
	} {
		got, gotBody := ask(t, served, c)
		want, wantBody := ask(t, plain, c)
		if !reflect.DeepEqual(got, want) || gotBody != wantBody {
			t.Errorf("%s %.60s is answered with\n%+v\n%.300s\nwhere net/http alone says\n%+v\n%.300s", c.method, c.target, got, gotBody, want, wantBody)
		}
	}
}

func sameServer(t *testing.T) *server.Server {
	store := newFakeStore()
	store.items["large"] = itemOf("large", make([]byte, 100_000), 1)
	return newServer(t, server.Config{ReadHeaderTimeout: time.Minute}, store, server.WithTransactor(&fakeTxns{}))
}

// ask sends c on its own connection, and returns the response without its date.
func ask(t *testing.T, addr string, c call) (http.Response, string) {
	t.Helper()
	text := c.method + " " + c.target + " HTTP/1.1\r\nHost: x\r\n"
	for _, line := range c.header {
		text += line + "\r\n"
	}
	if c.body != "" {
		text += "Content-Length: " + strconv.Itoa(len(c.body)) + "\r\n"
	}
	conn := dial(t, addr)
	defer conn.Close()
	resp, body := exchange(t, conn, bufio.NewReader(conn), c.method, text+"\r\n"+c.body)
	if resp.Header.Get("Date") == "" {
		t.Errorf("%s %s: no date", c.method, c.target)
	}
	resp.Header.Del("Date")
	resp.Body, resp.Request = nil, nil
	return *resp, body
}
