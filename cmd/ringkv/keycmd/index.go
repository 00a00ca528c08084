package keycmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) indexCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "index",
		Short: "Create, list and drop indexes of JSON fields",
		Long: `An index orders the keys below a prefix, its records, by fields of their JSON
values. The cluster maintains it with every write. "ringkv query" reads it.`,
		Example: cli.Examples("ringkv index create due --prefix orders/ --field /due:time", "ringkv index list", "ringkv index drop due"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(a.indexCreateCommand(), a.indexListCommand(), a.indexDropCommand())
	return cmd
}

// describeIndex returns what an index orders. It names each type, because a forgotten one means text.
func describeIndex(x *api.Index) string {
	records := "the keys below " + plain(x.Prefix)
	if x.Prefix == "" {
		records = "all keys"
	}
	fields := make([]string, len(x.Fields))
	for i, f := range x.Fields {
		fields[i] = fmt.Sprintf("%s (%s)", plain(f.Field), f.Type)
	}
	return records + " by " + strings.Join(fields, ", ")
}

// listedIndex returns the index with a name, or nil if the node does not list it.
func listedIndex(ctx context.Context, c *client.Client, name string) (x *api.IndexStatus, _ error) {
	all, err := c.Indexes(ctx)
	if i := slices.IndexFunc(all, func(s api.IndexStatus) bool { return s.Name == name }); i >= 0 {
		x = &all[i]
	}
	return x, err
}

// predatesTotals reports whether the cluster is below feature level 18, or the node is of 0.9.0. It asks by a query of an index, which needs
// no further permission.
func predatesTotals(ctx context.Context, c *client.Client, index string) bool {
	probe := client.QueryOptions{Misfits: true, OnMisfits: api.MisfitsReport, Limit: 1, KeysOnly: true, Timeout: cli.DefaultTimeout}
	_, _, err := c.QueryPage(ctx, index, probe)
	return errors.Is(err, api.ErrUpgradePending)
}

func (a *app) indexDropCommand() *cobra.Command {
	return a.ClientCommand(&cobra.Command{
		Use:        "drop NAME",
		SuggestFor: []string{"delete", "remove", "rm"},
		Short:      "Drop an index",
		Long: `Drop an index. No record is deleted. Within 5 seconds, queries of the index fail
on all nodes. To get it back, create it again and wait for its build.

The command succeeds even if there is no such index. It needs the permission
admin.`,
		Example: cli.Examples("ringkv index drop due"),
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		RunE:    a.Run(func(ctx context.Context, c *client.Client, args []string) error { return a.dropIndex(ctx, c, args[0]) }),
	})
}

// dropIndex prints the definition that it has dropped, so that a mistake can be undone.
func (a *app) dropIndex(ctx context.Context, c *client.Client, name string) error {
	x, err := listedIndex(ctx, c, name)
	if err != nil {
		return err
	}
	if err := c.DropIndex(ctx, name); err != nil {
		return err
	}
	if x == nil {
		a.Note(`there was no index %s; "ringkv index list" shows the indexes`, name)
		return nil
	}
	return a.Printf("dropped %s, which ordered %s\n", name, describeIndex(&x.Index))
}
