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

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/internal/cli"
)

const journalTrimLong = `Delete the old entries of the journal KEY, or of all journals directly below
PREFIX. One of --before, --keep and --older-than says which entries are old.

Name each consumer group of the journals with --positions, or confirm with
--no-consumers that there is none. The command keeps every entry from a group's
position on, and all entries of a journal in which a group has no position. It
always keeps the counter and the last entry.

It deletes in steps, the oldest entries first. After an error, run it again.

It skips and names a journal that no longer has a group's position, as after a
restore, and then exits with 4. If it skips journals only for another reason,
such as an entry without the stamp, it exits with 2.`

func (a *app) journalTrimCommand() *cobra.Command {
	var (
		opts   client.TrimOptions
		prefix string
	)
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "trim KEY | --prefix PREFIX",
		Short: "Delete old entries that no consumer group needs",
		Long:  journalTrimLong,
		Example: cli.Examples("ringkv journal trim 'log/{shop}' --before 2100 --no-consumers",
			"ringkv journal trim --prefix ledger/ --older-than 90d --stamp at \\", "    --positions points/at/ --positions mail/at/ --dry-run"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkTrim(cmd, args, prefix, &opts); err != nil {
				return cli.UsageError(cmd, err)
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				t := &trimRun{app: a, c: c, opts: opts, progress: a.NewKeyProgress(trimVerb(opts.DryRun))}
				t.totals = trimTotals{DryRun: opts.DryRun, HeldBy: map[string]int{}}
				if prefix != "" {
					return t.trimPrefix(ctx, prefix)
				}
				return t.trimKey(ctx, args[0])
			})
		},
	})
	flags := cmd.Flags()
	flags.Var(singleFlag(&prefix, "PREFIX"), "prefix", "trim all journals in this folder")
	flags.Var(numberFlag(&opts.Before, 1), "before", "delete the entries below this number")
	flags.Var(numberFlag(&opts.Keep, 1), "keep", "delete all but the last N entries")
	flags.Var(timeFlag(&opts.OlderThan, parseOlderThan), "older-than", "delete the entries before this time, such as 90d or 2030-01-31T00:00:00Z")
	flags.StringVar(&opts.Stamp, "stamp", "", "with --older-than: the `NAME` of the member that has the time of an entry")
	flags.StringArrayVar(&opts.Positions, "positions", nil, "the `FOLDER` of a group's positions, such as points/at/; repeat it for each group")
	flags.BoolVar(&opts.NoConsumers, "no-consumers", false, "confirm that no consumer needs the entries")
	flags.BoolVar(&opts.DryRun, "dry-run", false, "only count the entries")
	flags.BoolVar(&a.AsJSON, "json", false, "print the result as JSON")
	return cmd
}

func checkTrim(cmd *cobra.Command, args []string, prefix string, opts *client.TrimOptions) error {
	switch targets := len(args) + countGiven(cmd, "prefix"); {
	case targets > 1 && len(opts.Positions) > 0:
		return errors.New("want either one KEY or --prefix PREFIX. For several groups, repeat the flag --positions")
	case targets != 1:
		return errors.New("want either one KEY or --prefix PREFIX")
	case len(args) == 1 && strings.HasSuffix(args[0], "/"):
		return fmt.Errorf("%q is a folder: give a journal's key without the last \"/\", or the folder of journals with --prefix", args[0])
	case strings.HasSuffix(prefix, "}"):
		return fmt.Errorf("%q looks like the key of one journal: leave out --prefix", prefix)
	case countGiven(cmd, "before", "keep", "older-than") != 1:
		return errors.New("want exactly one of --before, --keep and --older-than")
	case opts.NoConsumers == (len(opts.Positions) > 0):
		return errors.New("want either --positions for each consumer group of the journals, or --no-consumers")
	}
	return checkStamp(cmd, "older-than")
}

func trimVerb(dryRun bool) string {
	if dryRun {
		return "would delete"
	}
	return "deleted"
}

// trimRun is one run of journal trim.
type trimRun struct {
	*app
	c    *client.Client
	opts client.TrimOptions

	mu       sync.Mutex // guards the fields below, and standard error
	progress *cli.Progress
	totals   trimTotals
	changed  bool // a journal was skipped because it no longer has a group's position
}

type trimTotals struct {
	Deleted  int64          `json:"deleted"`
	DryRun   bool           `json:"dry_run"`
	Before   int64          `json:"before,omitempty"` // for a single journal, as in client.TrimResult
	Journals int            `json:"journals"`
	Skipped  int            `json:"skipped"`
	HeldBy   map[string]int `json:"held_by"` // by group, the number of journals in which old entries were kept for it
}

func (t *trimRun) trimKey(ctx context.Context, key string) error {
	if err := t.checkGroupsOf(ctx, key); err != nil {
		return err
	}
	result, err := t.trim(ctx, key)
	if errors.Is(err, client.ErrJournalChanged) {
		err = lostPosition{fmt.Errorf("%w\n%s", err, resumeFirst)}
	}
	t.totals.Before = result.Before
	return t.finish(err)
}

// checkGroupsOf is checkGroup for one journal and all groups.
func (t *trimRun) checkGroupsOf(ctx context.Context, key string) error {
	cut := strings.LastIndex(key, "/") + 1
	if cut == 0 { // Consume needs a folder, so the positions are a program's own
		return nil
	}
	for _, positions := range t.opts.Positions {
		j, err := t.c.JournalStatus(ctx, client.Group{Journals: key[:cut], Positions: positions}, key[cut:])
		if err != nil {
			return err
		}
		if j.Position == nil {
			t.warnOfUnknownGroup(positions, key)
		}
	}
	return nil
}

const resumeFirst = `Give the group a new position with "ringkv journal resume", and trim again`

func (t *trimRun) trimPrefix(ctx context.Context, prefix string) error {
	for _, positions := range t.opts.Positions {
		if err := t.checkGroup(ctx, client.Group{Journals: prefix, Positions: positions}); err != nil {
			return err
		}
	}
	trims, ctx := errgroup.WithContext(ctx)
	trims.SetLimit(journalsAtOnce)
	var listErr error
	for j, err := range t.c.Journals(ctx, client.Group{Journals: prefix}) {
		switch key := prefix + j.Name; {
		case err != nil:
			listErr = err
		case j.Problem != nil:
			t.warn(fmt.Sprintf("%q is no journal: %s", key, j.Problem.Reason))
		default:
			trims.Go(func() error { return t.trimOrSkip(ctx, key) })
		}
	}
	if err := t.finish(cmp.Or(trims.Wait(), listErr)); err != nil || t.totals.Skipped == 0 {
		return err
	}
	skipped := "skipped " + cli.Counted(t.totals.Skipped, "journal") + ", as the warnings say"
	if t.changed {
		return lostPosition{fmt.Errorf("%s\n%s", skipped, resumeFirst)}
	}
	return &cli.CodedError{Code: cli.ExitUsage, Err: errors.New(skipped)}
}

// checkGroup refuses folders that cannot form a group, and warns of a group without any position.
func (t *trimRun) checkGroup(ctx context.Context, g client.Group) error {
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

// trimOrSkip returns only errors that would also hit other journals.
func (t *trimRun) trimOrSkip(ctx context.Context, key string) error {
	_, err := t.trim(ctx, key)
	changed := errors.Is(err, client.ErrJournalChanged)
	if errors.Is(err, client.ErrNotFound) { // it was deleted after the listing
		return nil
	}
	if !changed && !errors.As(err, new(*api.InvalidError)) {
		return err
	}
	t.warn(fmt.Sprintf("skipped: %v", err))
	t.mu.Lock()
	defer t.mu.Unlock()
	t.totals.Skipped++
	t.changed = t.changed || changed
	return nil
}

// trim trims one journal, and adds it to the totals.
func (t *trimRun) trim(ctx context.Context, key string) (client.TrimResult, error) {
	var counted int64
	opts := t.opts
	opts.Progress = func(deleted int64) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.totals.Deleted += deleted - counted
		counted = deleted
		t.progress.Set(t.totals.Deleted, 0)
	}
	result, err := t.c.Trim(ctx, key, opts)
	if err != nil {
		return result, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.totals.Journals++
	if result.HeldBy != "" {
		t.totals.HeldBy[result.HeldBy]++
	}
	return result, nil
}

func (t *trimRun) warn(text string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.progress.End()
	t.Warn(text)
}

// finish prints the totals, or adds them to the error. All trims have ended.
func (t *trimRun) finish(err error) error {
	t.progress.End()
	totals := &t.totals
	if err != nil && totals.Deleted > 0 && !totals.DryRun {
		return fmt.Errorf("deleted %s, then: %w", countedEntries(totals.Deleted), err)
	}
	if err != nil {
		return err
	}
	where := "in " + cli.Counted(totals.Journals, "journal")
	if totals.Before > 0 {
		where = fmt.Sprintf("before entry %d", totals.Before)
	}
	lines := []string{fmt.Sprintf("%s %s %s", trimVerb(totals.DryRun), countedEntries(totals.Deleted), where)}
	for _, group := range slices.Sorted(maps.Keys(totals.HeldBy)) {
		lines = append(lines, fmt.Sprintf("the group %s still needs old entries of %s", plain(group), cli.Counted(totals.HeldBy[group], "journal")))
	}
	return t.PrintResult(totals, "%s\n", strings.Join(lines, "\n"))
}
