package transport_test

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ringkv/ringkv/internal/feature"
)

func TestClientAtPeerPortIsToldSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newNetwork()
		start(t, net.config(2, "b")).SetClusterLevel(feature.Oldest)
		conn, err := net.dial(t.Context(), "", "b")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		io.WriteString(conn, "GET /v1/kv/a HTTP/1.1\r\nHost: b\r\n\r\n")
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		if body, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusUpgradeRequired || !strings.Contains(string(body), "use its --http address") {
			t.Errorf("%s: %s", resp.Status, body)
		}
	})
}
