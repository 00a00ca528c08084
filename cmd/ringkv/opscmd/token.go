package opscmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) tokenCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Create, list, limit and revoke access tokens",
		Long: `Create, list, limit and revoke the access tokens of a cluster that runs with
--secret-file. Give each program its own token, with only the permissions that
it needs. These commands need --secret-file, or a token with the permission
"admin".

To replace a token, create one with the same name. Tokens with the same name
share their idempotency keys.`,
		Example: cli.Examples("ringkv token create shop --read shop/ --write shop/ > shop.token",
			"ringkv token create prometheus --monitor > prometheus.token", "ringkv token list", "ringkv token revoke 3f1c9a6b2d7e8054"),
		Args: cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(a.tokenCreateCommand(), a.tokenListCommand(), a.tokenLimitCommand(), a.tokenRevokeCommand())
	return cmd
}

func (a *app) tokenCreateCommand() *cobra.Command {
	var (
		r   api.TokenRequest
		ttl time.Duration
	)
	permissions := []keyPermission{{"read", &r.Read, &r.ReadAll}, {"write", &r.Write, &r.WriteAll}, {"append", &r.Append, &r.AppendAll}}
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "create NAME",
		Short: "Create an access token and print it",
		Long: `Create an access token and print it. The token is shown only once, because the
cluster stores only its hash. For all keys instead of a prefix, use --read-all,
--write-all or --append-all.

With --append and without --write, a token can add entries to journals, but
cannot change, delete or expire them. An append adds 1 to whatever number its
key has and returns the sum, so keep balances outside of that prefix.

With --backup, a token can run "ringkv backup" and "ringkv archive run". It
cannot write or restore keys, but it can read all of them through a backup.`,
		Example: cli.Examples("ringkv token create shop --read shop/ --write shop/ --ttl 720h > shop.token",
			"ringkv token create till --append ledger/ > till.token", "ringkv token create archiver --backup > archive.token"),
		Args: cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, p := range permissions {
				if err := p.check(); err != nil {
					return cli.UsageError(cmd, err)
				}
			}
			if granted := r.AsPrefixes(); len(granted.Read)+len(granted.Write)+len(granted.Append) == 0 && !r.Monitor && !r.Backup && !r.Admin {
				return cli.UsageError(cmd, errors.New("the token would have no permission: add --read, --write, --append, --monitor, --backup or --admin"))
			}
			if cmd.Flags().Changed("ttl") && ttl == 0 {
				return cli.UsageError(cmd, errors.New("--ttl 0: want more than 0; without --ttl, the token does not expire"))
			}
			r.Name = args[0]
			if ttl != 0 {
				r.TTL = ttl.String()
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				token, err := c.CreateToken(ctx, r)
				if err != nil {
					return err
				}
				return a.PrintResult(&token, "%s\n", token.Token)
			})
		},
	})
	cmd.Flags().StringArrayVar(&r.Read, "read", nil, "prefix of keys and locks that the token may read; repeatable")
	cmd.Flags().StringArrayVar(&r.Write, "write", nil, "prefix of keys and locks that the token may write; repeatable")
	cmd.Flags().StringArrayVar(&r.Append, "append", nil, "prefix of journals to which the token may append; repeatable")
	for _, p := range permissions {
		cmd.Flags().BoolVar(p.all, p.name+"-all", false, "like --"+p.name+", for all keys")
	}
	cmd.Flags().BoolVar(&r.Monitor, "monitor", false, "allow the token to read metrics and health")
	cmd.Flags().BoolVar(&r.Backup, "backup", false, "allow the token to take backups of all data, and to run an archiver")
	cmd.Flags().BoolVar(&r.Admin, "admin", false, "grant all permissions")
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "time until the token expires (default: never)")
	cmd.Flags().Var((*maxWork)(&r.MaxWork), "max-work", "units of work a second that each node allows the token (default: no limit)")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON, with the token's id")
	return cmd
}

// keyPermission is a permission that token create grants for some prefixes, or for all keys.
type keyPermission struct {
	name     string // of the flag for a prefix
	prefixes *[]string
	all      *bool
}

// check refuses a prefix beside the flag for all keys.
func (p keyPermission) check() error {
	if *p.all && len(*p.prefixes) > 0 {
		return fmt.Errorf("--%s-all covers every key, so --%[1]s would not limit the token: leave one out", p.name)
	}
	return nil
}

func (a *app) tokenListCommand() *cobra.Command {
	cmd := a.ClientCommand(&cobra.Command{
		Use:     "list",
		Short:   "List the access tokens",
		Example: cli.Examples("ringkv token list"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: a.Run(func(ctx context.Context, c *client.Client, _ []string) error {
			tokens, err := c.Tokens(ctx)
			if err != nil {
				return err
			}
			return a.PrintResult(&api.Tokens{Tokens: tokens}, "%s", tokenTable(tokens))
		}),
	})
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON")
	return cmd
}

// tokenTable has new columns last, so that scripts find the released ones at their positions.
func tokenTable(tokens []api.Token) string {
	return cli.Table("ID\tNAME\tREAD\tWRITE\tRIGHTS\tEXPIRES IN\tMAX WORK\tAPPEND\n", tokens, tokenLine)
}

func tokenLine(t *api.Token) string {
	prefixes := func(list []string) string {
		if slices.Contains(list, "") {
			return "(all)"
		}
		return orDash(strings.Join(list, " "))
	}
	var rights []string
	if t.Monitor {
		rights = append(rights, "monitor")
	}
	if t.Backup {
		rights = append(rights, "backup")
	}
	if t.Admin {
		rights = append(rights, "admin")
	}
	expires := "-"
	if t.ExpiresInMs > 0 {
		expires = (time.Duration(t.ExpiresInMs) * time.Millisecond).Round(time.Second).String()
	}
	cells := []string{
		t.ID, orDash(t.Name), prefixes(t.Read), prefixes(t.Write), orDash(strings.Join(rights, " ")), expires,
		limitText(t.MaxWork), prefixes(t.Append),
	}
	return strings.Join(cells, "\t")
}

func (a *app) tokenRevokeCommand() *cobra.Command {
	return a.ClientCommand(&cobra.Command{
		Use:     "revoke ID",
		Short:   "Revoke an access token",
		Long:    "Revoke an access token. Nodes that reach the metadata majority refuse it within 5 s. ringkv token list shows the ids.",
		Example: cli.Examples("ringkv token revoke 3f1c9a6b2d7e8054"),
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		RunE:    a.Run(func(ctx context.Context, c *client.Client, args []string) error { return c.RevokeToken(ctx, args[0]) }),
	})
}
