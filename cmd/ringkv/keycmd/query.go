package keycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

const queryLong = `List the records of an index in its order. The output is that of "ringkv list".

--equal and --equal-null give the values of the leading fields, in the order of
the fields. --start and --end bound the next field. Write values without JSON's
quotes: each is converted to the type of its field. A time looks like
2027-01-01T00:00:00Z.

--equal-null finds the records in which a field is absent or null. No range
includes those.

The result includes all writes that were acknowledged before the command
started. It may show only a part of a transaction. No key appears twice, but a
record whose fields change meanwhile may be missing. For a sum, use
"ringkv totals".

` + filterHelp + "\n\n" + outputHelp

func (a *app) queryCommand() *cobra.Command {
	var (
		opts   client.QueryOptions
		s      selection
		filter filterFlags
		wanted listingOutput
	)
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "query NAME",
		Short: "List records by the fields of an index",
		Long:  queryLong,
		Example: cli.Examples("ringkv query by-seller --equal s7 --start 100 --values",
			"ringkv query due --end 2027-01-01T00:00:00Z --reverse --limit 50", "ringkv query due --equal-null", "ringkv query due --misfits",
			"ringkv query by-seller --equal s7 --where /state=paid",
			"ringkv query by-seller --equal s7 --column /total --column /due > s7.csv"),
		Args: cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cmp.Or(checkQuery(args[0], &s, &opts), a.checkOutput(&wanted)); err != nil {
				return cli.UsageError(cmd, err)
			}
			opts.KeysOnly = a.printsOnlyKeys(&wanted)
			return a.filtered(cmd, &filter, func(where []client.Filter) error {
				opts.Where, opts.OnMisfits = where, filter.onMisfits
				return a.query(cmd, args[0], &s, opts, &wanted)
			})
		},
	})
	cmd.Flags().Lookup("timeout").Usage = "time limit; without this flag, only each page has one"
	s.addTo(cmd)
	filter.addTo(cmd, api.MisfitsReport)
	cmd.Flags().BoolVar(&opts.Misfits, "misfits", false, "list the records whose fields do not fit their types")
	cmd.Flags().IntVar(&opts.Limit, "limit", 0, "maximum number of records; 0: no limit")
	cmd.Flags().BoolVar(&opts.Reverse, "reverse", false, "list the last record first")
	a.outputFlags(cmd, &wanted)
	return cmd
}

// checkQuery validates what needs no definition.
func checkQuery(name string, s *selection, opts *client.QueryOptions) error {
	switch {
	case opts.Limit < 0:
		return fmt.Errorf("--limit %d: want 0 or more", opts.Limit)
	case opts.Misfits && !s.isEmpty():
		return errors.New("--misfits cannot be combined with --equal, --equal-null, --start or --end")
	}
	return fieldindex.CheckName(name)
}

func (a *app) query(cmd *cobra.Command, name string, s *selection, opts client.QueryOptions, wanted *listingOutput) error {
	if !cmd.Flags().Changed("timeout") {
		opts.Timeout = cli.DefaultTimeout
	}
	return a.printListing(cmd, false, func(ctx context.Context, c *client.Client, out io.Writer) error {
		if !s.isEmpty() {
			x, err := findIndex(ctx, c, name)
			if err != nil {
				return err
			}
			if opts.Equal, opts.Start, opts.End, err = a.convertSelection(cmd, s, &x.Index); err != nil {
				return err
			}
			if x.Misfits > 0 && predatesTotals(ctx, c, name) { // such a node reports none
				a.warnOfMisfits(x)
			}
		}
		err := a.printItems(c.Query(ctx, name, opts), wanted, out)
		if failed, ok := errors.AsType[*client.Error](err); ok && failed.Attempts == 0 && errors.Is(err, api.ErrTooLarge) {
			return fmt.Errorf("%w\nSelect fewer records, or use \"ringkv list --where\" or \"ringkv totals\"", err)
		}
		return err
	})
}
