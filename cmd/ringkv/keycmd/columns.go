package keycmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/jsondoc"
)

// csvReport turns keys and the fields of their JSON values into CSV. It holds one row at a time. It does not use encoding/csv, which
// changes the line breaks inside a cell if rows end in CRLF.
type csvReport struct {
	pointers []string
	paths    []jsondoc.Path // paths has the parsed pointers.
	lineEnd  string
	warn     func(text string)

	finder jsondoc.Finder
	found  []jsondoc.Found // found has the field of each column in the current value.
	seen   []bool          // seen tells for each column whether any value has had its field.

	warnedOfKey, warnedOfText bool
}

// printCSV prints a header and a row for each item. An error leaves whole rows. If it comes before the first row, not even the header is
// printed, because a header alone is the report of no keys.
func (a *app) printCSV(items iter.Seq2[client.Item, error], wanted *listingOutput, out io.Writer) error {
	r := &csvReport{pointers: wanted.pointers, paths: wanted.paths, lineEnd: a.csvLineEnd(), warn: a.Warn}
	r.found = make([]jsondoc.Found, len(r.paths))
	r.seen = make([]bool, len(r.paths))
	pending := r.header()
	rows := 0
	for item, err := range items {
		if err == nil {
			pending, err = r.appendRow(pending, item)
		}
		if err != nil {
			return incomplete(rows, err)
		}
		if _, err := out.Write(pending); err != nil {
			return err
		}
		pending = pending[:0]
		rows++
	}
	if rows == 0 {
		_, err := out.Write(pending)
		return err
	}
	r.warnOfEmptyColumns()
	return nil
}

func (a *app) csvLineEnd() string {
	if output.IsTerminal(a.Stdout) {
		return "\n" // the guard of a terminal would show a carriage return as an escape
	}
	return "\r\n"
}

// incomplete adds to an error that some rows have been printed.
func incomplete(rows int, err error) error {
	if rows == 0 {
		return err
	}
	return fmt.Errorf("the CSV is incomplete, it ends after %s: %w", cli.Counted(rows, "row"), err)
}

func (r *csvReport) header() []byte {
	row := []byte("key")
	for _, pointer := range r.pointers {
		row = output.AppendTextCell(append(row, ','), pointer)
	}
	return append(row, r.lineEnd...)
}

func (r *csvReport) appendRow(row []byte, item client.Item) ([]byte, error) {
	if err := r.findFields(item); err != nil {
		return nil, err
	}
	row = output.AppendTextCell(row, r.keyText(item.Key))
	for i, field := range r.found {
		r.seen[i] = r.seen[i] || field.Token != nil
		row = r.appendField(append(row, ','), item.Key, field.Token)
	}
	return append(row, r.lineEnd...), nil
}

// findFields sets r.found.
func (r *csvReport) findFields(item client.Item) error {
	for start := 0; start < len(r.paths); start += jsondoc.MaxPaths {
		end := min(start+jsondoc.MaxPaths, len(r.paths))
		if r.finder.Find(item.Value, r.paths[start:end], r.found[start:end]) != nil {
			const text = "the value of %q is not JSON, so it has no columns: correct it, or select only keys with JSON values. " +
				"Redis hashes and compressed values are not JSON"
			return fmt.Errorf(text, item.Key)
		}
	}
	if i := slices.IndexFunc(r.found, func(f jsondoc.Found) bool { return f.Repeated }); i >= 0 {
		const text = "the value of %q repeats a member on the path %s, so that field is ambiguous: correct the value, or leave the column out"
		return fmt.Errorf(text, item.Key, plain(r.pointers[i]))
	}
	return nil
}

// keyText quotes a binary key, because one invalid byte can make a program refuse the whole file.
func (r *csvReport) keyText(key string) string {
	if utf8.ValidString(key) {
		return key
	}
	if !r.warnedOfKey {
		r.warn(fmt.Sprintf("the key %q is not UTF-8. The CSV has such keys quoted as in Go", key))
		r.warnedOfKey = true
	}
	return strconv.Quote(key)
}

// appendField appends the cell for a valid JSON value, or for nil if the field is absent.
func (r *csvReport) appendField(row []byte, key string, token []byte) []byte {
	switch {
	case isNull(token):
		return row
	case token[0] == '"':
		return output.AppendFieldCell(row, r.fieldText(key, token))
	case token[0] == '{' || token[0] == '[':
		var compact bytes.Buffer
		_ = json.Compact(&compact, token) // cannot fail for valid JSON
		return output.AppendTextCell(row, compact.String())
	}
	return append(row, token...) // a number or a boolean
}

// fieldText returns the content of a JSON string, or the string as it is stored if UTF-8 cannot express its content.
func (r *csvReport) fieldText(key string, token []byte) string {
	if text, ok := r.finder.Unquote(token); ok {
		return string(text)
	}
	if !r.warnedOfText {
		r.warn(fmt.Sprintf("a text in %q contains half of a surrogate pair. The CSV has such texts as JSON, with quotes and escapes", key))
		r.warnedOfText = true
	}
	return string(token)
}

// warnOfEmptyColumns tells of pointers that are probably mistyped.
func (r *csvReport) warnOfEmptyColumns() {
	for i, pointer := range r.pointers {
		if r.seen[i] {
			continue
		}
		advice := spellingAdvice("--column", pointer)
		if f, err := fieldindex.ParseField(pointer, ""); err == nil && f.Type != "" {
			advice = "A column has no type: write --column " + plain(f.Pointer)
		}
		r.warn(fmt.Sprintf("no value has the field %s, so its column is empty. %s", plain(pointer), advice))
	}
}
