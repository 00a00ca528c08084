package keycmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

const journalTrimLong = `Delete the old entries of the journal KEY, or of all journals directly below
PREFIX. One of --before, --keep and --older-than says which entries are old.

The command finds the consumer groups of the journals. It keeps every entry from
a group's position on, and all entries of a journal in which a group has no
position. It always keeps the counter and the last entry. The token must be able
to read the positions of each group. While a group is being created, rolled back
or deleted, the command refuses, and exits with 4.

An entry without a readable stamp is never old, and keeps the later ones too. So
does one whose stamp lies in the future. The command names such an entry.

It deletes in steps, the oldest entries first. After an error, run it again.

It skips and names a journal that a group has stopped as changed, and then exits
with 4. If it skips journals only for another reason, such as an entry without
the stamp, it exits with 2.`

func (a *app) journalTrimCommand() *cobra.Command {
	t := &trimRun{retention: retention{app: a}}
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "trim KEY | --prefix PREFIX",
		Short: "Delete old entries that no consumer group needs",
		Long:  journalTrimLong,
		Example: cli.Examples("ringkv journal trim 'log/{shop}' --before 2100",
			"ringkv journal trim --prefix ledger/ --older-than 90d --stamp at --dry-run"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := t.checkArguments(cmd, args); err != nil {
				return cli.UsageError(cmd, err)
			}
			if countGiven(cmd, "before", "keep", "older-than") != 1 {
				return cli.UsageError(cmd, errors.New("want exactly one of --before, --keep and --older-than"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				t.c = c
				return t.run(ctx, args, t.inFolder, t.trim, t.print)
			})
		},
	})
	t.addFlags(cmd, "trim all journals in this folder", "delete the entries before this time")
	cmd.Flags().Var(numberFlag(&t.opts.Before, 1), "before", "delete the entries below this number")
	cmd.Flags().Var(numberFlag(&t.opts.Keep, 1), "keep", "delete all but the last N entries")
	return cmd
}

// trimRun is one run of journal trim.
type trimRun struct {
	retention
	before int64 // for a single journal, as in client.TrimResult
}

// trim trims one journal, and adds it to the totals.
func (t *trimRun) trim(ctx context.Context, key string, batch *client.JournalBatch) error {
	opts := t.opts
	opts.Batch, opts.Progress = batch, t.newCounter()
	result, err := t.c.Trim(ctx, key, opts)
	if err != nil {
		return err
	}
	t.warnOfFutureStamp(key, result.Before, result.FutureStamp)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.journals++
	if result.HeldBy != "" {
		t.heldBy[result.HeldBy]++
	}
	if t.prefix == "" {
		t.before = result.Before
	}
	return nil
}

func (t *trimRun) print() error {
	where := "in " + cli.Counted(t.journals, "journal")
	if t.before > 0 {
		where = fmt.Sprintf("before entry %d", t.before)
	}
	return t.PrintResult(struct {
		Deleted  int64          `json:"deleted"`
		DryRun   bool           `json:"dry_run"`
		Before   int64          `json:"before,omitempty"`
		Journals int            `json:"journals"`
		Skipped  int            `json:"skipped"`
		HeldBy   map[string]int `json:"held_by"`
	}{t.entries, t.opts.DryRun, t.before, t.journals, t.skipped, t.heldBy},
		"%s %s %s\n%s", t.verb(), cli.CountedEntries(t.entries), where, t.heldLines("still needs old entries of"))
}
