package importfile

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

// The output of "ringkv list" and "ringkv query" resembles a table, but does not contain the stored bytes: --values quotes as Go does, and
// --column prints single fields with apostrophes. So a table with a sign of either is refused. A table from elsewhere can look the same
// and mean what it says, as "C:\new" does. Reader.AsData is for that table.
const (
	copyAdvice   = `To copy keys exactly, use "ringkv export"`
	asDataAdvice = "If the file is data, and you want it stored as it is written, add --as-data"

	escapesSign = `"ringkv list --values": its escapes, such as \n, would be stored with their backslashes`
	tabSign     = `"ringkv list --values": the key is followed by a tab, but the header has another separator`
	reportSign  = `"ringkv list --column": one field would become the whole value of its key`
	fieldsSign  = `"ringkv list --column": some fields would replace the whole document`
	guardSign   = `"ringkv list --column": the apostrophe before =, +, - or @ would be stored too`

	// missingEnd is the error for lines with versions that are not followed by their number.
	missingEnd = `the last line of the export is missing, {"end":true,…}: the file was cut off, or is the output of "ringkv list --json", ` +
		"which lacks content types. " + copyAdvice + ". " + asDataAdvice
)

// headerAdvice returns the remedy for a table that lacks the wanted columns.
func headerAdvice(first string, w wanted) string {
	const rename = "Name two of its columns with --key-column and --value-column"
	switch {
	case isReportHeader(strings.Split(first, ",")):
		return "It looks like the output of --column, which has only some fields of each value. " + copyAdvice
	case w.whole:
		return "Name one of its columns with --key-field, or add a first line that names them"
	case strings.Contains(first, "\t"):
		return rename + `, or add a first line with key, a tab and value. The output of "ringkv list --values" is not for import. ` +
			copyAdvice + ". " + wholeAdvice
	}
	return rename + ", or add the line key,value at the top. " + wholeAdvice
}

// checkListing returns an error if a record looks like the output of "ringkv list". written is the record as the file has it. cells is
// nil if the record is malformed, as a quoted line of a listing often is.
func (t *table) checkListing(line int, written []byte, cells []string) error {
	sign := t.listingSign(line, firstLine(written), cells)
	if sign == "" {
		return nil
	}
	return &LineError{line, fmt.Errorf("this looks like the output of %s. %s. %s", sign, copyAdvice, asDataAdvice)}
}

// listingSign returns why a record looks like a listing, or "".
func (t *table) listingSign(line int, written string, cells []string) string {
	key, value, hasTab := strings.Cut(written, "\t")
	isListed := strings.TrimSpace(key) != "" && !strings.Contains(value, "\t") // a line of a listing has at most one tab
	isKey := isGoString(key) || !strings.HasPrefix(key, `"`) && strings.IndexByte(key, t.comma) < 0
	isReport := isReportHeader(cells) || t.comma != ',' && strings.HasPrefix(written, "key,/")
	switch {
	case isReport && t.whole:
		return fieldsSign
	case isReport:
		return reportSign
	case line <= t.line, t.whole:
		return ""
	case isListed && t.comma == '\t' && (hasGoEscapes(key) || hasGoEscapes(value)):
		return escapesSign
	case isListed && t.comma != '\t' && hasTab && isKey:
		return tabSign
	case len(cells) > max(t.key, t.value) && (output.HasFormulaGuard(cells[t.key]) || output.HasFormulaGuard(cells[t.value])):
		return guardSign
	}
	return ""
}

// firstLine returns a text up to its first line break.
func firstLine(text []byte) string {
	if end := bytes.IndexAny(text, "\r\n"); end >= 0 {
		text = text[:end]
	}
	return string(text)
}

// isReportHeader reports whether the names of columns are those that --column prints: key, and then JSON Pointers.
func isReportHeader(names []string) bool {
	isOther := func(name string) bool { return !strings.HasPrefix(columnName(name), "/") }
	for len(names) > 0 && names[len(names)-1] == "" { // spreadsheets pad their rows
		names = names[:len(names)-1]
	}
	return len(names) > 1 && columnName(names[0]) == "key" && !slices.ContainsFunc(names[1:], isOther)
}

func isGoString(text string) bool {
	if !strings.HasPrefix(text, `"`) {
		return false
	}
	_, err := strconv.Unquote(text)
	return err == nil
}

func hasGoEscapes(text string) bool { return strings.Contains(text, `\`) && isGoString(text) }
