package importfile

import (
	"bufio"
	"crypto/sha256"
	"encoding/json/jsontext"
	"fmt"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/jsondoc"
)

// wholeAdvice is the remedy for a file of documents that is read as keys and values.
const wholeAdvice = "To store each object or row whole, name the field with its key by --key-field"

// keyPointer returns the JSON Pointer for Reader.KeyField.
func keyPointer(field string) jsontext.Pointer {
	if strings.HasPrefix(field, "/") {
		return jsontext.Pointer(field)
	}
	return jsontext.Pointer("").AppendToken(field)
}

// documents converts JSON objects to rows that have the whole object as their value. It finds the key as an index finds its fields, so
// indexes and totals can read every document that it accepts.
type documents struct {
	pointer jsontext.Pointer
	path    jsondoc.Path
	finder  jsondoc.Finder
}

// readDocuments reads the documents of a JSON array or of JSON lines.
func (r *Reader) readDocuments(text *bufio.Reader, yield func(Row) bool) error {
	pointer := keyPointer(r.KeyField)
	path, err := jsondoc.ParsePath(string(pointer))
	if err != nil {
		return fmt.Errorf("--key-field: %w", err)
	}
	d := documents{pointer: pointer, path: path}
	each := func(line int, value []byte) bool {
		item, err := d.item(value)
		return yield(Row{line, item, err})
	}
	if r.format == formatLines {
		_, err := readSequence(text, each)
		return err
	}
	e := newElements(text)
	if err := e.list(each); err != nil {
		return err
	}
	return e.end()
}

// item removes the white space between the tokens of a document in place. The tokens keep their bytes and their order.
func (d *documents) item(document jsontext.Value) (client.Item, error) {
	if err := document.Compact(); err != nil {
		return client.Item{}, malformedValue(document, err)
	}
	if document.Kind() != jsontext.KindBeginObject {
		return client.Item{}, fmt.Errorf("a document must be a JSON object, but this is %.40q", []byte(document))
	}
	key, err := d.key(document)
	return client.Item{Key: key, Value: document, ContentType: api.TypeJSON}, err
}

// key returns the content of the string in the key field, or the number as it is written.
func (d *documents) key(document []byte) (string, error) {
	var found [1]jsondoc.Found
	if d.finder.Find(document, []jsondoc.Path{d.path}, found[:]) != nil { // the syntax has been checked
		return "", fmt.Errorf("the document has more than %d levels of objects and arrays", jsondoc.MaxDepth)
	}
	token := jsontext.Value(found[0].Token)
	switch {
	case found[0].Repeated:
		return "", fmt.Errorf("the key field %q occurs twice in the document", d.pointer)
	case token == nil:
		return "", fmt.Errorf("the key field %q is missing%s", d.pointer, listMembers(document))
	case string(token) == `""`:
		return "", fmt.Errorf("the key field %q is empty", d.pointer)
	case token.Kind() == jsontext.KindNumber:
		return string(token), nil
	case token.Kind() != jsontext.KindString:
		return "", fmt.Errorf("the key field %q must be a string or a number, but is %.60s%s", d.pointer, token, d.proposeInner(token))
	}
	key, ok := d.finder.Unquote(token)
	if !ok {
		return "", fmt.Errorf("the key field %q contains half of a surrogate pair", d.pointer)
	}
	return string(key), nil
}

// listMembers returns the end of a message that names the members of a document. It is empty if there are none, or too many to parse.
func listMembers(document []byte) string {
	members, _ := membersOf(document)
	if len(members) == 0 {
		return ""
	}
	var names []string
	for _, m := range members {
		names = append(names, strconv.Quote(m.name))
	}
	list := strings.Join(names, ", ")
	if short := fmt.Sprintf("%.120s", list); short != list {
		list = short + "…"
	}
	return ": the document has " + list
}

// proposeInner returns advice for a key that is wrapped in an object, as MongoDB's {"$oid":"…"} is. For other tokens it returns "".
func (d *documents) proposeInner(token []byte) string {
	members, _ := membersOf(token)
	if len(members) != 1 {
		return ""
	}
	return fmt.Sprintf(": to use its member, give --key-field '%s'", d.pointer.AppendToken(members[0].name))
}

// documentKeys has the line of each document, by a digest of its key. Unlike seenKeys it has no bound, because a repeated key that it
// missed would lose a document. The digest has no seed, so that each reading of a file refuses the same rows.
type documentKeys map[[16]byte]int

// add records the key of a row, or returns an error if it is known.
func (k documentKeys) add(row *Row) error {
	sum := sha256.Sum256([]byte(row.Item.Key))
	digest := [16]byte(sum[:])
	if first, ok := k[digest]; ok {
		const text = "the key %.80q is also in line %d, whose document would be lost: name a field that is unique with --key-field"
		return fmt.Errorf(text, row.Item.Key, first)
	}
	k[digest] = row.Line
	return nil
}
