package keycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// retention is what journal trim and journal delete share: their flags, the walk over a folder, and their counts.
type retention struct {
	*app
	c      *client.Client
	prefix string
	opts   client.TrimOptions

	withDeleted bool // the walk also visits the journals of which only positions are left

	mu       sync.Mutex // guards the fields below, those of the embedding run, and standard error
	progress *cli.Progress
	entries  int64          // that were deleted
	journals int            // that were trimmed or deleted
	heldBy   map[string]int // by group, the journals in which something was kept for it
	skipped  int            // journals, because of an error
	changed  bool           // one of them no longer has a group's position
}

func (t *retention) addFlags(cmd *cobra.Command, prefixUsage, ageUsage string) {
	flags := cmd.Flags()
	flags.Var(singleFlag(&t.prefix, "PREFIX"), "prefix", prefixUsage)
	flags.Var(timeFlag(&t.opts.OlderThan, parseOlderThan), "older-than", ageUsage+", such as 90d or 2030-01-31T00:00:00Z")
	flags.StringVar(&t.opts.Stamp, "stamp", "", "with --older-than: the `NAME` of the member that has the time of an entry")
	flags.StringArrayVar(&t.opts.Positions, "positions", nil, "the `FOLDER` of a group's positions, such as points/at/; repeat it for each group")
	flags.BoolVar(&t.opts.NoConsumers, "no-consumers", false, "confirm that no consumer needs the entries")
	flags.BoolVar(&t.opts.DryRun, "dry-run", false, "only count")
	flags.BoolVar(&t.AsJSON, "json", false, "print the result as JSON")
}

func (t *retention) checkArguments(cmd *cobra.Command, args []string) error {
	switch targets := len(args) + countGiven(cmd, "prefix"); {
	case targets > 1 && len(t.opts.Positions) > 0:
		return errors.New("want either one KEY or --prefix PREFIX. For several groups, repeat the flag --positions")
	case targets != 1:
		return errors.New("want either one KEY or --prefix PREFIX")
	case len(args) == 1 && strings.HasSuffix(args[0], "/"):
		return fmt.Errorf("%q is a folder: give a journal's key without the last \"/\", or the folder of journals with --prefix", args[0])
	case strings.HasSuffix(t.prefix, "}"):
		return fmt.Errorf("%q looks like the key of one journal: leave out --prefix", t.prefix)
	case t.opts.NoConsumers == (len(t.opts.Positions) > 0):
		return errors.New("want either --positions for each consumer group of the journals, or --no-consumers")
	}
	return checkStamp(cmd, "older-than")
}

// run calls each for the journal in args, or concurrently for all below the prefix. It then prints the totals, or adds the count to the error.
func (t *retention) run(ctx context.Context, c *client.Client, args []string, each func(context.Context, string) error, printTotals func() error) error {
	t.c = c
	t.progress = t.NewKeyProgress(t.verb())
	t.heldBy = map[string]int{}
	var err error
	if t.prefix != "" {
		err = t.walk(ctx, each)
	} else if err = t.checkGroupsOf(ctx, args[0]); err == nil {
		err = each(ctx, args[0])
	}
	t.progress.End()
	if errors.Is(err, client.ErrJournalChanged) {
		err = conditionFailed{fmt.Errorf("%w\n%s", err, resumeFirst)}
	}
	if err != nil && t.entries > 0 && !t.opts.DryRun {
		return fmt.Errorf("deleted %s, then: %w", countedEntries(t.entries), err)
	}
	if err != nil {
		return err
	}
	if err := printTotals(); err != nil || t.skipped == 0 {
		return err
	}
	skipped := "skipped " + cli.Counted(t.skipped, "journal") + ", as the warnings say"
	if t.changed {
		return conditionFailed{fmt.Errorf("%s\n%s", skipped, resumeFirst)}
	}
	return &cli.CodedError{Code: cli.ExitUsage, Err: errors.New(skipped)}
}

const resumeFirst = `Give the group a new position with "ringkv journal resume", and run the command again`

// checkGroupsOf is checkGroup for one journal and all groups.
func (t *retention) checkGroupsOf(ctx context.Context, key string) error {
	cut := strings.LastIndex(key, "/") + 1
	if cut == 0 { // Consume needs a folder, so the positions are a program's own
		return nil
	}
	for _, positions := range t.opts.Positions {
		j, err := t.c.JournalStatus(ctx, client.Group{Journals: key[:cut], Positions: positions}, key[cut:])
		if err != nil && !errors.Is(err, client.ErrNotFound) {
			return err
		}
		if err == nil && j.Position == nil {
			t.warnOfUnknownGroup(positions, key)
		}
	}
	return nil
}

func (t *retention) walk(ctx context.Context, each func(context.Context, string) error) error {
	for _, positions := range t.opts.Positions {
		if err := t.checkGroup(ctx, client.Group{Journals: t.prefix, Positions: positions}); err != nil {
			return err
		}
	}
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(journalsAtOnce)
	visit := func(name string) {
		calls.Go(func() error { return t.skipAfter(each(ctx, t.prefix+name)) })
	}
	var listErr error
	if t.withDeleted {
		listErr = t.visitDeleted(ctx, visit)
	}
	if listErr == nil {
		listErr = t.visitJournals(ctx, visit)
	}
	return cmp.Or(calls.Wait(), listErr)
}

func (t *retention) visitJournals(ctx context.Context, visit func(name string)) error {
	for j, err := range t.c.Journals(ctx, client.Group{Journals: t.prefix}) {
		switch {
		case err != nil:
			return err
		case j.Problem != nil:
			t.warn(fmt.Sprintf("%q is no journal: %s", t.prefix+j.Name, j.Problem.Reason))
		default:
			visit(j.Name)
		}
	}
	return nil
}

// visitDeleted visits the journals that have a position but no counter. It visits none unless all groups have stored their folder,
// because with a misspelled prefix every position looks like that.
func (t *retention) visitDeleted(ctx context.Context, visit func(name string)) error {
	deleted := map[string]bool{}
	unsure := "" // a group that has not stored its folder
	for _, positions := range t.opts.Positions {
		stored, err := hasStoredFolder(ctx, t.c, positions)
		if err != nil {
			return err
		}
		if !stored {
			unsure = positions
		}
		for j, err := range t.c.Journals(ctx, client.Group{Journals: t.prefix, Positions: positions}) {
			if err != nil {
				return err
			}
			if j.Position != nil && j.Last == 0 && !hasProblem(j, client.ProblemInvalid) {
				deleted[j.Name] = true
			}
		}
	}
	if unsure != "" && len(deleted) > 0 {
		t.warn(fmt.Sprintf("kept the positions of %s, because the group %q has not stored its folder: check PREFIX and --positions for a typo. "+
			"A worker of the group stores it", cli.Counted(len(deleted), "missing journal"), unsure))
		return nil
	}
	for name := range deleted {
		visit(name)
	}
	return nil
}

// checkGroup refuses folders that cannot form a group, and warns of a group without any position.
func (t *retention) checkGroup(ctx context.Context, g client.Group) error {
	found := false
	for j, err := range t.c.Journals(ctx, g) {
		if err != nil || j.Position != nil {
			return err
		}
		found = true
	}
	if found {
		t.warnOfUnknownGroup(g.Positions, g.Journals)
	}
	return nil
}

// skipAfter takes the error of one journal. It returns only errors that would also hit others.
func (t *retention) skipAfter(err error) error {
	changed := errors.Is(err, client.ErrJournalChanged)
	if errors.Is(err, client.ErrNotFound) { // it was deleted after the listing
		return nil
	}
	if !changed && !errors.As(err, new(*api.InvalidError)) && !errors.As(err, new(*api.LimitError)) {
		return err
	}
	t.warn(fmt.Sprintf("skipped: %v", err))
	t.mu.Lock()
	defer t.mu.Unlock()
	t.skipped++
	t.changed = t.changed || changed
	return nil
}

// newCounter returns the Progress of one journal.
func (t *retention) newCounter() func(deleted int64) {
	var counted int64
	return func(deleted int64) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.entries += deleted - counted
		counted = deleted
		t.progress.Set(t.entries, 0)
	}
}

func (t *retention) warn(text string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.progress.End()
	t.Warn(text)
}

// warnOfFutureStamp does nothing if stamp is zero.
func (t *retention) warnOfFutureStamp(key string, number int64, stamp time.Time) {
	if !stamp.IsZero() {
		t.warn(fmt.Sprintf("entry %d of %q has the stamp %s, which lies in the future. Until then, no later entry counts as old. "+
			"To delete it, trim with --before %d, or delete the journal without --older-than", number, key, stamp.UTC().Format(time.RFC3339), number+1))
	}
}

func (t *retention) verb() string {
	if t.opts.DryRun {
		return "would delete"
	}
	return "deleted"
}

// heldLines returns a line for each group for which something was kept.
func (t *retention) heldLines(why string) (lines string) {
	for _, group := range slices.Sorted(maps.Keys(t.heldBy)) {
		lines += fmt.Sprintf("the group %s %s %s\n", plain(group), why, cli.Counted(t.heldBy[group], "journal"))
	}
	return lines
}
