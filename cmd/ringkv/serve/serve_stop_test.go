//go:build unix

package serve

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/ringkv/ringkv/internal/test/freeport"
)

// A client never sends the body of its request. The node must not report that as its own failure, which would be exit code 1.
func TestStopSucceedsIfOnlyRequestsAreCutOff(t *testing.T) {
	t.Parallel()
	addrs := freeport.Addrs(t, 3)
	var cfg Config
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	cfg.Flags(fs)
	if err := fs.Parse([]string{
		"--name=n1", "--partitions=1", "--data-dir", t.TempDir(), "--http", addrs[0], "--peer", addrs[1], "--gossip", addrs[2],
	}); err != nil {
		t.Fatal(err)
	}
	cfg.Stderr = io.Discard
	n, err := StartNode(t.Context(), cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("tcp", cfg.HTTP)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, "PUT /v1/kv/a HTTP/1.1\r\nHost: "+cfg.HTTP+"\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n")
	if status, err := bufio.NewReader(conn).ReadString('\n'); !strings.HasPrefix(status, "HTTP/1.1 100 ") {
		t.Errorf("the node does not wait for the body: %q, %v", status, err)
	}
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if err := n.Stop(over); err != nil {
		t.Errorf("Stop: %v", err)
	}
}
