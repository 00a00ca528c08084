// Package fieldindex defines what an index is: its definition, the order of its fields, and the bounds of a query. The code says field
// index where the key index could be meant too. The package is pure. storage/indexing stores the entries, cluster/requests/indexes
// stores the definitions, and cluster/requests/indexes reads the entries.
//
// A record is a key below the prefix of an index. Its position in the index is its encoded fields, followed by its key. Positions compare
// as bytes. They are stored, sent between nodes and handed out in cursors, so no release may change an encoding. encoding.go has the
// format.
package fieldindex

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/internal/jsondoc"
)

// The limits of definitions.
const (
	MaxIndexes     = 64 // in a cluster
	MaxCovering    = 8  // indexes whose prefixes begin one key
	MaxFields      = 4
	MaxNameBytes   = 64
	MaxPrefixBytes = 1024
)

// ID tells an index from earlier and later ones with the same name. It is random, and never 0.
type ID uint64

// Type says which values fit a field, and how they are ordered. The names are stored.
type Type string

// The types.
const (
	Text    Type = "text"
	Number  Type = "number"
	Decimal Type = "decimal" // since feature.Totals
	Time    Type = "time"
	Boolean Type = "boolean"
)

func (t Type) valid() bool { return t == Text || t.IsNumeric() || t == Time || t == Boolean }

// IsNumeric reports whether the values of the type have a sum.
func (t Type) IsNumeric() bool { return t == Number || t == Decimal }

// Field is a JSON Pointer with a type.
type Field struct {
	Pointer string `json:"field"`
	Type    Type   `json:"type"`
}

// ParseField parses the short form of a field, such as /created:time. Without a type, the field has the usual one. A colon in the last
// name of the pointer begins the type, so that a misspelled type is not taken for a part of that name. Error: *InputError.
func ParseField(short string, usual Type) (Field, error) {
	at := typeColon(short)
	if at < 0 {
		return Field{short, usual}, nil
	}
	f := Field{short[:at], Type(short[at+1:])}
	if !f.Type.valid() {
		const detail = "has the unknown type %.40q; use %s. If the colon belongs to the name, add the type: %.80s:%s"
		return Field{}, &InputError{fmt.Sprintf("the field %.80q", short), fmt.Sprintf(detail, f.Type, typeNames, short, cmp.Or(usual, Text))}
	}
	return f, nil
}

const typeNames = "text, number, decimal, time or boolean"

// typeColon returns where the type of a short form begins, or -1 if it has none.
func typeColon(short string) int {
	if at := strings.LastIndexByte(short, ':'); at > strings.LastIndexByte(short, '/') {
		return at
	}
	return -1
}

// String returns the short form.
func (f Field) String() string {
	if f.Type == Text && typeColon(f.Pointer) < 0 {
		return f.Pointer
	}
	return f.Pointer + ":" + string(f.Type)
}

// Path checks the field, and returns its parsed pointer. where is its place in the request. Error: *InputError.
func (f Field) Path(where string) (jsondoc.Path, error) {
	path, err := jsondoc.ParsePath(f.Pointer)
	if err != nil {
		return nil, &InputError{where + "/field", "is not valid: " + err.Error()}
	}
	if !f.Type.valid() {
		return nil, &InputError{where + "/type", fmt.Sprintf("is %.40q; use %s", f.Type, typeNames)}
	}
	return path, nil
}

// Definition is what a user has asked for. It never changes.
type Definition struct {
	Name   string  `json:"name"`
	Prefix []byte  `json:"prefix_b64"`
	Fields []Field `json:"fields"`
}

// Equal reports whether both have the same name, prefix and fields.
func (d *Definition) Equal(other *Definition) bool {
	return d.Name == other.Name && bytes.Equal(d.Prefix, other.Prefix) && slices.Equal(d.Fields, other.Fields)
}

// SameDefinitions reports whether both have equal definitions in the same order.
func SameDefinitions(a, b []Definition) bool {
	return slices.EqualFunc(a, b, func(x, y Definition) bool { return x.Equal(&y) })
}

// HasDecimal reports whether a field has the type Decimal. A node from below feature.Totals cannot decode such a definition.
func (d *Definition) HasDecimal() bool {
	return slices.ContainsFunc(d.Fields, func(f Field) bool { return f.Type == Decimal })
}

// Covers reports whether a key is a record of the index.
func (d *Definition) Covers(key []byte) bool { return bytes.HasPrefix(key, d.Prefix) }

// Index is a valid Definition with its ID. It is immutable, and only New makes one.
type Index struct {
	Definition
	ID    ID
	paths []jsondoc.Path // of Fields
}

// New checks a definition. Error: *InputError.
func New(id ID, d Definition) (*Index, error) {
	if err := CheckName(d.Name); err != nil {
		return nil, err
	}
	if len(d.Prefix) > MaxPrefixBytes {
		return nil, &InputError{"/prefix", fmt.Sprintf("is %d bytes long, and no key is longer than %d", len(d.Prefix), MaxPrefixBytes)}
	}
	if len(d.Fields) == 0 || len(d.Fields) > MaxFields {
		return nil, &InputError{"/fields", fmt.Sprintf("has %d elements, and an index needs 1 to %d", len(d.Fields), MaxFields)}
	}
	x := &Index{Definition: d, ID: id}
	for i, f := range d.Fields {
		path, err := f.Path(fmt.Sprintf("/fields/%d", i))
		if err != nil {
			return nil, err
		}
		x.paths = append(x.paths, path)
	}
	return x, nil
}

// CheckName returns an *InputError unless an index may have this name.
func CheckName(name string) error {
	isLetter := func(c rune) bool { return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' }
	forbidden := func(c rune) bool { return !isLetter(c) && !strings.ContainsRune("0123456789-_.", c) }
	if name == "" || len(name) > MaxNameBytes || !isLetter(rune(name[0])) || strings.ContainsFunc(name, forbidden) {
		const rule = `must have 1 to %d letters, digits, "-", "_" or ".", and begin with a letter`
		return &InputError{fmt.Sprintf("the index name %.80q", name), fmt.Sprintf(rule, MaxNameBytes)}
	}
	return nil
}
