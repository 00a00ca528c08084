package keycmd

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/units"
)

const indexListLong = `List the indexes that the token may query. With the permission admin or monitor,
list all.

SIZE is that of one replica of the entries, before compression. MISFITS counts
the records whose fields do not fit their types, up to 1000. STATE names the
nodes that are still building the index.

If a field is absent or null in records that are no misfits, FIELDS says in how
many. No range of that field includes them. Counting them needs a ready index,
feature level 18 and the permission to read the records. Each index gets a third
of the remaining time limit for it.`

// indexRow is an index with the number of records that lack each field.
type indexRow struct {
	status  api.IndexStatus
	lacking []int64 // in the order of the fields; nil if they were not counted
}

func (a *app) indexListCommand() *cobra.Command {
	cmd := a.ClientCommand(&cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the indexes with their progress",
		Long:    indexListLong,
		Example: cli.Examples("ringkv index list", "ringkv index list --json"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			a.OnMisfits = func(api.Misfits) {} // they have their own column
			return a.WithClient(cmd, a.listIndexes)
		},
	})
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON")
	return cmd
}

func (a *app) listIndexes(ctx context.Context, c *client.Client) error {
	all, err := c.Indexes(ctx)
	if err != nil {
		return err
	}
	rows := make([]indexRow, len(all))
	var uncounted []string
	var reason error
	for i, x := range all {
		rows[i].status = x
		if len(x.Building) > 0 {
			continue
		}
		rows[i].lacking, err = countLacking(ctx, c, &x.Index)
		if cli.Interrupted(ctx, err) {
			return err
		}
		if err != nil {
			uncounted = append(uncounted, x.Name)
			reason = cmp.Or(reason, err)
		}
	}
	table := cli.Table("NAME\tPREFIX\tFIELDS\tSIZE\tMISFITS\tSTATE\n", rows, (*indexRow).line)
	err = a.PrintResult(map[string][]indexRow{"indexes": rows}, "%s", table)
	if reason != nil {
		a.Note("the records that lack a field were not counted for %s: %v", strings.Join(uncounted, ", "), reason)
	}
	return err
}

// countLacking asks for a total of the index's own fields, which reads no record. It leaves most of the time for the other indexes.
func countLacking(ctx context.Context, c *client.Client, x *api.Index) (lacking []int64, _ error) {
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)/3)
	defer cancel()
	opts := client.TotalsOptions{Index: x.Name, OnMisfits: api.MisfitsReport}
	for _, f := range x.Fields {
		opts.Of = append(opts.Of, f.Field+":"+f.Type)
	}
	result, err := c.Totals(ctx, opts)
	if err != nil {
		return nil, err
	}
	all := result.Groups[0]
	for _, field := range all.Of {
		lacking = append(lacking, all.Count-field.Count)
	}
	return lacking, nil
}

func (r *indexRow) line() string {
	s := &r.status
	prefix := plain(s.Prefix)
	if s.Prefix == "" {
		prefix = "(all)"
	}
	fields := make([]string, len(s.Fields))
	for i, f := range s.Fields {
		fields[i] = plain(f.Field + ":" + f.Type)
		if r.lacking != nil && r.lacking[i] > 0 {
			fields[i] += fmt.Sprintf(" (lacking in %d)", r.lacking[i])
		}
	}
	size := units.FormatBytes(s.Bytes)
	return strings.Join([]string{s.Name, prefix, strings.Join(fields, " "), size, cli.MisfitCount(s), cli.IndexState(s)}, "\t")
}

// MarshalJSON implements json.Marshaler. It adds the member lacking to those of the HTTP API.
func (r indexRow) MarshalJSON() ([]byte, error) {
	status, err := json.Marshal(r.status)
	if err != nil {
		return nil, err
	}
	return json.Marshal(struct {
		Lacking []int64        `json:"lacking,omitzero"`
		Status  jsontext.Value `json:",embed"`
	}{r.lacking, status})
}
