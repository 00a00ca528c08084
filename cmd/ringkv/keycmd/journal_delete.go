package keycmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

const journalDeleteLong = `Delete the journal KEY, or the journals directly below PREFIX, together with the
positions of their consumer groups. A later append begins at entry 1, and the
groups handle it.

Name each consumer group of the journals with --positions, or confirm with
--no-consumers that there is none. The command keeps a journal whose last entry
a named group has not handled, and one that is appended to meanwhile. With
--older-than, it also keeps one with an entry that is not so old. With --prefix
and no --older-than it asks first.

It trims a journal, and then deletes the rest in one transaction. After an
error, run it again. It skips a number without entries, which may be a balance,
unless a named group has handled an entry there.

Without --older-than, it also removes the positions of journals that were
deleted in another way. If you want to restore those journals, do that first.

Exit code 4 if it has kept the journal KEY, or has skipped one that no longer
has a group's position. If it skips journals only for another reason, such as an
entry without the stamp, it exits with 2.`

// deleteRun is one run of journal delete.
type deleteRun struct {
	retention
	yes    bool
	active int // journals that were kept because they are recent
}

func (a *app) journalDeleteCommand() *cobra.Command {
	d := &deleteRun{retention: retention{app: a}}
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "delete KEY | --prefix PREFIX",
		Short: "Delete journals that have ended, with their positions",
		Long:  journalDeleteLong,
		Example: cli.Examples("ringkv journal delete 'parcels/{7}' --positions notify/at/",
			"ringkv journal delete --prefix parcels/ --older-than 90d --stamp at \\", "    --positions notify/at/ --positions billing/at/ --dry-run"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := d.checkArguments(cmd, args); err != nil {
				return cli.UsageError(cmd, err)
			}
			if err := d.confirm(cmd.Context()); err != nil {
				return err
			}
			d.withDeleted = d.opts.OlderThan.IsZero() // retention must not take positions that wait for a restore
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error { return d.run(ctx, c, args, d.delete, d.print) })
		},
	})
	d.addFlags(cmd, "delete the journals in this folder", "delete only journals whose entries are all before this time")
	cmd.Flags().BoolVar(&d.yes, "yes", false, "do not ask for confirmation")
	return cmd
}

func (d *deleteRun) confirm(ctx context.Context) error {
	if d.prefix == "" || !d.opts.OlderThan.IsZero() || d.opts.DryRun || d.yes {
		return nil
	}
	return d.Confirm(ctx, fmt.Sprintf("Delete every journal in %q that no group needs, however recent, and the positions of those that are gone?", d.prefix))
}

// delete deletes one journal, and adds it to the totals.
func (d *deleteRun) delete(ctx context.Context, key string) error {
	result, err := d.c.DeleteJournal(ctx, key, client.DeleteJournalOptions{
		OlderThan: d.opts.OlderThan, Stamp: d.opts.Stamp, Positions: d.opts.Positions, NoConsumers: d.opts.NoConsumers,
		DryRun: d.opts.DryRun, Progress: d.newCounter(),
	})
	if err != nil {
		return err
	}
	d.warnOfFutureStamp(key, result.FutureEntry, result.FutureStamp)
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case result.Deleted:
		d.journals++
	case result.HeldBy != "":
		d.heldBy[result.HeldBy]++
	case result.Active:
		d.active++
	case d.prefix == "": // an interrupted command may have deleted it
		d.Note("journal %q did not exist", key)
	}
	return nil
}

func (d *deleteRun) print() error {
	kept := d.heldLines("has not handled the last entry of")
	if d.active > 0 {
		kept += fmt.Sprintf("kept %s with recent entries\n", cli.Counted(d.active, "journal"))
	}
	err := d.PrintResult(struct {
		Journals int            `json:"journals"`
		Entries  int64          `json:"entries"`
		DryRun   bool           `json:"dry_run"`
		Active   int            `json:"active"`
		Skipped  int            `json:"skipped"`
		HeldBy   map[string]int `json:"held_by"`
	}{d.journals, d.entries, d.opts.DryRun, d.active, d.skipped, d.heldBy},
		"%s %s with %s\n%s", d.verb(), cli.Counted(d.journals, "journal"), countedEntries(d.entries), kept)
	if err == nil && d.prefix == "" && kept != "" {
		return conditionFailed{errors.New("the journal was kept, because it has not ended")}
	}
	return err
}
