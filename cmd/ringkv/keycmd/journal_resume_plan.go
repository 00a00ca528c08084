package keycmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// shownBytes bounds the value of an entry in a plan.
const shownBytes = 1024

// resumption is the plan for one journal. It rests on what the journal contains now: since the workers stopped, a restore may have brought
// entries back. Without notes and a refusal, there is nothing to do.
type resumption struct {
	key     string
	journal client.JournalStatus
	after   client.JournalPosition // at first the stored position, in the end the new one
	notes   []string               // what that means for the group
	refusal string                 // why the journal cannot be resumed, with the remedy
}

func newResumption(g client.Group, j client.JournalStatus) *resumption {
	p := &resumption{key: g.Journals + j.Name, journal: j, after: client.JournalStart()}
	if j.Position != nil {
		p.after = *j.Position
	}
	return p
}

func (p *resumption) String() string {
	heading := plain(p.key)
	if problem := p.journal.Problem; problem != nil {
		heading += ": " + plain(problem.Reason)
	}
	lines := p.notes
	if p.refusal != "" {
		lines = []string{"cannot be resumed: " + p.refusal}
	}
	return heading + "\n  " + strings.Join(lines, "\n  ") + "\n"
}

func (p *resumption) notef(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// plan fills in p. It writes nothing.
func (r *resumeRun) plan(ctx context.Context, p *resumption) error {
	var err error
	switch j := p.journal; {
	case strings.HasSuffix(j.Name, "/"):
		p.refusal = "no worker of this group handles its entries: move or delete them, or restore their counter"
	case hasProblem(j, client.ProblemInvalid) && errors.Is(j.Problem.Err, client.ErrTooLarge):
		p.refusal = "no worker of this group handles its entries: give the journal a shorter name"
	case hasProblem(j, client.ProblemInvalid) && j.Position != nil:
		p.refusal = "its counter was overwritten: stop the writers, and set it to the number of the highest entry"
	case hasProblem(j, client.ProblemInvalid): // the key may be the user's own data, so it is not overwritten
		p.refusal = fmt.Sprintf("check PREFIX and --positions. If %q is a damaged position, delete it, and set a new one with --after", r.group.Positions+j.Name)
	case r.after >= 0:
		err = r.planAfter(ctx, p)
	case r.skip:
		err = r.planSkip(ctx, p)
	default:
		err = r.planStopped(ctx, p)
	}
	if errors.Is(err, client.ErrJournalChanged) { // as while a restore runs; the other journals can still be resumed
		p.refusal = "it has just changed: run the command again"
		return nil
	}
	if len(p.notes) > 0 || p.journal.Problem != nil {
		p.notef("continues with entry %d", p.after.Number+1)
	}
	return err
}

// planStopped accepts a new version of the entry at the position, and then the loss of the entries that follow it.
func (r *resumeRun) planStopped(ctx context.Context, p *resumption) error {
	j := p.journal
	entry, err := entryAt(ctx, r.c, p.key, p.after.Number)
	if err != nil {
		return err
	}
	changed, exists := hasProblem(j, client.ProblemChanged), entry.Position.Number > 0
	switch {
	case changed && j.Problem.Restarted:
		p.refusal = fmt.Sprintf("its counter has been below position %v, so entries up to that number may be new. To go on, %s", j.Position, r.afterAdvice(p))
		return nil
	case j.Last < p.after.Number:
		p.refusal = fmt.Sprintf("its counter is gone. If it was deleted by mistake, restore it. If it has ended, remove its position: %s",
			journalLine("delete", p.key, "--positions", r.group.Positions))
		return nil
	case changed && !exists:
		p.refusal = fmt.Sprintf("entry %d is gone, so it is unknown whether the journal has started again. To go on, %s", p.after.Number, r.afterAdvice(p))
		return nil
	case exists && entry.Position != p.after && (changed || p.after.Version != 0):
		p.after = entry.Position
		p.notef("accepts the new version of entry %d: %s", p.after.Number, shown(entry))
		p.notef("warning: this entry and earlier ones may be new, and would never be handled. If so, use --after")
	case p.after.Number == 0 && hasProblem(j, client.ProblemTrimmed):
		p.notef("warning: if the group's position here was deleted by mistake, it would handle entries a second time. If so, %s",
			keyformat.FollowDisasterSteps)
	}
	if err := r.planGap(ctx, p); err != nil {
		return err
	}
	if hasProblem(j, client.ProblemFailing) && len(p.notes) == 0 {
		p.refusal = "it has not stopped, and the workers retry the entry. To pass over it, run: " + resumeLine(r.group, "--name", j.Name, "--skip")
	}
	return nil
}

// planGap moves the position over the entries that are gone.
func (r *resumeRun) planGap(ctx context.Context, p *resumption) error {
	_, err := entryAfter(ctx, r.c, p.key, p.after)
	trimmed, ok := errors.AsType[*client.TrimmedError](err)
	if !ok {
		return err
	}
	lastGone := trimmed.First - 1
	now, err := r.c.JournalStatus(ctx, r.group, p.journal.Name)
	if now.Last < lastGone { // appends would use the skipped numbers
		p.refusal = fmt.Sprintf("its counter is %d, behind entry %d: stop the writers, and set it to the number of the highest entry", now.Last, trimmed.First)
	}
	p.notef("skips %s: deleted or expired", numbersText(p.after.Number+1, lastGone))
	p.after = client.JournalPosition{Number: lastGone}
	return err
}

func (r *resumeRun) planSkip(ctx context.Context, p *resumption) error {
	if !hasProblem(p.journal, client.ProblemFailing) {
		p.refusal = "no entry fails there, so leave out --skip. To pass over an entry that kills its worker, give its number to --after"
		return nil
	}
	if slow := p.journal.Problem.Entry; slow != 0 {
		p.refusal = fmt.Sprintf("entry %d shares its transaction with earlier ones, which must not be skipped. Let the workers begin again "+
			"with a single entry, and repeat this command when it hangs again: %s", slow, resumeLine(r.group, "--name", p.journal.Name, "--after", fmt.Sprint(p.after.Number)))
		return nil
	}
	entry, err := entryAfter(ctx, r.c, p.key, p.after)
	if errors.Is(err, client.ErrTrimmed) || errors.Is(err, client.ErrJournalChanged) || err == nil && entry.Position.Number == 0 {
		p.refusal = "the entry that has failed was deleted or replaced, so leave out --skip"
		return nil
	}
	p.after = entry.Position
	p.notef("skips entry %d: %s", p.after.Number, shown(entry))
	return err
}

func (r *resumeRun) planAfter(ctx context.Context, p *resumption) error {
	if r.after > p.journal.Last {
		p.refusal = fmt.Sprintf("its last entry is %d, so --after must not be higher", p.journal.Last)
		return nil
	}
	entry, err := entryAt(ctx, r.c, p.key, r.after)
	if err != nil {
		return err
	}
	switch old := p.after.Number; {
	case hasProblem(p.journal, client.ProblemChanged) && r.after > 0:
		p.notef("counts %s as handled, and all later ones as new", numbersText(1, r.after))
	case hasProblem(p.journal, client.ProblemChanged):
		p.notef("counts all entries as new")
	case r.after > old:
		p.notef("skips %s", numbersText(old+1, r.after))
	case r.after < old:
		p.notef("warning: handles %s a second time", numbersText(r.after+1, old))
	default:
		p.notef("stays at its position")
	}
	p.after = client.JournalPosition{Number: r.after, Version: entry.Position.Version}
	if r.after == 0 {
		p.after = client.JournalStart()
	}
	return r.planGap(ctx, p)
}

func (r *resumeRun) afterAdvice(p *resumption) string {
	return "name the last entry that the group has handled among those that the journal has now, or 0 if all are new: " + resumeLine(r.group, "--name", p.journal.Name, "--after", "N")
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
