package keycmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

const journalResumeLong = `Let a consumer group continue in the journals at which its workers have stopped.
Running workers notice it. If a restore runs, wait for its end first.

  trimmed  The group moves to the first entry that is left, and never handles
           those that are gone.
  changed  The group accepts the new version of the entry at its position. The
           command shows that entry: check that the group has handled it. If
           not, the journal has started again, and requires --after. It always
           does once a worker has seen an existing counter below the position.

--name selects one journal. With --skip, the group passes over the one entry at
which that journal fails or hangs. With --after N, it continues with entry N+1,
whatever it has handled before.

The command prints what it will do, and asks. Without a terminal it changes
nothing, unless --yes is given.

Exit code 4 if a journal cannot be resumed in that way, or if its position has
moved meanwhile. The other journals are resumed.`

// resumeRun is one run of journal resume.
type resumeRun struct {
	*app
	c *client.Client

	group client.Group
	name  string
	skip  bool
	after int64 // negative without --after
	yes   bool
}

func (a *app) journalResumeCommand() *cobra.Command {
	r := &resumeRun{app: a, after: -1}
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "resume PREFIX",
		Short: "Let a consumer group continue in journals that have stopped",
		Long:  journalResumeLong,
		Example: cli.Examples("ringkv journal resume ledger/ --positions points/at/",
			"ringkv journal resume ledger/ --positions points/at/ --name '{7}' --skip",
			"ringkv journal resume ledger/ --positions points/at/ --name '{7}' --after 0"),
		Args: cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.group.Journals = args[0]
			if err := r.checkFlags(); err != nil {
				return cli.UsageError(cmd, err)
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				r.c = c
				return r.run(ctx)
			})
		},
	})
	cmd.Flags().Var(singleFlag(&r.group.Positions, "FOLDER"), "positions", positionsUsage)
	cmd.Flags().Var(singleFlag(&r.name, "NAME"), "name", "resume only this journal, such as {7}")
	cmd.Flags().BoolVar(&r.skip, "skip", false, "with --name: pass over the entry that fails")
	cmd.Flags().Var(numberFlag(&r.after, 0), "after", "with --name: continue after the entry with this number; 0 begins at entry 1")
	cmd.Flags().BoolVar(&r.yes, "yes", false, "do not ask for confirmation")
	return cmd
}

func (r *resumeRun) checkFlags() error {
	switch {
	case r.group.Positions == "":
		return errors.New("--positions is missing: name " + positionsUsage)
	case r.skip && r.after >= 0:
		return errors.New("--skip and --after exclude each other")
	case (r.skip || r.after >= 0) && r.name == "":
		return errors.New(`--skip and --after are for one journal: add --name, as "ringkv journal list" shows it`)
	}
	return refuseJournalKey(r.group.Journals)
}

func (r *resumeRun) run(ctx context.Context) error {
	plans, err := r.selectJournals(ctx)
	if err != nil {
		return err
	}
	if err := eachPlan(ctx, plans, r.plan); err != nil {
		return err
	}
	plans = slices.DeleteFunc(plans, func(p *resumption) bool { return p.refusal == "" && len(p.notes) == 0 })
	if len(plans) == 0 {
		return r.Printf("no journal has stopped\n")
	}
	for _, p := range plans {
		if err := r.Printf("%v", p); err != nil {
			return err
		}
	}
	total := len(plans)
	plans = slices.DeleteFunc(plans, func(p *resumption) bool { return p.refusal != "" })
	resumed := 0
	if len(plans) > 0 {
		if resumed, err = r.apply(ctx, plans); err != nil {
			return err
		}
	}
	if resumed < total {
		return conditionFailed{fmt.Errorf("could not resume %s", cli.Counted(total-resumed, "journal"))}
	}
	return nil
}

// selectJournals returns an empty plan for the named journal, or else for each that has stopped.
func (r *resumeRun) selectJournals(ctx context.Context) (plans []*resumption, _ error) {
	g := r.group
	if r.name != "" {
		j, err := r.c.JournalStatus(ctx, g, strings.TrimPrefix(r.name, g.Journals))
		if errors.Is(err, client.ErrNotFound) {
			return nil, fmt.Errorf(`journal %q in %q: %w; "ringkv journal list" shows the names`, r.name, g.Journals, client.ErrNotFound)
		}
		if err == nil && j.Position == nil {
			r.warnOfUnknownGroup(g.Positions, g.Journals+j.Name)
		}
		if err == nil && j.Last == 0 && j.Position != nil {
			r.warnOfUnknownJournals(g.Positions, g.Journals+j.Name)
		}
		return []*resumption{newResumption(g, j)}, err
	}
	totals := journalTotals{groupTotals: &groupTotals{}}
	for j, err := range r.c.Journals(ctx, g) {
		if err != nil {
			return nil, err
		}
		totals.add(j)
		if j.NeedsOperator() {
			plans = append(plans, newResumption(g, j))
		}
	}
	if !totals.hasPosition {
		r.warnOfUnknownGroup(g.Positions, g.Journals)
	}
	if totals.hasOnlyPositions() {
		r.warnOfUnknownJournals(g.Positions, g.Journals)
	}
	if totals.Failing > 0 {
		r.Note("workers retry a failing entry in %s. To pass over one, add --name NAME --skip", cli.Counted(totals.Failing, "journal"))
	}
	return plans, nil
}

// apply asks, and stores the new positions. It returns the number of journals that it has resumed.
func (r *resumeRun) apply(ctx context.Context, plans []*resumption) (int, error) {
	if err := r.confirm(ctx, len(plans)); err != nil {
		return 0, err
	}
	var done atomic.Int64
	err := eachPlan(ctx, plans, func(ctx context.Context, p *resumption) error {
		err := r.c.Resume(ctx, r.group, p.journal, p.after)
		if errors.Is(err, client.ErrConditionFailed) {
			p.refusal = "the position has moved meanwhile, or the journal has changed again: it stays as it is"
			return nil
		}
		if err == nil {
			done.Add(1)
		}
		return err
	})
	resumed := int(done.Load())
	if err != nil {
		return 0, fmt.Errorf("resumed %s, then: %w", cli.Counted(resumed, "journal"), err)
	}
	for _, p := range plans {
		if p.refusal != "" {
			r.Note("%s: %s", plain(p.key), p.refusal)
		}
	}
	return resumed, r.Printf("resumed %s\n", cli.Counted(resumed, "journal"))
}

func (r *resumeRun) confirm(ctx context.Context, journals int) error {
	if r.yes {
		return nil
	}
	return r.Confirm(ctx, fmt.Sprintf("Resume %s?", cli.Counted(journals, "journal")))
}

// eachPlan calls fn concurrently, and returns the first error.
func eachPlan(ctx context.Context, plans []*resumption, fn func(context.Context, *resumption) error) error {
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(journalsAtOnce)
	for _, p := range plans {
		calls.Go(func() error { return fn(ctx, p) })
	}
	return calls.Wait()
}
