package keycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

const groupSkipLong = `Let a consumer group pass over entries. It never handles them. Running workers
notice the new positions.

Without NAME, pass over the missing entries of all journals that have stopped as
trimmed. If you can restore those entries, do that instead: the journals then
continue by themselves.

With NAME, pass over the missing entries of that journal, or else over the one
entry at which it fails or hangs.

With --to N, continue with entry N+1. That moves a position back only in a
journal that has stopped as changed. If its counter is absent, --to 0 removes
the position.

Exit code 4 if a journal stays stopped. The others continue.`

// shownBytes bounds the value of an entry in a plan.
const shownBytes = 1024

// skipRun is one run of group skip.
type skipRun struct {
	*groupRun
	group client.Group
	to    int64 // negative without --to
}

// skip is the plan for one journal. Without an action and a refusal, there is nothing to do.
type skip struct {
	journal client.JournalStatus
	to      int64  // at first the stored position, in the end the new one
	action  string // what that means for the group
	refusal string // why the journal stays stopped, with the remedy
}

func (a *app) groupSkipCommand() *cobra.Command {
	to := int64(-1)
	cmd := a.groupChange(&cobra.Command{
		Use:   "skip POSITIONS [NAME [--to N]]",
		Short: "Let a consumer group pass over missing or failing entries",
		Long:  groupSkipLong,
		Example: cli.Examples("ringkv group skip points/at/", "ringkv group skip points/at/ '{7}'",
			"ringkv group skip points/at/ '{7}' --to 42"),
		Args: cli.UsageArgs(cobra.RangeArgs(1, 2)),
	}, func(args []string) error {
		if to >= 0 && len(args) == 1 {
			return errors.New(`--to is for one journal: add its NAME, as "ringkv journal list" shows it`)
		}
		return nil
	}, func(ctx context.Context, r *groupRun) error {
		if r.stored == nil {
			return r.unknown()
		}
		return (&skipRun{r, client.Group{Journals: r.stored.Journals, Positions: r.positions}, to}).run(ctx)
	})
	cmd.Flags().Var(numberFlag(&to, 0), "to", "with NAME: continue after the entry with this number; 0 begins at entry 1")
	return cmd
}

func (r *skipRun) run(ctx context.Context) error {
	skips, err := r.selectJournals(ctx)
	if err != nil {
		return err
	}
	if err := eachSkip(ctx, skips, r.plan); err != nil {
		return err
	}
	var plan strings.Builder
	for _, s := range skips {
		if s.action != "" {
			fmt.Fprintf(&plan, "%s: %s\n", plain(r.group.Journals+s.journal.Name), s.action)
		}
	}
	if plan.Len() == 0 {
		return cmp.Or(r.Printf("nothing to skip\n"), r.refusals(skips))
	}
	if err := r.confirm(ctx, plan.String()); err != nil {
		return err
	}
	if err := eachSkip(ctx, skips, r.apply); err != nil {
		return err
	}
	moved := slices.DeleteFunc(slices.Clone(skips), func(s *skip) bool { return s.action == "" || s.refusal != "" })
	return cmp.Or(r.Printf("moved %s\n", cli.Counted(len(moved), "position")), r.refusals(skips))
}

// selectJournals returns an empty plan for the named journal, or else for each that needs an operator.
func (r *skipRun) selectJournals(ctx context.Context) (skips []*skip, _ error) {
	if len(r.names) > 0 {
		j, err := r.c.JournalStatus(ctx, r.group, strings.TrimPrefix(r.names[0], r.group.Journals))
		if errors.Is(err, client.ErrNotFound) {
			return nil, fmt.Errorf(`journal %q in %q: %w; "ringkv journal list" shows the names`, r.names[0], r.group.Journals, client.ErrNotFound)
		}
		return []*skip{{journal: j}}, err
	}
	failing := 0
	for j, err := range r.c.Journals(ctx, r.group) {
		switch {
		case err != nil:
			return nil, err
		case j.NeedsOperator():
			skips = append(skips, &skip{journal: j})
		case hasProblem(j, client.ProblemFailing):
			failing++
		}
	}
	if failing > 0 {
		r.Note("workers retry a failing entry in %s. To pass over one, add the journal's NAME", cli.Counted(failing, "journal"))
	}
	return skips, nil
}

// plan fills in s. It rests on what the journal contains now, because a restore may have brought entries back.
func (r *skipRun) plan(ctx context.Context, s *skip) error {
	j := s.journal
	if j.Position != nil {
		s.to = j.Position.Number
	}
	switch {
	case hasProblem(j, client.ProblemInvalid) && (j.Last == 0 || r.to < 0):
		s.refusal = j.Problem.Reason
	case r.to >= 0:
		s.planTo(r.to)
	case hasProblem(j, client.ProblemChanged):
		s.refusal = fmt.Sprintf("%s. Name the last of its present entries that the group has handled, or 0: %s", j.Problem.Reason,
			skipLine(r.positions, j.Name, "--to", "N"))
	default:
		return r.planNext(ctx, s)
	}
	return nil
}

func (s *skip) planTo(to int64) {
	switch changed := hasProblem(s.journal, client.ProblemChanged); {
	case to > s.journal.Last:
		s.refusal = fmt.Sprintf("its last entry is %d, so --to must not be higher", s.journal.Last)
	case to < s.to && !changed:
		s.refusal = fmt.Sprintf(`the group has handled %s: to take the effects back too, run "ringkv group rollback"`, numbersText(to+1, s.to))
	case changed && to == 0:
		s.action = fmt.Sprintf("give up position %d, and handle all entries that the journal has or gets", s.to)
	case changed:
		s.action = fmt.Sprintf("count %s as handled, and handle all later ones", numbersText(1, to))
	case to > s.to:
		s.action = "skip " + numbersText(s.to+1, to)
	default:
		s.action = fmt.Sprintf("begin again at entry %d", to+1)
	}
	s.to = to
}

// planNext passes over the missing entries after the position, or else over a failing one.
func (r *skipRun) planNext(ctx context.Context, s *skip) error {
	j, after := s.journal, client.JournalPosition{Number: s.to}
	if s.to == 0 {
		after = client.JournalStart()
	}
	entry, err := firstOf(r.c.Entries(ctx, r.group.Journals+j.Name, after))
	trimmed, isTrimmed := errors.AsType[*client.TrimmedError](err)
	switch {
	case isTrimmed:
		s.to = min(trimmed.First-1, j.Last)
		s.action = fmt.Sprintf("skip %s: deleted or expired", numbersText(after.Number+1, trimmed.First-1))
	case err != nil || entry.Position.Number == 0 || !hasProblem(j, client.ProblemFailing):
		return err
	case j.Problem.Entry != 0:
		s.refusal = fmt.Sprintf("entry %d shares its transaction with earlier ones, which must not be skipped. Let the workers begin again "+
			"with a single entry, and repeat this command when it hangs again: %s", j.Problem.Entry,
			skipLine(r.positions, j.Name, "--to", fmt.Sprint(s.to)))
	default:
		s.to = entry.Position.Number
		s.action = fmt.Sprintf("skip entry %d: %s", s.to, shown(entry))
	}
	return nil
}

func (r *skipRun) apply(ctx context.Context, s *skip) error {
	if s.action == "" {
		return nil
	}
	err := r.c.Resume(ctx, r.group, s.journal, client.JournalPosition{Number: s.to})
	if errors.As(err, new(*client.TxnFailedError)) {
		s.refusal = "it has changed meanwhile: run the command again"
		return nil
	}
	return err
}

// refusals prints why journals stay as they are, and returns the error for them.
func (r *skipRun) refusals(skips []*skip) error {
	refused := 0
	for _, s := range skips {
		if s.refusal != "" {
			refused++
			r.Note("%s: %s", plain(r.group.Journals+s.journal.Name), plain(s.refusal))
		}
	}
	if refused == 0 {
		return nil
	}
	return conditionFailed{fmt.Errorf("could not move the position in %s", cli.Counted(refused, "journal"))}
}

// eachSkip calls fn concurrently, and returns the first error.
func eachSkip(ctx context.Context, skips []*skip, fn func(context.Context, *skip) error) error {
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(journalsAtOnce)
	for _, s := range skips {
		calls.Go(func() error { return fn(ctx, s) })
	}
	return calls.Wait()
}

func numbersText(first, last int64) string {
	if first == last {
		return fmt.Sprintf("entry %d", first)
	}
	return fmt.Sprintf("entries %d to %d", first, last)
}

func shown(e client.Entry) string {
	if len(e.Value) > shownBytes {
		return fmt.Sprintf("%s… (%d bytes)", plain(string(e.Value[:shownBytes])), len(e.Value))
	}
	return plain(string(e.Value))
}
