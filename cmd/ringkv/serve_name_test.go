//go:build unix

package main

import (
	"context"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/serve"
)

// endedNode is a node that tells serve to stop it at once.
type endedNode struct{ serve.Node }

func (endedNode) Err() error { return nil }

func (endedNode) Done() <-chan struct{} {
	done := make(chan struct{})
	close(done)
	return done
}

// The default of --name is the host name, which is another one in each container. The first start here stands for an earlier container.
func TestServeKeepsTheStoredName(t *testing.T) {
	start := func(ctx context.Context, cfg serve.Config, log *slog.Logger) (serve.Node, error) {
		n, err := serve.StartNode(ctx, cfg, log)
		return endedNode{n}, err
	}
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	used, empty := t.TempDir(), t.TempDir()
	for _, c := range []struct {
		dir, name string
		code      int
		want      string
	}{
		{used, "39c3ada098cc", cli.ExitOK, `"node is up" name=39c3ada098cc `},
		{used, "", cli.ExitOK, `"node is up" name=39c3ada098cc `},
		{used, host, cli.ExitError, `belongs to node "39c3ada098cc"`},
		{empty, "", cli.ExitOK, `"node is up" name=` + host + " "},
	} {
		code, said := serveWith(start, []string{"RINGKV_NAME=" + c.name},
			"--partitions=1", "--data-dir", c.dir, "--http", at(freePair()), "--peer", at(freePair()), "--gossip", at(freePair()))
		if code != c.code || !strings.Contains(said, c.want) {
			t.Errorf("with the name %q: exit code %d, want %d and %s:\n%s", c.name, code, c.code, c.want, said)
		}
	}
}
