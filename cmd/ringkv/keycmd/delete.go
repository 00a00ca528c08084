package keycmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) deleteCommand() *cobra.Command {
	var cond conditions
	d := &prefixDelete{deleteRun: deleteRun{retention: retention{app: a}}}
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

The command refuses a prefix with the counter of a journal, or with the keys of
a consumer group, before it deletes anything. With --journals, it first ends the
journals as "ringkv journal delete" does. If one of them must be kept, the other
keys stay too. Only "ringkv group delete" deletes a group.

Exit code 4 if a condition fails or a journal must be kept, 5 if it is unknown
whether the key was deleted.`,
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
				a.NotePattern(d.prefix)
				return a.WithGivenTimeout(cmd, d.deleteAll)
			case d.opts.DryRun:
				return cli.UsageError(cmd, errors.New(`--dry-run needs --prefix: to see whether one key exists, use "ringkv get"`))
			case d.withJournals:
				return cli.UsageError(cmd, errors.New(`--journals needs --prefix: to delete one journal, use "ringkv journal delete"`))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				return a.delete(ctx, c, args[0], condition)
			})
		},
	})
	cond.flags(cmd)
	cmd.Flags().StringVar(&d.prefix, "prefix", "", "delete all keys that begin with this prefix")
	cmd.Flags().BoolVar(&d.withJournals, "journals", false, "with --prefix: also delete the journals that no consumer group needs")
	cmd.Flags().BoolVar(&d.yes, "yes", false, "with --prefix: do not ask for confirmation")
	cmd.Flags().BoolVar(&d.opts.DryRun, "dry-run", false, "with --prefix: only print how many keys would be deleted")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print the result as JSON")
	return cmd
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
