package opscmd

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/localcluster"
	"github.com/ringkv/ringkv/cmd/ringkv/serve"
)

func (a *app) healthcheckCommand() *cobra.Command {
	var (
		addr  string
		ready bool
	)
	cmd := &cobra.Command{
		Use:   "healthcheck",
		Short: "Check whether a node is alive; for containers",
		Long: `Request /healthz from a node, or /readyz with --ready. The exit code is 0 if the
node responds with status 200, else 1.

The node's address is --http, or else the variable RINGKV_HTTP, which serve uses
too, or else 127.0.0.1:8080.`,
		Example: cli.Examples("ringkv healthcheck", "ringkv healthcheck --http 127.0.0.1:8081 --ready"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			timeout, err := cli.TimeoutOf(cmd)
			if err != nil {
				return err
			}
			tlsConfig, _, err := a.Credentials()
			if err != nil {
				return cli.UsageError(cmd, err)
			}
			path := api.PathHealth
			if ready {
				path = api.PathReady
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			err = localcluster.Probe(ctx, tlsConfig, serve.LocalAddr(cmp.Or(a.OrEnv(addr, "http"), serve.DefaultHTTP)), path)
			return cmp.Or(a.ExplainTLS(err), err)
		},
	}
	cmd.Flags().StringVar(&addr, "http", "", "host:port of the node (env RINGKV_HTTP, default "+serve.DefaultHTTP+")")
	a.AccessFlags(cmd)
	cmd.Flags().BoolVar(&ready, "ready", false, "check whether the node is ready for requests")
	cmd.Flags().Duration("timeout", 3*time.Second, "time limit")
	return cmd
}
