package keycmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) deleteCommand() *cobra.Command {
	var (
		cond   conditions
		prefix string
		yes    bool
		dryRun bool
	)
	cmd := a.ClientCommand(&cobra.Command{
		Use:     "delete KEY | --prefix PREFIX",
		Aliases: []string{"del", "rm"},
		Short:   "Delete a key, or all keys with a prefix",
		Long: `Delete a key. If the key does not exist, the exit code is still 0, and a message
is printed on standard error.

With --prefix, delete all keys that begin with PREFIX, and print their number.
This is not atomic: a key that is written while the command runs may remain. On
a terminal the command asks for confirmation, unless --yes is given. It has no
time limit, unless --timeout is given. With --dry-run, it only counts the keys.

Exit code 4 if a condition fails, 5 if it is unknown whether the key was
deleted.`,
		Example: cli.Examples("ringkv delete greeting", "ringkv delete greeting --if-match 17",
			"ringkv delete --prefix session/ --dry-run", "ringkv delete --prefix session/"),
		Args: cli.UsageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			condition, err := cond.option()
			if err != nil {
				return cli.UsageError(cmd, err)
			}
			switch all := cmd.Flags().Changed("prefix"); {
			case all == (len(args) == 1):
				return cli.UsageError(cmd, errors.New("want either KEY or --prefix PREFIX"))
			case all && condition != nil:
				return cli.UsageError(cmd, errors.New("--prefix excludes --if-match and --if-exists"))
			case all:
				a.NotePattern(prefix)
				return a.WithGivenTimeout(cmd, func(ctx context.Context, c *client.Client) error {
					if dryRun {
						return a.previewDelete(ctx, c, prefix)
					}
					return a.deletePrefix(ctx, c, prefix, yes)
				})
			case dryRun:
				return cli.UsageError(cmd, errors.New(`--dry-run needs --prefix: to see whether one key exists, use "ringkv get"`))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				return a.delete(ctx, c, args[0], condition)
			})
		},
	})
	cond.flags(cmd)
	cmd.Flags().StringVar(&prefix, "prefix", "", "delete all keys that begin with this prefix")
	cmd.Flags().BoolVar(&yes, "yes", false, "with --prefix: do not ask for confirmation")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "with --prefix: only print how many keys would be deleted")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print the result as JSON")
	return cmd
}

// previewDelete prints how many keys deletePrefix would delete.
func (a *app) previewDelete(ctx context.Context, c *client.Client, prefix string) error {
	n, err := c.Count(ctx, prefix)
	if err != nil {
		return err
	}
	return a.PrintResult(map[string]any{"deleted": n, "dry_run": true}, "would delete %d keys\n", n)
}

// confirmDelete asks whether to delete the keys with a prefix, if somebody can answer and has not said yes already.
func (a *app) confirmDelete(ctx context.Context, c *client.Client, prefix string, yes bool) error {
	if yes || !a.CanAsk() {
		return nil
	}
	n, err := c.Count(ctx, prefix)
	if err != nil || n == 0 {
		return err
	}
	agreed, err := a.Ask(ctx, fmt.Sprintf("Delete %d keys that begin with %q?", n, prefix))
	if err != nil || agreed {
		return err
	}
	return errors.New("nothing was deleted")
}

func (a *app) deletePrefix(ctx context.Context, c *client.Client, prefix string, yes bool) error {
	if err := a.confirmDelete(ctx, c, prefix, yes); err != nil {
		return err
	}
	p := a.NewKeyProgress("deleted")
	defer p.End()
	items := c.List(ctx, client.ListOptions{Prefix: prefix, KeysOnly: true, PageSize: api.MaxListLimit})
	n, err := c.DeleteItems(ctx, items, func(deleted int) { p.Set(int64(deleted), 0) })
	p.End()
	if err != nil {
		return fmt.Errorf("%d keys were deleted, then: %w", n, err)
	}
	return a.PrintResult(map[string]int{"deleted": n}, "deleted %d keys\n", n)
}

func (a *app) delete(ctx context.Context, c *client.Client, key string, cond *client.Condition) error {
	var absent bool
	opts := []client.DeleteOption{client.WasAbsent(&absent)}
	if cond != nil {
		opts = append(opts, *cond)
	}
	err := c.Delete(ctx, key, opts...)
	if err == nil && !a.AsJSON && absent {
		_, err = fmt.Fprintf(a.Stderr, "ringkv: key %s did not exist\n", strconv.Quote(key))
	}
	if err != nil || !a.AsJSON {
		return err
	}
	return a.PrintJSON(struct {
		cli.KeyField
		Exists  bool `json:"exists"`  // always false
		Existed bool `json:"existed"` // true too if the node did not report it
	}{cli.KeyOf(key), false, !absent})
}
