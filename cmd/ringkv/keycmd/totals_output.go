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
	rows := [][]json.RawMessage{f.header()}
	for _, g := range result.Groups {
		rows = append(rows, totalsRow(&g))
	}
	if f.csv {
		return a.Printf("%s", f.totalsCSV(rows, a.csvLineEnd()))
	}
	return a.PrintResult(result, "%s", cli.Table("", rows, tableLine))
}

// header returns the titles of the columns of totalsRow, such as /seller, count and sum(/total), as JSON strings.
func (f *totalsFlags) header() (titles []json.RawMessage) {
	for _, field := range f.groupBy {
		titles = append(titles, wireValue(field.Pointer))
	}
	titles = append(titles, wireValue("count"))
	for _, field := range f.of {
		for _, measure := range []string{"count", "sum", "min", "max"} {
			if measure != "sum" || field.Type.IsNumeric() {
				titles = append(titles, wireValue(measure+"("+field.Pointer+")"))
			}
		}
	}
	return titles
}

// totalsRow returns the cells of a group. A field whose type has no sum has no cell for it.
func totalsRow(g *api.TotalsGroup) []json.RawMessage {
	cells := append(slices.Clone(g.By), wireValue(g.Count))
	for _, t := range g.Of {
		cells = append(cells, wireValue(t.Count), t.Sum, t.Min, t.Max)
	}
	return slices.DeleteFunc(cells, func(cell json.RawMessage) bool { return cell == nil })
}

func tableLine(row *[]json.RawMessage) string {
	var cells []string
	for _, value := range *row {
		cells = append(cells, tableCell(value))
	}
	return strings.Join(cells, "\t")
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

// totalsCSV returns the rows as CSV. A spreadsheet that does not split at commas takes a row that begins with a minus for a formula,
// together with the texts that follow. A number gets no apostrophe, so the count of records goes first if a row could begin so.
func (f *totalsFlags) totalsCSV(rows [][]json.RawMessage, lineEnd string) (csv []byte) {
	isText := func(field fieldindex.Field) bool { return field.Type == fieldindex.Text }
	first := 0
	if len(f.groupBy) > 0 && f.groupBy[0].Type.IsNumeric() && slices.ContainsFunc(slices.Concat(f.groupBy, f.of), isText) {
		first = len(f.groupBy)
	}
	for _, row := range rows {
		csv = appendTotalsCell(csv, row[first], output.AppendTextCell)
		for _, value := range slices.Concat(row[:first], row[first+1:]) {
			csv = appendTotalsCell(append(csv, ','), value, output.AppendFieldCell)
		}
		csv = append(csv, lineEnd...)
	}
	return csv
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
