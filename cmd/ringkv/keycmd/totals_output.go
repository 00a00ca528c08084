package keycmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

// totalsColumn is a column of the table and of the CSV.
type totalsColumn struct {
	measure string           // "count", "sum", "min" or "max"; "" for a field of --group-by
	field   fieldindex.Field // zero for the count of records
	value   func(*api.TotalsGroup) json.RawMessage
}

func (f *totalsFlags) columns() (columns []totalsColumn) {
	add := func(measure string, field fieldindex.Field, value func(*api.TotalsGroup) json.RawMessage) {
		columns = append(columns, totalsColumn{measure, field, value})
	}
	for i, field := range f.groupBy {
		add("", field, func(g *api.TotalsGroup) json.RawMessage { return g.By[i] })
	}
	add("count", fieldindex.Field{}, func(g *api.TotalsGroup) json.RawMessage { return strconv.AppendInt(nil, g.Count, 10) })
	for i, field := range f.of {
		add("count", field, func(g *api.TotalsGroup) json.RawMessage { return strconv.AppendInt(nil, g.Of[i].Count, 10) })
		if field.Type.IsNumeric() {
			add("sum", field, func(g *api.TotalsGroup) json.RawMessage { return g.Of[i].Sum })
		}
		add("min", field, func(g *api.TotalsGroup) json.RawMessage { return g.Of[i].Min })
		add("max", field, func(g *api.TotalsGroup) json.RawMessage { return g.Of[i].Max })
	}
	return columns
}

// title is the header of the column: /seller, count or sum(/total).
func (c totalsColumn) title() string {
	if c.measure == "" || c.field.Pointer == "" {
		return c.measure + c.field.Pointer
	}
	return c.measure + "(" + c.field.Pointer + ")"
}

// wireTotals returns a result as the HTTP API has it. All three outputs spell their values in that way.
func wireTotals(result *client.Totals, of []fieldindex.Field) *api.Totals {
	wire := &api.Totals{Groups: []api.TotalsGroup{}, Scanned: result.Scanned, Misfits: result.Misfits}
	for _, g := range result.Groups {
		group := api.TotalsGroup{By: []json.RawMessage{}, Count: g.Count, Of: []api.FieldTotal{}}
		for _, value := range g.By {
			group.By = append(group.By, wireValue(value))
		}
		for i, t := range g.Of {
			total := api.FieldTotal{Count: t.Count, Min: wireValue(t.Min), Max: wireValue(t.Max)}
			if of[i].Type.IsNumeric() {
				total.Sum = json.RawMessage(cmp.Or(t.Sum, "null"))
			}
			group.Of = append(group.Of, total)
		}
		wire.Groups = append(wire.Groups, group)
	}
	return wire
}

func wireValue(value any) json.RawMessage {
	if t, ok := value.(time.Time); ok {
		value = t.Format(time.RFC3339Nano) // encoding/json refuses the year 10000, which an offset can reach
	}
	var text bytes.Buffer
	_ = cli.WriteJSON(&text, value) // cannot fail for the values of client.Totals
	return bytes.TrimSpace(text.Bytes())
}

func (a *app) printTotals(result *api.Totals, f *totalsFlags) error {
	if f.csv {
		return a.Printf("%s", totalsCSV(result.Groups, f.columns(), a.csvLineEnd()))
	}
	return a.PrintResult(result, "%s", totalsTable(result.Groups, f.columns()))
}

func totalsTable(groups []api.TotalsGroup, columns []totalsColumn) string {
	line := func(cell func(totalsColumn) string) string {
		var cells []string
		for _, c := range columns {
			cells = append(cells, cell(c))
		}
		return strings.Join(cells, "\t")
	}
	header := line(func(c totalsColumn) string { return plain(c.title()) })
	return cli.Table(header+"\n", groups, func(g *api.TotalsGroup) string {
		return line(func(c totalsColumn) string { return tableCell(c.value(g)) })
	})
}

// tableCell shows a JSON value. It quotes the texts that would look like null or like another text.
func tableCell(value json.RawMessage) string {
	text, isText := textOf(value)
	switch {
	case !isText:
		return string(value)
	case text == "null" || text != strings.TrimSpace(text):
		return strconv.Quote(text)
	}
	return plain(text)
}

func totalsCSV(groups []api.TotalsGroup, columns []totalsColumn, lineEnd string) (csv []byte) {
	// A spreadsheet that does not split at commas takes a row that begins with a minus for a formula, together with the texts that follow.
	// A number gets no apostrophe, so the count of records then goes first.
	if columns[0].field.Type.IsNumeric() && slices.ContainsFunc(columns, func(c totalsColumn) bool { return c.field.Type == fieldindex.Text }) {
		count := slices.IndexFunc(columns, func(c totalsColumn) bool { return c.measure == "count" })
		columns = slices.Concat(columns[count:count+1], columns[:count], columns[count+1:])
	}
	csv = output.AppendTextCell(csv, columns[0].title())
	for _, c := range columns[1:] {
		csv = output.AppendTextCell(append(csv, ','), c.title())
	}
	for i := range groups {
		csv = appendTotalsCell(append(csv, lineEnd...), columns[0].value(&groups[i]), output.AppendTextCell)
		for _, c := range columns[1:] {
			csv = appendTotalsCell(append(csv, ','), c.value(&groups[i]), output.AppendFieldCell)
		}
	}
	return append(csv, lineEnd...)
}

// appendTotalsCell appends a JSON value. Null is empty.
func appendTotalsCell(row []byte, value json.RawMessage, appendText func([]byte, string) []byte) []byte {
	if text, isText := textOf(value); isText {
		return appendText(row, text)
	}
	if isNull(value) {
		return row
	}
	return append(row, value...)
}

// textOf returns the content of a JSON value if that is a string.
func textOf(value json.RawMessage) (text string, isText bool) {
	err := json.Unmarshal(value, &text)
	return text, err == nil && !isNull(value)
}
