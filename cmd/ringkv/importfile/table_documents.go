package importfile

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// keyColumn returns the name of the column for Reader.KeyField. A pointer with several steps is left as it is: a table has no nesting.
func keyColumn(field string) string {
	if pointer := keyPointer(field); pointer.Parent() == "" {
		return pointer.LastToken()
	}
	return field
}

// checkMemberNames returns an error if the names of columns cannot be the members of one object. A column without a name passes, because
// spreadsheets add empty ones. A row that has text in it is refused.
func checkMemberNames(names []string) error {
	places := make(map[string]int, len(names))
	for i, name := range names {
		if first, ok := places[name]; ok && name != "" {
			return fmt.Errorf("the columns %d and %d are both called %.40q: rename one", first+1, i+1, name)
		}
		places[name] = i
	}
	return nil
}

// documentRow is tableRow for a table of documents.
func (r *Reader) documentRow(t *table, row *Row, cells []string) (skip bool, err error) {
	switch {
	case slices.EqualFunc(t.names, cells, isCalled):
		r.noteLine(row.Line, "not imported: the header is repeated")
		return true, nil
	case !r.AsData && t.looksLikeHeader(cells):
		return false, errors.New("this looks like the header of another table: import each table by itself. " + asDataAdvice)
	}
	row.Err = r.fillDocument(t, row, cells)
	return false, nil
}

// fillDocument sets the item of a row from its cells, or returns why the row is bad.
func (r *Reader) fillDocument(t *table, row *Row, cells []string) error {
	if err := t.checkCells(cells); err != nil {
		return err
	}
	key := cells[t.key]
	if !r.AsData && isTotalLabel(key) {
		return fmt.Errorf("the key %q looks like a row of sums, which totals would count again: remove the row. %s", key, asDataAdvice)
	}
	if strings.TrimSpace(key) != key {
		r.noteLine(row.Line, "the key begins or ends with a space, which is imported too")
	}
	row.Item = client.Item{Key: key, Value: t.document(cells), ContentType: api.TypeJSON}
	return nil
}

// isTotalLabel reports whether a cell has the label that a spreadsheet gives a row of sums.
func isTotalLabel(cell string) bool {
	return slices.Contains([]string{"total", "totals", "subtotal", "grand total", "sum"}, strings.ToLower(strings.Trim(cell, " :")))
}

// isCalled reports whether a cell has the name of a column, in any letter case.
func isCalled(name, cell string) bool { return strings.EqualFold(name, columnName(cell)) }

// looksLikeHeader reports whether a record has the name of a column in place of its key, and the name of the key column anywhere.
func (c *columns) looksLikeHeader(cells []string) bool {
	return c.key < len(cells) &&
		slices.ContainsFunc(c.names, func(name string) bool { return name != "" && isCalled(name, cells[c.key]) }) &&
		slices.ContainsFunc(cells, func(cell string) bool { return isCalled(c.keyName, cell) })
}

// checkCells returns why a record cannot become a document. Even a surplus cell that is empty is refused: a separator without quotes may
// have moved the cells before it into the wrong columns.
func (c *columns) checkCells(cells []string) error {
	if len(cells) > len(c.names) || slices.ContainsFunc(c.names[len(cells):], isFilled) {
		return c.miscounted(cells)
	}
	if err := c.checkNamed(cells, 0); err != nil {
		return err
	}
	if strings.TrimSpace(cells[c.key]) == "" {
		return fmt.Errorf("the key column %q is empty", c.names[c.key])
	}
	return nil
}

// document returns a record as a JSON object. Every cell is a string, because its text does not tell a number from a code such as 01067.
// An empty cell is left out, because "" would be a misfit of every type but text.
func (c *columns) document(cells []string) []byte {
	object := []byte{'{'}
	for i, cell := range cells {
		if cell == "" || c.names[i] == "" {
			continue
		}
		if len(object) > 1 {
			object = append(object, ',')
		}
		object, _ = jsontext.AppendQuote(object, c.names[i]) // validReader has refused invalid UTF-8
		object = append(object, ':')
		object, _ = jsontext.AppendQuote(object, cell)
	}
	return append(object, '}')
}
