package server_test

import (
	"bufio"
	"io"
	"net/http"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// Every answer of a member names its cluster, also the 408 of a stop.
func TestFarewellNamesTheCluster(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s, addr := serveNode(t, cluster.Config{Partitions: 4})
		conn := dial(t, addr)
		in := bufio.NewReader(conn)
		next := func() *http.Response {
			resp, err := http.ReadResponse(in, nil)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
			return resp
		}
		if _, err := io.WriteString(conn, "GET /healthz HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		id := next().Header.Get(api.HeaderCluster)
		if err := s.Shutdown(t.Context()); err != nil || id == "" {
			t.Fatalf("cluster %q, %v", id, err)
		}
		if resp := next(); resp.StatusCode != http.StatusRequestTimeout || resp.Header.Get(api.HeaderCluster) != id {
			t.Errorf("status %d with the cluster %q, want 408 with %q", resp.StatusCode, resp.Header.Get(api.HeaderCluster), id)
		}
	})
}
