package output

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

const (
	// formulaSigns has the characters with which a spreadsheet begins a formula. East Asian locales accept the full-width forms.
	formulaSigns = "=+-@＝＋－＠"
	// cellBreaks has the characters at which a spreadsheet may begin a cell, even within quotes. If it splits at semicolons and not at
	// commas, it sees our quotes in the middle of a cell, where they mean nothing.
	cellBreaks = ";\t\r\n"
	// quotedCharacters has the characters that put a cell in quotes. RFC 4180 does not ask for the semicolon and the tab, but
	// spreadsheets can split at them as well as at commas.
	quotedCharacters = `,"` + cellBreaks
)

// negativeNumber matches texts such as -19.90, -19,90, -1,234.50 and -1E+3.
var negativeNumber = regexp.MustCompile(`^-((\d+|\d{1,3}([.,]\d{3})+)(\.\d*|,\d+)?|\.\d+)([eE][+-]?\d+)?$`)

// AppendFieldCell is AppendTextCell, but leaves a negative number as it is, so that a spreadsheet includes it in sums. It is not for the
// first cell of a row: a spreadsheet that does not split at commas would take the minus and the rest of the row for a formula.
func AppendFieldCell(row []byte, text string) []byte {
	if negativeNumber.MatchString(text) {
		return appendCell(row, text)
	}
	return AppendTextCell(row, text)
}

// AppendTextCell appends a text as a cell of CSV, with an apostrophe wherever a spreadsheet could begin a formula.
func AppendTextCell(row []byte, text string) []byte {
	var guarded strings.Builder
	if opensFormula(text) {
		guarded.WriteByte('\'')
	}
	for i := range len(text) {
		guarded.WriteByte(text[i])
		if isCellBreak(text[i]) && continuesWithFormula(text[i+1:]) {
			guarded.WriteByte('\'')
		}
	}
	return appendCell(row, guarded.String())
}

// HasFormulaGuard reports whether the content of a cell has an apostrophe that AppendTextCell may have added.
func HasFormulaGuard(cell string) bool {
	if rest, ok := strings.CutPrefix(cell, "'"); ok && opensFormula(rest) {
		return true
	}
	for i := 1; i < len(cell); i++ {
		if cell[i] == '\'' && isCellBreak(cell[i-1]) && continuesWithFormula(cell[i+1:]) {
			return true
		}
	}
	return false
}

func isCellBreak(b byte) bool { return strings.IndexByte(cellBreaks, b) >= 0 }

// opensFormula reports whether a whole cell could be a formula. LibreOffice drops NULs before it looks for one.
func opensFormula(cell string) bool {
	return beginsWithAny(strings.TrimLeft(cell, "\x00"), formulaSigns+"\t\r\n")
}

// continuesWithFormula reports whether the text after a cell break could be a formula. No quotes protect that text, so a reader may also
// drop its leading spaces and quotes.
func continuesWithFormula(rest string) bool {
	return beginsWithAny(strings.TrimLeft(rest, "\x00 \""), formulaSigns)
}

func beginsWithAny(text, characters string) bool {
	first, _ := utf8.DecodeRuneInString(text)
	return strings.ContainsRune(characters, first)
}

// appendCell appends a cell, in quotes if it needs them. An empty text is quoted, which tells it from null.
func appendCell(row []byte, text string) []byte {
	padded := strings.HasPrefix(strings.TrimLeft(text, "\x00"), " ") // without quotes, a reader may trim the spaces before a formula
	if text != "" && !padded && !strings.ContainsAny(text, quotedCharacters) {
		return append(row, text...)
	}
	row = append(row, '"')
	row = append(row, strings.ReplaceAll(text, `"`, `""`)...)
	return append(row, '"')
}
