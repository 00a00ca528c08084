package keycmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/storage/command"
)

const queryLong = `List the records of an index in its order. The output is that of "ringkv list".

--equal and --equal-null give the values of the leading fields, in the order of
the fields. --start and --end bound the next field. Write values without JSON's
quotes: each is converted to the type of its field. A time looks like
2027-01-01T00:00:00Z.

--equal-null finds the records in which a field is absent or null. No range
includes those.

The result includes all writes that were acknowledged before the command
started. It may show only a part of a transaction. A record whose fields change
meanwhile may appear twice, or not at all.

` + outputHelp

// selection is the flags of query that have values of fields, as text.
type selection struct {
	equal      []*string // nil stands for --equal-null
	start, end string    // "" for no bound: an empty flag is refused
}

func (a *app) queryCommand() *cobra.Command {
	var (
		opts   client.QueryOptions
		s      selection
		wanted listingOutput
	)
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "query NAME",
		Short: "List records by the fields of an index",
		Long:  queryLong,
		Example: cli.Examples("ringkv query by-seller --equal s7 --start 100 --values",
			"ringkv query due --end 2027-01-01T00:00:00Z --reverse --limit 50", "ringkv query due --equal-null", "ringkv query due --misfits",
			"ringkv query by-seller --equal s7 --column /total --column /due > s7.csv"),
		Args: cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cmp.Or(s.check(args[0], &opts), a.checkOutput(&wanted)); err != nil {
				return cli.UsageError(cmd, err)
			}
			opts.KeysOnly = a.printsOnlyKeys(&wanted)
			return a.query(cmd, args[0], &s, opts, &wanted)
		},
	})
	cmd.Flags().Lookup("timeout").Usage = "time limit; without this flag, only each page has one"
	cmd.Flags().Var(&stepFlag{form: "VALUE", set: s.addEqual}, "equal", "the value of the next field; repeatable")
	null := cmd.Flags().VarPF(&stepFlag{form: "bool", set: s.addNull}, "equal-null", "", "the next field is absent or null; repeatable")
	null.NoOptDefVal, null.DefValue = "true", "false"
	cmd.Flags().Var(singleFlag(&s.start, "VALUE"), "start", "the lower bound of the field after those; inclusive")
	cmd.Flags().Var(singleFlag(&s.end, "VALUE"), "end", "the upper bound of that field; exclusive")
	cmd.Flags().BoolVar(&opts.Misfits, "misfits", false, "list the records whose fields do not fit their types")
	cmd.Flags().IntVar(&opts.Limit, "limit", 0, "maximum number of records; 0: no limit")
	cmd.Flags().BoolVar(&opts.Reverse, "reverse", false, "list the last record first")
	a.outputFlags(cmd, &wanted)
	return cmd
}

func (s *selection) addEqual(text string) error {
	s.equal = append(s.equal, &text)
	return nil
}

func (s *selection) addNull(text string) error {
	given, err := strconv.ParseBool(text)
	if given {
		s.equal = append(s.equal, nil)
	}
	return err
}

func (s *selection) isEmpty() bool { return len(s.equal) == 0 && s.start == "" && s.end == "" }

// check validates what needs no definition.
func (s *selection) check(name string, opts *client.QueryOptions) error {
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
			x, err := findIndex(ctx, c, name, opts)
			if err != nil {
				return err
			}
			if err := a.convertSelection(s, &x.Index, &opts); err != nil {
				return cli.UsageError(cmd, err)
			}
			if wanted.isCSV() && x.Misfits > 0 { // a report may lack them, and its reader would trust its sums
				a.warnOfMisfits(x)
			}
		}
		return a.printItems(c.Query(ctx, name, opts), wanted, out)
	})
}

// findIndex returns the index with a name. If the node does not list it, a query tells whether it is absent or forbidden.
func findIndex(ctx context.Context, c *client.Client, name string, opts client.QueryOptions) (*api.IndexStatus, error) {
	x, err := listedIndex(ctx, c, name)
	if x != nil || err != nil {
		return x, err
	}
	if _, _, err := c.QueryPage(ctx, name, client.QueryOptions{Limit: 1, KeysOnly: true, Timeout: opts.Timeout}); err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("the node has only just heard of the index %s: run the command again", name)
}

// convertSelection sets Equal, Start and End. It checks them as a node does, so that its errors can name the flags.
func (a *app) convertSelection(s *selection, definition *api.Index, opts *client.QueryOptions) error {
	x, err := compileIndex(definition)
	if err != nil {
		return err
	}
	needed := len(s.equal)
	if s.start != "" || s.end != "" {
		needed++
	}
	if needed > len(x.Fields) {
		const text = "the flags need %d fields, but %s orders %s. Each --equal takes one field, and --start and --end bound the next"
		return fmt.Errorf(text, needed, x.Name, describeIndex(definition))
	}
	var q fieldindex.Query
	flags := map[string]string{"/start": "--start", "/end": "--end"}
	for i, text := range s.equal {
		value := operand(x.Fields[i].Type, text)
		q.Equal, opts.Equal = append(q.Equal, value), append(opts.Equal, value)
		flags["/equal/"+strconv.Itoa(i)] = "--equal"
	}
	if s.start != "" {
		q.Start = operand(x.Fields[needed-1].Type, &s.start)
		opts.Start = json.RawMessage(q.Start)
	}
	if s.end != "" {
		q.End = operand(x.Fields[needed-1].Type, &s.end)
		opts.End = json.RawMessage(q.End)
	}
	a.warnOfSkippedField(x.Fields[len(s.equal):], cmp.Or(s.start, s.end))
	low, high, err := x.Bounds(q)
	if err == nil && string(low) > string(high) {
		return errors.New("--start is invalid: " + command.StartAboveEnd)
	}
	return nameFlag(err, flags)
}

// warnOfSkippedField tells of a bound that looks like a time, but is compared with a text field before a time field. rest begins with the
// field that is bounded.
func (a *app) warnOfSkippedField(rest []fieldindex.Field, bound string) {
	_, err := time.Parse(time.RFC3339, bound)
	i := slices.IndexFunc(rest, func(f fieldindex.Field) bool { return f.Type == fieldindex.Time })
	if err == nil && i > 0 && rest[0].Type == fieldindex.Text {
		const warning = "--start and --end bound the text field %s, not %s. A query cannot skip a field: give --equal for %[1]s"
		a.Warn(fmt.Sprintf(warning, plain(rest[0].Pointer), plain(rest[i].Pointer)))
	}
}

// operand returns the JSON of a flag's value for a field of a type. Text that has no such JSON gives something that does not fit the type.
func operand(t fieldindex.Type, text *string) json.RawMessage {
	switch {
	case text == nil:
		return json.RawMessage("null")
	case !utf8.ValidString(*text):
		return json.RawMessage("[]")
	case (t == fieldindex.Number || t == fieldindex.Boolean) && !strings.Contains(*text, "null"):
		return json.RawMessage(*text)
	}
	quoted, _ := json.Marshal(*text) // cannot fail for text
	return quoted
}
