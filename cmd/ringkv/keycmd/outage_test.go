package keycmd

import (
	"context"
	"io"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// The only node stops after a second, and the command is interrupted 10 s later.
func TestEndlessCommandsWarnOfAnOutage(t *testing.T) {
	const (
		text   = `^ringkv: warning: no node has served a request .* Still trying \S+; .* --node\n$`
		asJSON = `^\{"warning":"no node has served a request .*"\}\n$`
	)
	for name, c := range map[string]struct {
		command func(*app) *cobra.Command
		args    []string
		want    string
	}{
		"tail":          {(*app).tailCommand, []string{"{j}", "--follow"}, text},
		"tail as JSON":  {(*app).tailCommand, []string{"{j}", "--follow", "--json"}, asJSON},
		"watch":         {(*app).watchCommand, []string{"k"}, text},
		"watch as JSON": {(*app).watchCommand, []string{"k", "--json"}, asJSON},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			node := testnet.Serve(t, clienttest.NewHandler("127.0.0.1:1"))
			var stderr testlog.Log
			cfg := client.Config{HTTPClient: &http.Client{Transport: testnet.Transport(t)}}
			cmd := c.command(&app{App: &cli.App{Stdout: io.Discard, Stderr: &stderr, Timeouts: cfg}})
			cmd.SetArgs(append(c.args, "--node", node.Listener.Addr().String()))
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			time.AfterFunc(time.Second, func() {
				_ = node.Listener.Close()
				node.CloseClientConnections()
			})
			time.AfterFunc(11*time.Second, interrupt)
			if err := cmd.ExecuteContext(ctx); err != nil || !regexp.MustCompile(c.want).MatchString(stderr.String()) {
				t.Errorf("it returned %v, and printed %q", err, stderr.String())
			}
		})
	}
}
