// Package importfile reads keys and values from the files of other tools: CSV tables as spreadsheets save them, JSON arrays and lines, the
// JSON of `consul kv export` and `etcdctl get -w json`, and the lines of `ringkv export`. It also reads files of documents, whose
// objects or rows are stored whole.
//
// It recognises format and encoding by the contents. It reads a file as a stream, and refuses a row as soon as it is too long. Values are
// never interpreted: 01067 and 0,5 stay as they are written. Every line with contents becomes a row, or is named in a note or an error.
// What is ambiguous is an error.
package importfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/units"
)

// Row is one key of a file, or what is wrong with it.
type Row struct {
	Line int         // where it begins, from 1
	Item client.Item // with a Version only in an export of ringkv
	Err  error       // if it cannot be imported; Item is then not valid
}

// LineError is why a file cannot be read on.
type LineError struct {
	Line int
	Err  error
}

func (e *LineError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns the cause.
func (e *LineError) Unwrap() error { return e.Err }

// ErrPartial is returned after all rows of an export of etcd if keys or values seem to be missing. The rows are valid.
var ErrPartial = errors.New("the export seems to be partial")

// atLine adds a line to err, unless it has one.
func atLine(line int, err error) error {
	if known := (*LineError)(nil); errors.As(err, &known) {
		return err
	}
	return &LineError{line, err}
}

// Reader reads one file.
type Reader struct {
	// KeyColumn and ValueColumn name the columns of a table, or the members of JSON objects, in any letter case; "" stands for key and
	// value. Consul says that the file is an export of Consul, even without flags. Set them before Rows is called.
	KeyColumn, ValueColumn string
	Consul                 bool
	// KeyField says that the file consists of documents, and names the field with their keys: a JSON Pointer, or else the name of a
	// member or a column. The fields above must then keep their defaults. If two rows have the same key, the second is bad.
	KeyField string
	// AsData turns off the refusals of what looks like the output of "ringkv list", a row of sums, or the header of another table.
	AsData bool

	in       io.Reader
	encoding string
	format   string
	notes    []*note
	seen     seenKeys
}

// New returns a Reader of in. encoding is the name of the text's encoding, such as windows-1252; "" stands for UTF-8. A byte-order mark
// of UTF-8 or UTF-16 overrides it.
func New(in io.Reader, encoding string) *Reader { return &Reader{in: in, encoding: encoding} }

// Format describes the format of the file, once Rows has begun.
func (r *Reader) Format() string { return r.format }

// Notes returns what Rows has left out or may surprise, such as a title and columns that have no meaning here.
func (r *Reader) Notes() []string {
	var texts []string
	for _, n := range r.notes {
		texts = append(texts, n.String())
	}
	return texts
}

// Rows returns the rows in their order. An error ends them: the file cannot be read to its end, or the format is not known. The caller may
// keep the items. It can be called once.
func (r *Reader) Rows() iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		text, err := r.decoded()
		if err != nil {
			yield(Row{}, err)
			return
		}
		read := r.recognise(text)
		keys := documentKeys{}
		err = read(text, func(row Row) bool {
			if row.Err == nil {
				row.Err = Check(&row.Item)
			}
			if row.Err == nil && r.KeyField != "" {
				row.Err = keys.add(&row)
			} else if row.Err == nil {
				r.noteRepeated(&row)
			}
			return yield(row, nil)
		})
		if err != nil && !errors.Is(err, errStopped) {
			yield(Row{}, err)
		}
	}
}

// errStopped is returned by a format's reader if yield has returned false.
var errStopped = errors.New("stopped")

const (
	formatConsul = "JSON of consul kv export"
	formatLines  = "JSON lines"
)

// recognise returns the reader for the format of text.
func (r *Reader) recognise(text *bufio.Reader) func(*bufio.Reader, func(Row) bool) error {
	all, readErr := text.Peek(text.Size()) // at the end of the file there is less
	begin := bytes.TrimLeft(all, jsonSpace)
	refuse := func(why string) func(*bufio.Reader, func(Row) bool) error {
		line := 1 + bytes.Count(all[:len(all)-len(begin)], []byte{'\n'})
		return func(*bufio.Reader, func(Row) bool) error { return &LineError{line, errors.New(why)} }
	}
	readArray, readObjects := r.readArray, r.readObjects
	if r.KeyField != "" {
		readArray, readObjects = r.readDocuments, r.readDocuments
	}
	_, headerErr := findHeader(all, r.wanted())
	switch {
	case len(begin) == 0 && readErr == nil:
		return refuse("the file begins with 64 KiB of white space: remove it")
	case len(begin) == 0:
		if errors.Is(readErr, io.EOF) {
			readErr = errors.New("the file is empty")
		}
		return func(*bufio.Reader, func(Row) bool) error { return readErr }
	case bytes.HasPrefix(begin, []byte("```")):
		return refuse("this is a code fence of Markdown: remove it, and the one at the end")
	case headerErr != nil && (bytes.HasPrefix(begin, []byte("//")) || bytes.HasPrefix(begin, []byte("/*"))):
		return refuse("this is a comment, which JSON does not have: remove it")
	case r.Consul && begin[0] != '[':
		return refuse(`an export of Consul is a JSON array, which begins with [: leave out --format, or make an array with "jq -s ."`)
	case r.Consul:
		r.format = formatConsul
		return r.readArray
	case opens(begin, '[', "{]"), begin[0] == '[' && headerErr != nil:
		r.format = "JSON array"
		return readArray
	case opens(begin, '{', `"}`) && !r.renames() && isEtcd(begin):
		r.format = "JSON of etcdctl"
		return r.readEtcd
	case opens(begin, '{', `"}`), begin[0] == '{' && headerErr != nil:
		r.format = formatLines
		return readObjects
	}
	r.format = "CSV"
	return r.readTable
}

// opens reports whether text begins with a bracket, and goes on with one of next. A title such as [Settings] does not.
func opens(text []byte, bracket byte, next string) bool {
	rest := bytes.TrimLeft(text[1:], jsonSpace)
	return text[0] == bracket && (len(rest) == 0 || strings.IndexByte(next, rest[0]) >= 0)
}

// Check returns why a node would refuse an item, nil if it would not.
func Check(it *client.Item) error {
	switch {
	case it.Key == "":
		return errors.New("the key is empty")
	case len(it.Key) > api.MaxKeyBytes:
		return fmt.Errorf("the key %.20q… is %d bytes long: at most %d are possible", it.Key, len(it.Key), api.MaxKeyBytes)
	case len(it.Value) > api.DefaultMaxValueBytes:
		return fmt.Errorf("the value of %q is %d bytes long: at most %d are possible", it.Key, len(it.Value), api.DefaultMaxValueBytes)
	case it.TTL < 0 || it.TTL > api.MaxTTL:
		return fmt.Errorf("the TTL %v of %q is not from 1ms to 87600h", it.TTL, it.Key)
	case it.ContentType != "" && it.ContentType != api.TypeJSON && !isMediaType(it.ContentType):
		return fmt.Errorf("the content type %.80q of %q is no media type, such as text/plain", it.ContentType, it.Key)
	}
	return nil
}

// isMediaType reports whether nodes store a content type. It asks their decoder, so that there is one rule.
func isMediaType(text string) bool {
	it := api.Item{Key: []byte("k"), Value: []byte{}, ContentType: text}
	_, err := api.DecodeExport(it.AppendJSON(nil))
	return err == nil
}

// parseTTL parses the text of a TTL; "" and -1 stand for none. A whole number is seconds, as in Redis and etcd, and gets a note.
func (r *Reader) parseTTL(line int, text string) (time.Duration, error) {
	if text = strings.TrimSpace(text); text == "" || isNever(text) {
		return 0, nil
	}
	unit := ""
	if _, err := strconv.ParseUint(text, 10, 64); err == nil {
		unit = "s"
	}
	ttl, err := units.Duration(text + unit)
	if err != nil || ttl < api.MinTTL || ttl > api.MaxTTL {
		return 0, fmt.Errorf("the TTL %.40q is no duration from 1ms to 3650d, such as 30s, 24h or 7d", text)
	}
	if unit != "" {
		r.noteLine(line, "the TTL has no unit, and is imported as seconds")
	}
	return ttl, nil
}
