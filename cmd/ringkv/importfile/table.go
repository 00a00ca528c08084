package importfile

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// wanted has the names of the columns or members with the key and the value.
type wanted struct {
	keyName, valueName string
	whole              bool // the rows are documents, so only the key has a name
}

func (r *Reader) wanted() wanted {
	if r.KeyField != "" {
		return wanted{keyName: columnName(keyColumn(r.KeyField)), whole: true}
	}
	return wanted{keyName: cmp.Or(columnName(r.KeyColumn), "key"), valueName: cmp.Or(columnName(r.ValueColumn), "value")}
}

// renames reports whether the caller has named a column.
func (r *Reader) renames() bool { return r.wanted() != wanted{keyName: "key", valueName: "value"} }

// meaning returns a name in lower case, "key" and "value" for the wanted ones, and "" for a key or a value that is not wanted.
func (w wanted) meaning(name string) string {
	switch name = strings.ToLower(name); name {
	case strings.ToLower(w.keyName):
		return "key"
	case strings.ToLower(w.valueName):
		return "value"
	case "key", "value":
		return ""
	}
	return name
}

// columns are the places of the columns in a table, -1 for those that it does not have.
type columns struct {
	wanted
	key, value, ttl, contentType int
	names                        []string // of all columns, without spaces around them
}

// place returns the field of the column with a name in any letter case, nil for other names.
func (c *columns) place(name string) *int {
	if c.whole && !isCalled(c.keyName, name) {
		return nil
	}
	switch c.meaning(columnName(name)) {
	case "key":
		return &c.key
	case "value":
		return &c.value
	case "ttl":
		return &c.ttl
	case "content_type", "content-type", "content type":
		return &c.contentType
	}
	return nil
}

// columnName returns the name in a cell of a header. A cell still has its quotes if a space is before them.
func columnName(cell string) string {
	name := strings.TrimSpace(cell)
	if strings.HasPrefix(name, `"`) {
		return strings.Trim(name, `"`)
	}
	return name
}

// headerOf returns the columns that a record names, in any order. Otherwise it returns why the record is no header.
func headerOf(cells []string, w wanted) (columns, error) {
	cols := columns{wanted: w, key: -1, value: -1, ttl: -1, contentType: -1}
	var err error
	for i, cell := range cells {
		cols.names = append(cols.names, columnName(cell))
		if place := cols.place(cell); place != nil && *place >= 0 {
			err = fmt.Errorf("two columns are called %s", strings.ToLower(cols.names[i]))
		} else if place != nil {
			*place = i
		}
	}
	if cols.key < 0 || cols.value < 0 && !w.whole {
		return cols, errNoHeader
	}
	if w.whole {
		err = cmp.Or(checkMemberNames(cols.names), err)
	}
	return cols, err
}

var errNoHeader = errors.New("no header")

// noHeader returns the error for a file that begins so, and has no header with the wanted columns.
func noHeader(begin []byte, w wanted) error {
	first := firstLine(bytes.TrimLeft(begin, jsonSpace))
	names := "the columns " + w.keyName + " and " + w.valueName
	if w.whole {
		names = "the column " + w.keyName
	}
	const text = "this is no JSON, and as CSV it lacks a first line that names %s; it begins with %.80q. %s"
	return fmt.Errorf(text, names, first, headerAdvice(first, w))
}

// headerRows is how many records are searched for the header. Some tables have a title above it.
const headerRows = 10

// table is what the header says about a file.
type table struct {
	columns
	dialect
	line int // of the header
}

// findHeader looks for the first header in the beginning of a file, with any separator.
func findHeader(begin []byte, w wanted) (found table, err error) {
	commas := []byte(",;\t|")
	if rest, ok := bytes.CutPrefix(begin, []byte(separatorLine)); ok && len(rest) > 0 && bytes.IndexByte(commas, rest[0]) >= 0 {
		commas = rest[:1]
	}
	err = errNoHeader
	for _, comma := range commas {
		records := csvReader{in: bufio.NewReader(bytes.NewReader(begin)), dialect: dialect{comma: comma}, line: 1}
		for range headerRows {
			cells, line, readErr := records.read()
			if errors.As(readErr, new(errCell)) {
				continue
			}
			if readErr != nil || found.line != 0 && line >= found.line {
				break
			}
			if cols, headerErr := headerOf(cells, w); !errors.Is(headerErr, errNoHeader) {
				found, err = table{cols, dialectOf(comma, cells), line}, headerErr
				break
			}
		}
	}
	return found, err
}

// separatorLine begins a first line that tells Excel the separator.
const separatorLine = "sep="

// dialectOf returns the dialect of a header. Spaces belong to cells (RFC 4180, 2.4), unless the header shows that they are layout.
func dialectOf(comma byte, header []string) dialect {
	d := dialect{comma: comma, spaceAfter: slices.ContainsFunc(header[1:], isFilled)}
	for i, cell := range header {
		if strings.TrimSpace(cell) != "" {
			d.spaceAfter = d.spaceAfter && (i == 0 || cell[0] == ' ')
			d.padded = d.padded || i < len(header)-1 && strings.HasSuffix(cell, " ")
		}
	}
	d.padded = d.padded && d.spaceAfter
	return d
}

// readTable reads CSV.
func (r *Reader) readTable(text *bufio.Reader, yield func(Row) bool) error {
	begin, readErr := text.Peek(text.Size())
	t, err := findHeader(begin, r.wanted())
	if err != nil {
		if unreadable := (*LineError)(nil); errors.As(readErr, &unreadable) {
			err = readErr // another encoding may be the reason
		} else if errors.Is(err, errNoHeader) {
			err = noHeader(begin, r.wanted())
		} else {
			err = &LineError{t.line, err}
		}
		return err
	}
	r.noteHeader(&t)
	records := csvReader{in: text, dialect: dialect{comma: t.comma}, line: 1}
	for {
		if records.line > t.line {
			records.dialect = t.dialect
		}
		cells, line, err := records.read()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if listed := t.checkListing(line, records.written.Bytes(), cells); listed != nil && !r.AsData {
			return listed
		}
		row, malformed := Row{Line: line}, errors.As(err, new(errCell))
		switch {
		case err != nil && !malformed:
			return atLine(line, err)
		case line == t.line, !malformed && isEmptyRow(cells):
			continue
		case slices.Equal(cells, []string{separatorLine, ""}):
			if line > t.line { // files were joined, or this is a key
				r.noteLine(line, "not imported: the name of the separator")
			}
			continue
		case line < t.line && !t.looksLikeData(cells):
			r.noteLine(line, "not imported: above the header")
			continue
		case line < t.line:
			row.Err = fmt.Errorf("this looks like a row, but the header is in line %d: move the header to the top, or remove this line", t.line)
		case malformed:
			row.Err = err
		default:
			if skip, err := r.tableRow(&t, &row, cells); err != nil {
				return atLine(line, err)
			} else if skip {
				continue
			}
		}
		if !yield(row) {
			return errStopped
		}
	}
}

// isEmptyRow reports whether all cells are empty, or the whole line is white space. A row of several cells may have spaces as its value.
func isEmptyRow(cells []string) bool {
	return !slices.ContainsFunc(cells, isFilled) || len(cells) == 1 && strings.TrimSpace(cells[0]) == ""
}

func isFilled(cell string) bool { return cell != "" }

// looksLikeData reports whether a record above the header has a key and a value, and is no comment or label such as "Exported:".
func (c *columns) looksLikeData(cells []string) bool {
	hasText := func(cell string) bool { return strings.TrimSpace(cell) != "" }
	if len(cells) <= max(c.key, c.value) || !hasText(cells[c.key]) {
		return false
	}
	values := slices.Concat(cells[:c.key], cells[c.key+1:])
	if !c.whole {
		values = []string{cells[c.value]}
	}
	if !slices.ContainsFunc(values, hasText) {
		return false
	}
	first := strings.TrimSpace(cells[0])
	return !strings.HasPrefix(first, "#") && !strings.HasSuffix(first, ":")
}

func (r *Reader) noteHeader(t *table) {
	var ignored []string
	for _, name := range t.names {
		if name != "" && t.place(name) == nil {
			ignored = append(ignored, fmt.Sprintf("%q", name))
		}
	}
	if len(ignored) > 0 && !t.whole {
		r.note("not imported: the columns %s", strings.Join(ignored, ", "))
	}
	if t.spaceAfter {
		r.note("spaces next to separators are not imported, because the header has them too: to keep some, put the cell in quotes")
	}
}

// tableRow fills row from a record below the header. skip says that the record is no row. An error is fatal.
func (r *Reader) tableRow(t *table, row *Row, cells []string) (skip bool, err error) {
	if row.Line == t.line+1 && isRule(cells) {
		r.noteLine(row.Line, "not imported: the rule below the header")
		return true, nil
	}
	if t.whole {
		return r.documentRow(t, row, cells)
	}
	if t.key < len(cells) && t.place(cells[t.key]) != nil {
		if again, err := headerOf(cells, t.wanted); err == nil {
			if again.key != t.key || again.value != t.value || again.ttl != t.ttl || again.contentType != t.contentType {
				return false, fmt.Errorf("this header has other columns than that in line %d: import each table by itself", t.line)
			}
			r.noteLine(row.Line, "not imported: the header is repeated")
			return true, nil
		}
	}
	if row.Err = t.fill(row, cells); row.Err == nil && t.ttl >= 0 && t.ttl < len(cells) {
		row.Item.TTL, row.Err = r.parseTTL(row.Line, cells[t.ttl])
	}
	if row.Err == nil {
		r.noteCells(t, row.Line, cells)
	}
	return false, nil
}

// isRule reports whether a record underlines a header, as in Markdown and in the output of SQL shells.
func isRule(cells []string) bool {
	all := strings.Join(cells, "")
	return strings.Count(all, "---") >= 2 && strings.Trim(all, "-+: ") == ""
}

// noteCells notes what may surprise in a valid row.
func (r *Reader) noteCells(t *table, line int, cells []string) {
	const spaces = " \t\u00a0"
	if key, value := cells[t.key], cells[t.value]; strings.Trim(key, spaces) != key || strings.Trim(value, spaces) != value {
		r.noteLine(line, "the key or the value begins or ends with a space, which is imported too")
	}
	if len(cells) > len(t.names) {
		r.noteLine(line, "not imported: a separator at the end that the header lacks; if it belongs to the value, put that in quotes")
	}
	for i, cell := range cells[:t.value] {
		if t.names[i] == "" && cell != "" { // such as the index that pandas writes
			r.note("not imported: the columns without a name")
			break
		}
	}
}

const quoteAdvice = "write a value that contains the separator in quotes"

// miscounted returns the error for a record with too few or too many cells.
func (c *columns) miscounted(cells []string) error {
	if len(cells) < len(c.names) {
		return fmt.Errorf("the row has only %d of %d cells", len(cells), len(c.names))
	}
	return fmt.Errorf("the row has %d cells, but the header %d: %s", len(cells), len(c.names), quoteAdvice)
}

// checkNamed refuses text in a column without a name, from some column on.
func (c *columns) checkNamed(cells []string, from int) error {
	for i := from; i < min(len(cells), len(c.names)); i++ {
		if c.names[i] == "" && strings.TrimSpace(cells[i]) != "" {
			return fmt.Errorf("%.20q is in column %d, which has no name: name the column, or %s", cells[i], i+1, quoteAdvice)
		}
	}
	return nil
}

// fill sets the item of a row from its cells, except for the TTL.
func (c *columns) fill(row *Row, cells []string) error {
	if len(cells) <= max(c.key, c.value) {
		return c.miscounted(cells)
	}
	if len(cells) > len(c.names) && slices.ContainsFunc(cells[len(c.names):], isFilled) {
		return c.miscounted(cells)
	}
	if err := c.checkNamed(cells, c.value+1); err != nil {
		return err
	}
	row.Item.Key, row.Item.Value = cells[c.key], []byte(cells[c.value])
	if c.contentType >= 0 && c.contentType < len(cells) {
		row.Item.ContentType = strings.TrimSpace(cells[c.contentType])
	}
	return nil
}
