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

The command finds the consumer groups of the journals. It keeps a journal whose
last entry a group has not handled, and one that is appended to meanwhile. With
--older-than, it also keeps one with an entry that is not so old. With --prefix
and no --older-than it asks first. The token must be able to read and write the
positions of each group.

It trims a journal, and then deletes the rest in one transaction. After an
error, run it again. It skips an ordinary number without entries, which may be a
balance. Without --older-than, it also removes positions whose counter is gone.

Exit code 4 if it has kept the journal KEY, if it has skipped one that a group
has stopped as changed, or while a group is being created, rolled back or
deleted. If it skips journals only for another reason, such as an entry without
the stamp, it exits with 2.`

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
		Example: cli.Examples("ringkv journal delete 'parcels/{7}'",
			"ringkv journal delete --prefix parcels/ --older-than 90d --stamp at --dry-run"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := d.checkArguments(cmd, args); err != nil {
				return cli.UsageError(cmd, err)
			}
			if err := d.confirm(cmd.Context()); err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				d.c = c
				return d.run(ctx, args, d.withDeleted, d.delete, d.print)
			})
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

// withDeleted is inFolder, but first visits the journals of which only positions are left.
func (d *deleteRun) withDeleted(ctx context.Context, visit func(key string) error) error {
	groups, err := d.c.Groups(ctx)
	if err != nil {
		return err
	}
	deleted := map[string]bool{}
	for _, g := range groups {
		if g.Journals != d.prefix || !d.opts.OlderThan.IsZero() { // retention must not take positions that wait for a restore
			continue
		}
		for j, err := range d.c.Journals(ctx, client.Group{Journals: g.Journals, Positions: g.Positions}) {
			if errors.Is(err, client.ErrForbidden) { // the delete of a journal says which permission is missing
				break
			}
			if err == nil && j.Position != nil && j.Last == 0 && hasProblem(j, client.ProblemChanged) && !deleted[j.Name] {
				deleted[j.Name] = true
				err = visit(d.prefix + j.Name)
			}
			if err != nil {
				return err
			}
		}
	}
	return d.inFolder(ctx, visit)
}

// delete deletes one journal, and adds it to the totals.
func (d *deleteRun) delete(ctx context.Context, key string, batch *client.JournalBatch) error {
	result, err := d.c.DeleteJournal(ctx, key, client.DeleteJournalOptions{
		OlderThan: d.opts.OlderThan, Stamp: d.opts.Stamp, Positions: d.opts.Positions, NoConsumers: d.opts.NoConsumers,
		Batch: batch, DryRun: d.opts.DryRun, Progress: d.newCounter(),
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

// keptLines says why journals were kept.
func (d *deleteRun) keptLines() string {
	kept := d.heldLines("has not handled the last entry of")
	if d.active > 0 {
		kept += fmt.Sprintf("kept %s with recent entries\n", cli.Counted(d.active, "journal"))
	}
	return kept
}

func (d *deleteRun) print() error {
	kept := d.keptLines()
	err := d.PrintResult(struct {
		Journals int            `json:"journals"`
		Entries  int64          `json:"entries"`
		DryRun   bool           `json:"dry_run"`
		Active   int            `json:"active"`
		Skipped  int            `json:"skipped"`
		HeldBy   map[string]int `json:"held_by"`
	}{d.journals, d.entries, d.opts.DryRun, d.active, d.skipped, d.heldBy},
		"%s %s with %s\n%s", d.verb(), cli.Counted(d.journals, "journal"), cli.CountedEntries(d.entries), kept)
	if err == nil && d.prefix == "" && kept != "" {
		return conditionFailed{errors.New("the journal was kept, because it has not ended")}
	}
	return err
}
