package keycmd

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/keyformat"
)

const journalListLong = `List the journals directly below PREFIX, each with the number of its last entry.
The last line has the totals.

With --positions, also show the position of that consumer group, the number of
entries after it, and why a journal waits. The totals then end with the number
of workers.

  failing  the next entry has failed and is retried, or has run for 30 s
  trimmed  the next entry is gone; it continues once that is restored or skipped
  changed  the counter is absent, has another id, or is below the position
  invalid  it is no journal, its name is too long, or the position is damaged

Most reasons are stored by workers, so they appear only after one has run.
The list is no snapshot.

Exit code 4 if the group needs an operator: a journal has stopped, its counter or
position is damaged, its name is too long, or a folder that is no journal has
entries. --problems prints only these rows, those of failing journals, and the
totals.`

const (
	// rowsPerTable bounds the memory of the list: columns are aligned within so many rows.
	rowsPerTable = 10_000
	// stoppedInError is the number of journals that the error names.
	stoppedInError = 10
)

func (a *app) journalListCommand() *cobra.Command {
	var g client.Group
	var onlyProblems bool
	cmd := a.ClientCommand(&cobra.Command{
		Use:     "list PREFIX",
		Aliases: []string{"ls"},
		Short:   "List journals, and how far a consumer group is behind",
		Long:    journalListLong,
		Example: cli.Examples("ringkv journal list ledger/", "ringkv journal list ledger/ --positions points/at/ --json"),
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			g.Journals = args[0]
			if err := refuseJournalKey(g.Journals); err != nil {
				return cli.UsageError(cmd, err)
			}
			return a.WithGivenTimeout(cmd, func(ctx context.Context, c *client.Client) error { return a.listJournals(ctx, c, g, onlyProblems) })
		},
	})
	cmd.Flags().Lookup("timeout").Usage = cli.ListingTimeout
	cmd.Flags().Var(singleFlag(&g.Positions, "FOLDER"), "positions", "the folder of the group's positions, such as points/at/")
	cmd.Flags().BoolVar(&onlyProblems, "problems", false, "print only the journals that fail or need an operator")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON lines")
	a.AcceptPrefix(cmd, true)
	return cmd
}

func (a *app) listJournals(ctx context.Context, c *client.Client, g client.Group, onlyProblems bool) (err error) {
	out := bufio.NewWriter(a.Stdout)
	totals := journalTotals{End: true}
	if g.Positions != "" {
		totals.groupTotals = &groupTotals{}
	}
	if err := cmp.Or(a.writeJournals(ctx, c, g, onlyProblems, out, &totals), out.Flush()); err != nil {
		return err
	}
	if g.Positions != "" {
		totals.Workers, err = c.Workers(ctx, g)
		if err != nil {
			return err
		}
	}
	if err := a.PrintResult(&totals, "%v\n", &totals); err != nil || g.Positions == "" {
		return err
	}
	if err := a.warnUnlessActive(ctx, c, g.Positions); err != nil || totals.Stopped == 0 {
		return err
	}
	if more := totals.Stopped - len(totals.stoppedNames); more > 0 {
		totals.stoppedNames = append(totals.stoppedNames, fmt.Sprintf("and %d more", more))
	}
	return conditionFailed{fmt.Errorf("the group has stopped at %s\nTo see how it can continue, run: %s",
		strings.Join(totals.stoppedNames, ", "), skipLine(g.Positions))}
}

// warnUnlessActive explains why a group has no positions, or does not advance.
func (a *app) warnUnlessActive(ctx context.Context, c *client.Client, positions string) error {
	g, err := readGroup(ctx, c, positions)
	switch {
	case err != nil:
	case g == nil:
		a.Warn(fmt.Sprintf("the group %q does not exist: check --positions for a typo, unless no worker has run yet", positions))
	case g.State != keyformat.Active:
		a.Warn(fmt.Sprintf("the group %q is %s, so its workers wait", positions, g.State))
	}
	return err
}

// writeJournals writes a row for each journal, and adds it to totals.
func (a *app) writeJournals(ctx context.Context, c *client.Client, g client.Group, onlyProblems bool, out io.Writer, totals *journalTotals) error {
	table := output.Table(out)
	rows := 0
	for j, err := range c.Journals(ctx, g) {
		if err != nil {
			return cmp.Or(table.Flush(), err)
		}
		totals.add(j)
		harmless := g.Positions != "" && hasProblem(j, client.ProblemInvalid) && !j.NeedsOperator()
		if onlyProblems && (j.Problem == nil || harmless) {
			continue
		}
		if a.AsJSON {
			err = cli.WriteJSON(out, journalJSON(g, j))
		} else {
			_, err = io.WriteString(table, journalRow(g, j, rows == 0))
		}
		rows++
		if err == nil && rows%rowsPerTable == 0 {
			err = table.Flush()
		}
		if err != nil {
			return err
		}
	}
	return table.Flush()
}

// journalRow returns a line of the table, after the header if it is the first. The problem has no column, since most rows have none.
func journalRow(g client.Group, j client.JournalStatus, first bool) string {
	header, row := "NAME\tLAST\n", fmt.Sprintf("%s\t%d", plain(j.Name), j.Last)
	if g.Positions != "" {
		position := "none"
		if j.Position != nil {
			position = fmt.Sprint(j.Position.Number)
		}
		header = "NAME\tLAST\tPOSITION\tBACKLOG\n"
		row += fmt.Sprintf("\t%s\t%d", position, j.Backlog())
	}
	if j.Problem != nil {
		row += "  " + plain(fmt.Sprintf("%s: %s", j.Problem.Kind, j.Problem.Reason))
	}
	if first {
		return header + row + "\n"
	}
	return row + "\n"
}

func journalJSON(g client.Group, j client.JournalStatus) any {
	row := struct {
		cli.KeyField
		Name     string                  `json:"name"`
		Last     int64                   `json:"last"`
		Position *client.JournalPosition `json:"position,omitempty"`
		Backlog  *int64                  `json:"backlog,omitempty"`
		Problem  client.ProblemKind      `json:"problem,omitempty"`
		Reason   string                  `json:"reason,omitempty"`
		Stopped  bool                    `json:"stopped,omitempty"`
	}{KeyField: cli.KeyOf(g.Journals + j.Name), Name: j.Name, Last: j.Last, Position: j.Position, Stopped: j.NeedsOperator()}
	if g.Positions != "" {
		row.Backlog = new(j.Backlog())
	}
	if j.Problem != nil {
		row.Problem, row.Reason = j.Problem.Kind, j.Problem.Reason
	}
	return row
}

// journalTotals is the last line of the list.
type journalTotals struct {
	End          bool  `json:"end"`
	Journals     int   `json:"journals"`
	Appended     int64 `json:"appended"` // the sum of the counters
	Others       int   `json:"others"`   // keys and folders that are no journals
	*groupTotals       // nil without --positions
}

type groupTotals struct {
	Backlog int64 `json:"backlog"`
	Failing int   `json:"failing"`
	Stopped int   `json:"stopped"` // journals and folders that need an operator
	Workers int   `json:"workers"`

	stoppedNames []string // the first ones
}

func (t *journalTotals) add(j client.JournalStatus) {
	if hasProblem(j, client.ProblemInvalid) && j.Last == 0 && j.Position == nil {
		t.Others++
	} else {
		t.Journals++
		t.Appended += j.Last
	}
	if t.groupTotals == nil {
		return
	}
	t.Backlog += j.Backlog()
	switch {
	case hasProblem(j, client.ProblemFailing):
		t.Failing++
	case j.NeedsOperator():
		t.Stopped++
		if len(t.stoppedNames) < stoppedInError {
			t.stoppedNames = append(t.stoppedNames, plain(j.Name))
		}
	}
}

func (t *journalTotals) String() string {
	text := fmt.Sprintf("%s, %s appended", cli.Counted(t.Journals, "journal"), cli.CountedEntries(t.Appended))
	if t.groupTotals != nil {
		text += fmt.Sprintf(", backlog %d, %d failing, %d stopped", t.Backlog, t.Failing, t.Stopped)
	}
	if t.Others > 0 {
		text += fmt.Sprintf("; %s", cli.Counted(t.Others, "other name"))
	}
	if t.groupTotals != nil {
		text += fmt.Sprintf("; %s", cli.Counted(t.Workers, "worker"))
	}
	return text
}
