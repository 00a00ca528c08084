package opscmd

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/secret"
)

func (a *app) secretCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "secret FILE",
		Short: "Create the secret that secures a cluster",
		Long: `Write a new random secret to FILE, which only its owner can read. Copy the file to
each machine of the cluster, and name it with "serve --secret-file".

Keep a copy in a safe place. The file grants all permissions in the cluster.`,
		Example:           cli.Examples("ringkv secret cluster.secret", "ringkv serve --secret-file cluster.secret", "ringkv secret status --secret-file cluster.secret"),
		Args:              cli.UsageArgs(cobra.ExactArgs(1)),
		ValidArgsFunction: cli.CompleteFiles,
		RunE: func(_ *cobra.Command, args []string) error {
			s, err := secret.Create(args[0])
			if err != nil {
				return err
			}
			return a.Printf("%s has the new secret %s\n", args[0], s.ID())
		},
	}
	cmd.AddCommand(a.secretStatusCommand())
	return cmd
}

func (a *app) secretStatusCommand() *cobra.Command {
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "status",
		Short: "Show which node has which secret, and the next step",
		Long: `Show the IDs of the secrets that each node accepts and signs with. Also show the
next step to replace a secret, or to turn security on or off.

With --secret-file, the command works at every step of such a change. It tries
each secret in the file, and then a connection without TLS.`,
		Example: cli.Examples("ringkv secret status --secret-file cluster.secret"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cluster, err := a.clusterAtAnyStep(cmd)
			if err != nil {
				return err
			}
			nodes := securityOf(&cluster)
			next := nextStep(nodes)
			return a.PrintResult(map[string]any{"nodes": nodes, "next": next}, "%s\n%s\n",
				cli.Table("NAME\tSECURITY\tSIGNS WITH\tALSO ACCEPTS\n", nodes, (*nodeSecurity).line), strings.Join(next, "\n"))
		},
	})
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON")
	return cmd
}

// clusterAtAnyStep returns the cluster as a node describes it that may know only some of the secrets in the file, or none.
func (a *app) clusterAtAnyStep(cmd *cobra.Command) (api.Cluster, error) {
	var cluster api.Cluster
	ask := func(ctx context.Context, c *client.Client) (err error) {
		cluster, err = c.Cluster(ctx)
		return err
	}
	timeout, err := cli.TimeoutOf(cmd)
	if err != nil {
		return cluster, err
	}
	first := a.WithTimeout(cmd, timeout, ask)
	path := a.SecretPath()
	if first == nil || path == "" {
		return cluster, first
	}
	secrets, err := secret.Read(path)
	if err != nil {
		return cluster, first
	}
	cfg := a.Timeouts
	cfg.Nodes, cfg.Direct, cfg.MaxAttempts = a.Addrs(), true, len(a.Addrs())
	for i := range len(secrets) + 1 {
		cfg.TLS, cfg.Token = nil, ""
		if i < len(secrets) {
			cfg.TLS, cfg.Token = secret.ClientTLS(secrets), secrets[i].Operator()
		}
		c, err := client.New(cfg)
		if err != nil {
			return cluster, errors.Join(first, err)
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
		err = ask(ctx, c)
		cancel()
		_ = c.Close()
		if err == nil {
			return cluster, nil
		}
	}
	return cluster, first
}
