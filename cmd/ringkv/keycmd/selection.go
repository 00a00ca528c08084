package keycmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/storage/command"
)

// selection is the flags of query and totals that select a range of an index. It has their values as text.
type selection struct {
	equal      []*string // nil stands for --equal-null
	start, end string    // "" for no bound: an empty flag is refused
}

func (s *selection) addTo(cmd *cobra.Command) {
	cmd.Flags().Var(&stepFlag{form: "VALUE", set: s.addEqual}, "equal", "the value of the index's next field; repeatable")
	null := cmd.Flags().VarPF(&stepFlag{form: "bool", set: s.addNull}, "equal-null", "", "the next field is absent or null; repeatable")
	null.NoOptDefVal, null.DefValue = "true", "false"
	cmd.Flags().Var(singleFlag(&s.start, "VALUE"), "start", "the lower bound of the field after those; inclusive")
	cmd.Flags().Var(singleFlag(&s.end, "VALUE"), "end", "the upper bound of that field; exclusive")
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

// findIndex returns the index with a name. If the node does not list it, a query tells whether it is absent or forbidden.
func findIndex(ctx context.Context, c *client.Client, name string) (*api.IndexStatus, error) {
	x, err := listedIndex(ctx, c, name)
	if x != nil || err != nil {
		return x, err
	}
	if _, _, err := c.QueryPage(ctx, name, client.QueryOptions{Limit: 1, KeysOnly: true, Timeout: cli.DefaultTimeout}); err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("the node has only just heard of the index %s: run the command again", name)
}

// convertSelection returns the values in the types of their fields. It checks them as a node does, before any is sent.
func (a *app) convertSelection(cmd *cobra.Command, s *selection, definition *api.Index) (equal []any, start, end any, _ error) {
	x, err := compileIndex(definition)
	if err != nil {
		return nil, nil, nil, err
	}
	needed := len(s.equal)
	if s.start != "" || s.end != "" {
		needed++
	}
	if needed > len(x.Fields) {
		const text = "the flags need %d fields, but %s orders %s. Each --equal takes one field, and --start and --end bound the next"
		return nil, nil, nil, cli.UsageError(cmd, fmt.Errorf(text, needed, x.Name, describeIndex(definition)))
	}
	last := x.Fields[needed-1].Type
	q := fieldindex.Query{Start: bound(last, s.start), End: bound(last, s.end)}
	for i, text := range s.equal {
		value := operand(x.Fields[i].Type, text)
		q.Equal = append(q.Equal, value)
		equal = append(equal, value)
	}
	a.warnOfSkippedField(x.Fields[len(s.equal):], cmp.Or(s.start, s.end))
	low, high, err := x.Bounds(q)
	if err == nil && string(low) > string(high) {
		err = cli.UsageError(cmd, errors.New("--start is invalid: "+command.StartAboveEnd))
	}
	return equal, anyBound[json.RawMessage](q.Start), anyBound[json.RawMessage](q.End), err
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
