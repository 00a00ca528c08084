package keycmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/jsondoc"
)

const updateAllLong = `Change the JSON objects with a prefix, while other programs use them. Each
record is changed at most once, and no other write is lost. While the node has
other clients, the command rests four times as long as it writes.

--patch is a JSON Merge Patch, in which null removes a field. --copy stores the
value of the field FROM, as it was before the patch, in the field TO. It does
nothing to a record without FROM, and is refused if no selected record has that.

--progress names a key outside the prefix, which stores how far the change is.
Repeat the same command to continue it. Once it is complete, the command does
nothing. Give each change a key of its own.

The command goes in the order of the keys, and misses writes to keys that it
has already passed. So update your programs first, and count what remains with
"ringkv totals".

` + filterHelp + `
A value that is no JSON object counts as a misfit too.`

const (
	// shownChanges is how many changes a dry run prints.
	shownChanges = 10
	// progressLineEvery is the time between two lines of progress, if standard error is no terminal.
	progressLineEvery = 10 * time.Second
)

// updateAllRun is one run of update-all.
type updateAllRun struct {
	*app
	opts   client.UpdateAllOptions
	filter filterFlags
	edit   recordEdit

	hasChecked bool          // checkCopies has ended, whose misfits the change reports again
	hasRecords bool          // the change has selected one
	shown      []shownChange // of a dry run
}

// shownChange is a record before and after its change.
type shownChange struct {
	cli.KeyField
	key    string
	Before string `json:"before"`
	After  string `json:"after"`
}

func (a *app) updateAllCommand() *cobra.Command {
	u := &updateAllRun{app: a}
	cmd := a.ClientCommand(&cobra.Command{
		Use:        "update-all PREFIX --progress KEY",
		SuggestFor: []string{"update", "migrate", "backfill"},
		Short:      "Change all records with a prefix",
		Long:       updateAllLong,
		Example: cli.Examples(`ringkv update-all ship/ --progress updates/insured --where '!/insured' \`, `  --patch '{"insured":false}'`,
			`ringkv update-all ship/ --progress updates/rename --where '/weight!' \`, `  --copy /weight=/grams --patch '{"weight":null}' --dry-run`),
		Args: cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if u.opts.ProgressKey == "" {
				return cli.UsageError(cmd, errors.New("--progress is missing: give a new key for this change, such as updates/add-weight"))
			}
			if err := u.edit.check(); err != nil {
				return cli.UsageError(cmd, err)
			}
			return a.filtered(cmd, &u.filter, func(where []client.Filter) error {
				u.opts.Prefix = args[0]
				u.opts.Where = where
				u.opts.OnMisfits = u.filter.onMisfits
				u.opts.Change = u.edit.String()
				report := a.OnMisfits
				a.OnMisfits = func(m api.Misfits) {
					if u.hasChecked {
						report(m)
					}
				}
				return a.WithGivenTimeout(cmd, u.run)
			})
		},
	})
	timeout := cmd.Flags().Lookup("timeout")
	timeout.Usage = "time limit; there is none unless this flag is given"
	timeout.DefValue = "0s"
	cmd.Flags().Var(singleFlag(&u.opts.ProgressKey, "KEY"), "progress", "the key that stores how far this change is")
	cmd.Flags().Var(&stepFlag{form: "JSON", set: u.edit.setPatch}, "patch", "merge this object into each record")
	cmd.Flags().Var(&stepFlag{form: "FROM=TO", set: u.edit.addCopy}, "copy", "copy a field; repeatable")
	u.filter.addTo(cmd, api.MisfitsFail)
	cmd.Flags().BoolVar(&u.opts.DryRun, "dry-run", false, "write nothing: count the changes, and show ten")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print the result as JSON")
	a.AcceptPrefix(cmd, false)
	return cmd
}

func (u *updateAllRun) run(ctx context.Context, c *client.Client) error {
	if err := u.checkCopies(ctx, c); err != nil {
		return err
	}
	u.hasChecked = true
	var end func()
	u.opts.Progress, end = u.newProgress()
	status, err := c.UpdateAll(ctx, u.opts, u.change)
	end()
	if err != nil && status.Earlier+status.Changed > 0 && !u.opts.DryRun {
		u.Note("%s changed so far. The same command continues the change", cli.Counted(status.Earlier+status.Changed, "record"))
	}
	if err != nil {
		return explainNoObject(err)
	}
	if !u.hasRecords && !status.WasComplete && status.Earlier == 0 {
		u.Warn("no record is selected. If you expected some, check the prefix and --where, and give a new progress key")
	}
	return u.printResult(status)
}

// explainNoObject names the flag in the error for a value that is no object. Unlike other misfits, the client finds that itself.
func explainNoObject(err error) error {
	if misfit, ok := errors.AsType[*api.MisfitsError](err); ok && !errors.As(err, new(*api.Problem)) {
		return fmt.Errorf("the value of %q is no JSON object. Correct or delete it, and repeat the command. "+
			"To leave such values unchanged, add --on-misfits report", misfit.Key)
	}
	return err
}

// checkCopies refuses to begin if no selected record has the source of a copy. With a misspelled one, a rename would only remove the field.
// It reads until it has met all sources, so usually one page.
func (u *updateAllRun) checkCopies(ctx context.Context, c *client.Client) error {
	if len(u.edit.copies) == 0 {
		return nil
	}
	errMet := errors.New("all sources were met")
	unmet := slices.Clone(u.edit.copies)
	selected := 0
	search := u.opts
	search.DryRun = true
	status, err := c.UpdateAll(ctx, search, func(item client.Item) (any, error) {
		selected++
		unmet = slices.DeleteFunc(unmet, func(c fieldCopy) bool {
			_, err := jsondoc.Lookup(item.Value, []byte(c.from))
			return err == nil
		})
		if len(unmet) == 0 {
			return nil, errMet
		}
		return struct{}{}, nil
	})
	switch {
	case errors.Is(err, errMet):
		return nil
	case err != nil || selected == 0 || status.Earlier > 0:
		return explainNoObject(err)
	}
	const text = "%w: none of the selected records has the field %s of --copy. Check its spelling, or add --where '%[2]s!'"
	return fmt.Errorf(text, client.ErrInvalid, plain(unmet[0].from))
}

func (u *updateAllRun) change(item client.Item) (any, error) {
	u.hasRecords = true
	edited, result, err := u.edit.apply(item.Value)
	if err != nil {
		return nil, fmt.Errorf("cannot change %q: %w", item.Key, err)
	}
	if u.opts.DryRun && result != nil && len(u.shown) < shownChanges {
		u.shown = append(u.shown, shownChange{cli.KeyOf(item.Key), item.Key, string(item.Value), string(edited)})
	}
	return result, nil
}

// newProgress returns the function that shows the progress. On a terminal that is one line, which end removes.
func (u *updateAllRun) newProgress() (_ func(client.UpdateAllStatus), end func()) {
	show := func(line string) { u.Note("%s", line) }
	every := progressLineEvery
	end = func() {}
	if output.IsTerminal(u.Stderr) {
		show = output.Progress(u.Stderr)
		every = time.Second / 2
		end = func() { show("") }
	}
	shownAt := time.Now()
	return func(s client.UpdateAllStatus) {
		if time.Since(shownAt) < every {
			return
		}
		shownAt = time.Now()
		line := u.verb() + " " + cli.Counted(s.Earlier+s.Changed, "record")
		if s.Left >= 0 {
			line += fmt.Sprintf(", %d to go, %v left", s.Left, s.TimeLeft.Round(time.Second))
		}
		show(line)
	}, end
}

func (u *updateAllRun) verb() string {
	if u.opts.DryRun {
		return "would change"
	}
	return "changed"
}

func (u *updateAllRun) printResult(s client.UpdateAllStatus) error {
	var text string
	for _, c := range u.shown {
		text += fmt.Sprintf("%s\n- %s\n+ %s\n", plain(c.key), plain(c.Before), plain(c.After))
	}
	text += u.verb() + " " + cli.Counted(s.Changed, "record")
	switch {
	case s.WasComplete:
		text += fmt.Sprintf(": this change was already complete, with %s", cli.Counted(s.Earlier, "record"))
	case s.Earlier > 0:
		text += fmt.Sprintf(", after %d in earlier runs", s.Earlier)
	}
	return u.PrintResult(struct {
		Changed     int           `json:"changed"`
		Earlier     int           `json:"earlier"`
		WasComplete bool          `json:"was_complete"`
		DryRun      bool          `json:"dry_run,omitempty"`
		Examples    []shownChange `json:"examples,omitempty"`
	}{s.Changed, s.Earlier, s.WasComplete, u.opts.DryRun, u.shown}, "%s\n", text)
}
