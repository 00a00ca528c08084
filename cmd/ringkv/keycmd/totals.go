package keycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

const totalsLong = `Count and sum the records with a prefix, or those in a range of an index. The
nodes compute the result. It is true at one point in time, and its sums are
exact.

--start and --end are whole keys. With --index, they and --equal select records
as in "ringkv query".

--group-by prints a row for each value of a field, and one for null. --of adds
the count, sum, minimum and maximum of a field's values that are not null. The
type of that field is number, unless you give another: decimal also takes
strings such as "19.90". Only these two types have a sum.

` + filterHelp

// totalsFlags are the flags of totals.
type totalsFlags struct {
	index       string
	selection   selection
	filter      filterFlags
	groupBy, of []fieldindex.Field
	csv         bool
}

func (a *app) totalsCommand() *cobra.Command {
	var f totalsFlags
	cmd := a.ClientCommand(&cobra.Command{
		Use:        "totals [PREFIX]",
		SuggestFor: []string{"sum", "aggregate"},
		Short:      "Count and sum records by groups",
		Long:       totalsLong,
		Example: cli.Examples("ringkv totals orders/ --group-by /seller --of /total",
			"ringkv totals orders/ --where /state=paid --of /total:decimal --csv",
			"ringkv totals --index by-created --start 2027-03-01T00:00:00Z \\", "  --end 2027-04-01T00:00:00Z --group-by /carrier --of /price"),
		Args: cli.UsageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			prefix := strings.Join(args, "")
			if err := cmp.Or(f.checkSelection(prefix), f.checkResult(a.AsJSON)); err != nil {
				return cli.UsageError(cmd, err)
			}
			return a.filtered(cmd, &f.filter, func(where []client.Filter) error { return a.totals(cmd, prefix, where, &f) })
		},
	})
	timeout := cmd.Flags().Lookup("timeout")
	timeout.Usage, timeout.DefValue = "time limit, up to a minute", api.MaxTimeout.String()
	cmd.Flags().Var(singleFlag(&f.index, "NAME"), "index", "select records of this index, in place of PREFIX")
	f.selection.addTo(cmd)
	cmd.Flags().Lookup("start").Usage = "the first key, or the lower bound of a field of --index"
	cmd.Flags().Lookup("end").Usage = "stop before this key, or before this value of that field"
	f.filter.addTo(cmd, api.MisfitsFail)
	cmd.Flags().Var(fieldsFlag(&f.groupBy, fieldindex.Text), "group-by", "group the records by this field; repeatable")
	cmd.Flags().Var(fieldsFlag(&f.of, fieldindex.Number), "of", "total this field; repeatable")
	cmd.Flags().BoolVar(&f.csv, "csv", false, "print CSV for a spreadsheet")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON")
	a.AcceptPrefix(cmd, true)
	return cmd
}

func (f *totalsFlags) checkSelection(prefix string) error {
	switch {
	case f.index != "" && prefix != "":
		return errors.New("want either PREFIX or --index: an index has its own prefix")
	case f.index != "":
		return fieldindex.CheckName(f.index)
	case len(f.selection.equal) > 0:
		return errors.New("--equal and --equal-null need --index: to select the records of a prefix by a field, use --where or --where-null")
	}
	return checkKeyRange(prefix, f.selection.start, f.selection.end)
}

func (f *totalsFlags) checkResult(asJSON bool) error {
	switch {
	case f.csv && asJSON:
		return errors.New("want either --csv or --json")
	case len(f.groupBy) > api.MaxGroupBy:
		return fmt.Errorf("give --group-by at most %d times: store a field that joins several", api.MaxGroupBy)
	case len(f.of) > api.MaxOf:
		return fmt.Errorf("give --of at most %d times: run the command again for the other fields", api.MaxOf)
	}
	return nil
}

func (a *app) totals(cmd *cobra.Command, prefix string, where []client.Filter, f *totalsFlags) error {
	timeout, err := cli.GivenTimeout(cmd)
	if err != nil {
		return err
	}
	if timeout > api.MaxTimeout {
		return cli.UsageError(cmd, fmt.Errorf("--timeout %v: a total takes at most a minute. If it needs more, total several ranges", timeout))
	}
	opts := client.TotalsOptions{
		Prefix: prefix, Index: f.index, Where: where, OnMisfits: f.filter.onMisfits, GroupBy: shortForms(f.groupBy), Of: shortForms(f.of),
	}
	return a.WithTimeout(cmd, timeout, func(ctx context.Context, c *client.Client) error {
		if err := a.selectTotals(ctx, cmd, c, &f.selection, &opts); err != nil {
			return err
		}
		result, err := c.Totals(ctx, opts)
		if err != nil {
			return err
		}
		if err := a.printTotals(wireTotals(&result, f.of), f); err != nil {
			return err
		}
		a.warnOfEmptyFields(result.Groups, f)
		return nil
	})
}

// selectTotals sets Equal, Start and End.
func (a *app) selectTotals(ctx context.Context, cmd *cobra.Command, c *client.Client, s *selection, opts *client.TotalsOptions) error {
	if opts.Index == "" || s.isEmpty() {
		opts.Start, opts.End = anyBound(s.start), anyBound(s.end)
		return nil
	}
	x, err := findIndex(ctx, c, opts.Index)
	if err != nil {
		return err
	}
	opts.Equal, opts.Start, opts.End, err = a.convertSelection(cmd, s, &x.Index)
	return err
}

// warnOfEmptyFields tells of fields that are probably mistyped.
func (a *app) warnOfEmptyFields(groups []client.TotalsGroup, f *totalsFlags) {
	if len(groups) == 0 || groups[0].Count == 0 {
		return // no record is selected
	}
	warnUnless := func(flag string, field fieldindex.Field, hasValue func(client.TotalsGroup) bool) {
		if !slices.ContainsFunc(groups, hasValue) {
			a.Warn(fmt.Sprintf("no selected record has a value for %s %s. %s", flag, plain(field.Pointer), spellingAdvice(flag, field.Pointer)))
		}
	}
	for i, field := range f.groupBy {
		warnUnless("--group-by", field, func(g client.TotalsGroup) bool { return g.By[i] != nil })
	}
	for i, field := range f.of {
		warnUnless("--of", field, func(g client.TotalsGroup) bool { return g.Of[i].Count > 0 })
	}
}
