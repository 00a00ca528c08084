package keycmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/keyformat"
)

func (a *app) groupCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "group",
		Short: "List, create, repair and delete consumer groups",
		Long: `List, create, repair and delete consumer groups.

POSITIONS names a group by the folder of its positions, such as points/at/, as
in the call of Consume in Go or Python. Commands that change a group print their
plan, and ask. All can be repeated after an interruption.

"ringkv journal list" shows how far a group is in each journal.`,
		Example: cli.Examples("ringkv group list", "ringkv group skip points/at/ '{7}'"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(a.groupListCommand(), a.groupCreateCommand(), a.groupSkipCommand(), a.groupDeleteCommand())
	return cmd
}

// groupRun is one run of a command that changes a group.
type groupRun struct {
	*app
	c *client.Client

	positions string
	names     []string         // the further arguments
	stored    *keyformat.Group // nil if the group does not exist
	yes       bool
}

// groupChange completes a command whose first argument is the group that it changes. check, which may be nil, refuses wrong usage.
func (a *app) groupChange(cmd *cobra.Command, check func(args []string) error, run func(context.Context, *groupRun) error) *cobra.Command {
	r := &groupRun{app: a}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r.positions, r.names = args[0], args[1:]
		if !strings.HasSuffix(r.positions, "/") {
			return cli.UsageError(cmd, fmt.Errorf(`POSITIONS is %q: it must name a folder, and end with "/"`, r.positions))
		}
		if check != nil {
			if err := check(args); err != nil {
				return cli.UsageError(cmd, err)
			}
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) (err error) {
			r.c = c
			r.stored, err = readGroup(ctx, c, r.positions)
			if err == nil && (r.stored == nil || r.stored.ID == "") { // nothing shows yet that the cluster has finished its upgrade
				if _, err := c.Groups(ctx); errors.Is(err, client.ErrUpgradePending) {
					return err
				}
			}
			if err != nil {
				return err
			}
			return run(ctx, r)
		})
	}
	cmd.Flags().BoolVar(&r.yes, "yes", false, "do not ask for confirmation")
	return a.StreamCommand(cmd)
}

// readGroup returns the group with these positions; nil if there is none. Unlike the list of all groups, it works during an upgrade.
func readGroup(ctx context.Context, c *client.Client, positions string) (*keyformat.Group, error) {
	item, err := c.Get(ctx, positions+keyformat.GroupJournals)
	if errors.Is(err, client.ErrNotFound) {
		return nil, nil
	}
	g, exists, _ := keyformat.GroupAt(positions+keyformat.GroupJournals, item.ContentType, item.Value) // a damaged group can be deleted
	if err != nil || !exists {
		return nil, err
	}
	return &g, nil
}

func (r *groupRun) unknown() error {
	return fmt.Errorf(`group %q: %w; "ringkv group list" shows the groups`, r.positions, client.ErrNotFound)
}

func (r *groupRun) hasKeys(ctx context.Context, prefix string) (bool, error) {
	item, err := firstOf(r.c.List(ctx, client.ListOptions{Prefix: prefix, KeysOnly: true, Limit: 1}))
	return item.Key != "", err
}

// confirm prints a plan, and asks.
func (r *groupRun) confirm(ctx context.Context, plan string) error {
	if err := r.Printf("%s", plan); err != nil || r.yes {
		return err
	}
	return r.Confirm(ctx, "Continue?")
}
