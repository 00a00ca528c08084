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

const (
	// journalsOfABatch is the number of journals that share one list of the groups.
	journalsOfABatch = 1000
	// batchLife is how long journals are begun with one list. It lacks the groups that are created meanwhile.
	batchLife = 2 * time.Second
)

// journalWork trims or deletes one journal. batch may be nil.
type journalWork func(ctx context.Context, key string, batch *client.JournalBatch) error

// journalSource calls visit with the keys of journals, until that returns an error.
type journalSource func(ctx context.Context, visit func(key string) error) error

// retention is what journal trim and journal delete share: their flags, the walk over a folder, and their counts.
type retention struct {
	*app
	c      *client.Client
	prefix string
	opts   client.TrimOptions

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
	flags.StringArrayVar(&t.opts.Positions, "positions", nil, "refuse unless the group with this `FOLDER` of positions consumes the journals")
	flags.BoolVar(&t.opts.NoConsumers, "no-consumers", false, "refuse if a consumer group consumes the journals")
	flags.BoolVar(&t.opts.DryRun, "dry-run", false, "only count")
	flags.BoolVar(&t.AsJSON, "json", false, "print the result as JSON")
}

func (t *retention) checkArguments(cmd *cobra.Command, args []string) error {
	switch {
	case len(args)+countGiven(cmd, "prefix") > 1 && len(t.opts.Positions) > 0:
		return errors.New("want either one KEY or --prefix PREFIX. For several groups, repeat the flag --positions")
	case t.opts.NoConsumers && len(t.opts.Positions) > 0:
		return errors.New("--positions and --no-consumers exclude each other")
	}
	return cmp.Or(checkKeyOrFolder(cmd, args, t.prefix), checkStamp(cmd, "older-than"))
}

// checkKeyOrFolder requires either the key of a journal, or a folder of journals in --prefix.
func checkKeyOrFolder(cmd *cobra.Command, args []string, prefix string) error {
	switch {
	case len(args)+countGiven(cmd, "prefix") != 1:
		return errors.New("want either one KEY or --prefix PREFIX")
	case len(args) == 1 && strings.HasSuffix(args[0], "/"):
		return fmt.Errorf("%q is a folder: give a journal's key without the last \"/\", or the folder of journals with --prefix", args[0])
	case strings.HasSuffix(prefix, "}"):
		return fmt.Errorf("%q looks like the key of one journal: leave out --prefix", prefix)
	}
	return nil
}

// run does the work for the journal in args, or else for those of source. It then prints the totals, or adds the count to the error.
func (t *retention) run(ctx context.Context, args []string, source journalSource, work journalWork, printTotals func() error) error {
	t.progress = t.NewKeyProgress(t.verb())
	t.heldBy = map[string]int{}
	var err error
	if len(args) == 0 {
		err = t.walk(ctx, source, work)
	} else {
		err = work(ctx, args[0], nil)
	}
	t.progress.End()
	if errors.Is(err, client.ErrJournalChanged) {
		err = conditionFailed{fmt.Errorf("%w\n%s", err, skipFirst)}
	}
	if err != nil && t.entries > 0 && !t.opts.DryRun {
		return fmt.Errorf("deleted %s, then: %w", cli.CountedEntries(t.entries), err)
	}
	if err != nil {
		return err
	}
	if err := printTotals(); err != nil || t.skipped == 0 {
		return err
	}
	skipped := "skipped " + cli.Counted(t.skipped, "journal") + ", as the warnings say"
	if t.changed {
		return conditionFailed{fmt.Errorf("%s\n%s", skipped, skipFirst)}
	}
	return &cli.CodedError{Code: cli.ExitUsage, Err: errors.New(skipped)}
}

const skipFirst = `Give the group a new position with "ringkv group skip", and run the command again`

// walk does the work for several journals at a time.
func (t *retention) walk(ctx context.Context, source journalSource, work journalWork) error {
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(journalsAtOnce)
	var pending []string
	// begin reads one batch, and begins as many of its journals as it can while that is fresh.
	begin := func() error {
		batch, err := t.c.ReadJournalBatch(ctx, pending)
		for read := time.Now(); err == nil && len(pending) > 0 && time.Since(read) < batchLife; {
			key := pending[0]
			pending = pending[1:]
			calls.Go(func() error { return t.skipAfter(work(ctx, key, batch)) })
		}
		return err
	}
	err := source(ctx, func(key string) error {
		pending = append(pending, key)
		if len(pending) < journalsOfABatch {
			return nil
		}
		return begin()
	})
	for more := true; err == nil && more; more = len(pending) > 0 { // even an empty batch shows a pending upgrade
		err = begin()
	}
	return cmp.Or(calls.Wait(), err)
}

// inFolder is the journalSource of --prefix.
func (t *retention) inFolder(ctx context.Context, visit func(key string) error) error {
	for _, positions := range t.opts.Positions { // if PREFIX has a typo, there is no journal whose work could refuse the group
		_, err := firstOf(t.c.Journals(ctx, client.Group{Journals: t.prefix, Positions: positions}))
		if errors.Is(err, client.ErrInvalid) { // the work has better words for a missing permission
			return err
		}
	}
	return visitJournals(ctx, t.c, t.prefix, t.warn, visit)
}

// visitJournals visits the keys directly below a folder that can be journals, and warns of the others.
func visitJournals(ctx context.Context, c *client.Client, folder string, warn func(string), visit func(key string) error) error {
	for j, err := range c.Journals(ctx, client.Group{Journals: folder}) {
		if err == nil && j.Problem != nil {
			warn(fmt.Sprintf("%q is no journal: %s", folder+j.Name, j.Problem.Reason))
		} else if err == nil {
			err = visit(folder + j.Name)
		}
		if err != nil {
			return err
		}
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
