package importfile

import (
	"slices"
	"strconv"
	"strings"
)

// The output of "ringkv list" and "ringkv query" resembles a table, but does not contain the stored bytes: --values quotes as Go does, and
// --column prints single fields with apostrophes. A table from elsewhere can look the same and mean what it says, as "C:\new" does. So
// such a file is read like any other, and gets a note.
const (
	copyAdvice = `To copy keys exactly, use "ringkv export"`

	escapesNote = `backslashes are imported as they are, so \n is no line break. ` +
		`If this is the output of "ringkv list --values", the imported text differs from the listed one. ` + copyAdvice
	tabNote = `the key contains a tab, which is not the header's separator. ` +
		`If this is the output of "ringkv list --values", the row is split at the wrong place. ` + copyAdvice
	reportNote = "this looks like the output of --column: one field becomes the whole value of its key, and the apostrophe " +
		"before =, +, - or @ is imported too. " + copyAdvice
)

// headerAdvice returns the remedy for a table that lacks the wanted columns.
func headerAdvice(firstLine string) string {
	const rename = "Name two of its columns with --key-column and --value-column"
	switch {
	case isReportHeader(strings.Split(firstLine, ",")):
		return "It looks like the output of --column, which has only some fields of each value. " + copyAdvice
	case strings.Contains(firstLine, "\t"):
		return rename + `, or add a first line with key, a tab and value. The output of "ringkv list --values" is not for import. ` + copyAdvice
	}
	return rename + ", or add the line key,value at the top"
}

// isReportHeader reports whether the names of columns are those that --column prints: key, and then JSON Pointers.
func isReportHeader(names []string) bool {
	isOther := func(name string) bool { return !strings.HasPrefix(columnName(name), "/") }
	return len(names) > 1 && names[0] == "key" && !slices.ContainsFunc(names[1:], isOther)
}

// hasGoEscapes reports whether the content of a quoted cell is a Go string with escapes. Only its first line counts, because a Go string
// that ends in \"" is not closed as a cell, and takes in the following lines.
func hasGoEscapes(cell string) bool {
	line, _, _ := strings.Cut(cell, "\n")
	if !strings.Contains(line, `\`) {
		return false
	}
	_, err := strconv.Unquote(`"` + line + `"`)
	return err == nil
}

// noteListing notes a row that is misread if it comes from "ringkv list --values". records has just read it.
func (r *Reader) noteListing(row *Row, records *csvReader) {
	switch {
	case records.escaped:
		r.noteLine(row.Line, escapesNote)
	case records.comma != '\t' && strings.Contains(row.Item.Key, "\t"):
		r.noteLine(row.Line, tabNote)
	}
}
