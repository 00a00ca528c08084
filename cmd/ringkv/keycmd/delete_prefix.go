package keycmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// prefixDelete is one run of delete --prefix. Its prefix need not be a folder.
type prefixDelete struct {
	deleteRun
	withJournals bool

	keys     int             // that survey has counted
	counters map[string]bool // the keys that may be counters; true for those that are marked
}

func (d *prefixDelete) deleteAll(ctx context.Context, c *client.Client) error {
	d.c = c
	asks := !d.yes && !d.opts.DryRun && d.CanAsk()
	if asks || d.opts.DryRun || d.withJournals {
		if err := d.survey(ctx); err != nil {
			return err
		}
	}
	if asks && d.keys > 0 {
		agreed, err := d.Ask(ctx, fmt.Sprintf("Delete %d keys that begin with %q?", d.keys, d.prefix))
		if err != nil {
			return err
		}
		if !agreed {
			return errors.New("nothing was deleted")
		}
	}
	if d.withJournals {
		if err := d.run(ctx, nil, d.visitCounters, d.deleteIfJournal, d.refuseIfKept); err != nil {
			return err
		}
	}
	if d.opts.DryRun {
		return d.PrintResult(map[string]any{"deleted": d.keys, "dry_run": true}, "would delete %d keys\n", d.keys)
	}
	ended := int(d.entries) + d.journals
	p := d.NewKeyProgress("deleted")
	n, err := c.DeleteItems(ctx, c.ListDeletable(ctx, d.prefix), func(deleted int) { p.Set(int64(ended+deleted), 0) })
	p.End()
	if errors.Is(err, client.ErrProtected) && ended+n == 0 {
		return err
	}
	if err != nil {
		return fmt.Errorf("%d keys were deleted, then: %w", ended+n, err)
	}
	return d.PrintResult(map[string]int{"deleted": ended + n}, "deleted %d keys\n", ended+n)
}

// survey counts the keys, and finds the counters. It refuses a protected key that the command would not delete.
func (d *prefixDelete) survey(ctx context.Context) error {
	d.counters = map[string]bool{}
	for item, err := range d.c.List(ctx, client.ListOptions{Prefix: d.prefix, KeysOnly: true}) {
		parent, number := keyformat.SplitEntry(item.Key)
		switch {
		case err != nil:
			return err
		case keyformat.IsCounter(item.ContentType) && d.withJournals:
			d.counters[item.Key] = true
		case keyformat.IsProtected(item.ContentType):
			return fmt.Errorf("%w: %s", client.ErrProtected, keyformat.WhyUndeletable(item.Key, item.ContentType))
		case d.withJournals && number > 0 && !d.counters[parent] && strings.HasPrefix(parent, d.prefix):
			d.counters[parent] = false // a journal of 0.9.0 may have groups too
		}
		d.keys++
	}
	return nil
}

func (d *prefixDelete) visitCounters(_ context.Context, visit func(key string) error) error {
	for key := range d.counters {
		if err := visit(key); err != nil {
			return err
		}
	}
	return nil
}

// deleteIfJournal takes an unmarked number for a journal if it has its last entry, as an append does.
func (d *prefixDelete) deleteIfJournal(ctx context.Context, key string, batch *client.JournalBatch) error {
	if !d.counters[key] {
		_, hasLast, err := readCounter(ctx, d.c, key)
		if isUnfit(err) {
			return nil
		}
		if !hasLast {
			return err
		}
	}
	return d.delete(ctx, key, batch)
}

// refuseIfKept protects the entries of the journals that were kept, which are ordinary keys.
func (d *prefixDelete) refuseIfKept() error {
	if kept := d.keptLines(); kept != "" {
		return conditionFailed{fmt.Errorf("%s %s, but no other key, because not all journals have ended:\n%s",
			d.verb(), cli.Counted(d.journals, "journal"), strings.TrimSpace(kept))}
	}
	return nil
}
