package api

import (
	"cmp"
	"encoding/json"
	"errors"
	"time"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

const (
	// PathIndexes lists the indexes. PUT and DELETE of PathIndexes + "/" + name create and drop one.
	PathIndexes = "/v1/indexes"
	// IndexQueryPath follows the name of an index and a slash. A POST of an IndexQuery to it returns a QueryPage.
	IndexQueryPath = "query"
)

// Index is the definition of an index. It orders the keys below a prefix, its records, by fields of their JSON values. In JSON it has
// name, prefix or prefix_b64, all_keys if that is true, and fields.
type Index struct {
	// Name has 1 to 64 letters, digits, "-", "_" or ".", and begins with a letter.
	Name string
	// Prefix may contain any bytes. It is empty only with AllKeys, so that a forgotten one does not cover all keys.
	Prefix string
	// AllKeys makes every key of the cluster a record. It excludes a Prefix.
	AllKeys bool
	// Fields has 1 to 4 elements. Records sort by the first field, then by the next, and last by key.
	Fields []IndexField
}

// CheckPrefix returns an *InvalidError unless x has either a Prefix or AllKeys.
func (x Index) CheckPrefix() error {
	switch {
	case x.Prefix == "" && !x.AllKeys:
		const detail = `is empty or missing: give the prefix of the records, such as "orders/". To index every key, set all_keys (in Go, AllKeys)`
		return &InvalidError{Where: "/prefix", Detail: detail}
	case x.Prefix != "" && x.AllKeys:
		return &InvalidError{Where: "/all_keys", Detail: "cannot be combined with a prefix: give only one of them"}
	}
	return nil
}

// IndexField is a field by which an index orders its records, or one that a total uses.
type IndexField struct {
	Field string `json:"field"`          // a JSON Pointer, such as "/created"
	Type  string `json:"type,omitempty"` // "text", "number", "decimal", "time" or "boolean"; in an index, "" means "text"
	// Optional allows a new index even if its records lack this field. Without it, a field that none of at least 20 sampled records has is
	// refused as misspelled. It is no part of the definition, so no response has it.
	Optional bool `json:"optional,omitempty"`
}

// IndexStatus is an index with its state.
type IndexStatus struct {
	Index
	// Bytes is the size of one replica of its entries, before compression.
	Bytes int64
	// Building maps the name of each running node that lacks the index to its progress in percent. The index is ready if there is none.
	Building map[string]int
	// Misfits is the number of records whose fields do not fit their types, counted up to 1,000.
	Misfits int
}

// IndexList is the body of GET /v1/indexes.
type IndexList struct {
	Indexes []IndexStatus `json:"indexes"` // ordered by name
}

// wireIndex is the JSON form of Index.
type wireIndex struct {
	Name      string       `json:"name,omitempty"`
	Prefix    *string      `json:"prefix,omitempty"`
	PrefixB64 *string      `json:"prefix_b64,omitempty"`
	AllKeys   bool         `json:"all_keys,omitempty"`
	Fields    []IndexField `json:"fields"`
}

// wireIndexStatus is the JSON form of IndexStatus.
type wireIndexStatus struct {
	wireIndex
	Bytes    int64          `json:"bytes"`
	Building map[string]int `json:"building"`
	Misfits  int            `json:"misfits"`
}

func (x *Index) wire() wireIndex {
	w := wireIndex{Name: x.Name, AllKeys: x.AllKeys, Fields: append([]IndexField{}, x.Fields...)}
	w.Prefix, w.PrefixB64 = forms([]byte(x.Prefix))
	return w
}

// MarshalJSON implements json.Marshaler.
func (x Index) MarshalJSON() ([]byte, error) { return json.Marshal(x.wire()) }

// UnmarshalJSON implements json.Unmarshaler. It ignores unknown members.
func (x *Index) UnmarshalJSON(b []byte) error {
	var s IndexStatus
	err := s.UnmarshalJSON(b)
	*x = s.Index
	return err
}

// MarshalJSON implements json.Marshaler.
func (s IndexStatus) MarshalJSON() ([]byte, error) {
	w := wireIndexStatus{s.wire(), s.Bytes, s.Building, s.Misfits}
	if w.Building == nil {
		w.Building = map[string]int{}
	}
	return json.Marshal(w)
}

// UnmarshalJSON implements json.Unmarshaler. It ignores unknown members.
func (s *IndexStatus) UnmarshalJSON(b []byte) error {
	var w wireIndexStatus
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	var t texts
	prefix := t.decode("prefix", w.Prefix, w.PrefixB64)
	*s = IndexStatus{Index{w.Name, string(prefix), w.AllKeys, w.Fields}, w.Bytes, w.Building, w.Misfits}
	return t.err
}

var (
	indexMembers      = [...]string{"name", "prefix", "prefix_b64", "all_keys", "fields"}
	indexFieldMembers = [...]string{"field", "type", "optional"}
	indexQueryMembers = [...]string{
		"equal", "start", "end", "misfits", "where", "on_misfits", "reverse", "limit", "keys_only", "cursor", "timeout",
	}
)

// DecodeIndex decodes the body of PUT /v1/indexes/NAME as strictly as DecodeTxn. The body may leave the name out. It does not check the
// name and the fields, or call CheckPrefix. Errors: *InvalidError, *LimitError.
func DecodeIndex(body []byte) (Index, error) {
	var x Index
	d := newDecoder(body)
	err := d.request(indexMembers[:], func(name string) error { return d.indexMember(name, &x) }, func(seen strictjson.Members) error {
		return cmp.Or(d.exclude(seen, "prefix_b64", "prefix"), d.require(seen, "fields"), d.requirePrefix(&x, seen))
	})
	return x, err
}

func (d *decoder) requirePrefix(x *Index, seen strictjson.Members) error {
	if x.AllKeys || seen.Has("prefix", "prefix_b64") {
		return nil
	}
	return x.CheckPrefix()
}

func (d *decoder) indexMember(name string, x *Index) (err error) {
	switch name {
	case "name":
		x.Name, err = d.wholeText()
	case "prefix", "prefix_b64":
		x.Prefix, err = d.keyText()
	case "all_keys":
		x.AllKeys, err = d.Bool()
	case "fields":
		err = d.Array(func(int) error {
			f, err := d.indexField(indexFieldMembers[:])
			x.Fields = append(x.Fields, f)
			return err
		})
	}
	return err
}

// indexField parses a field that may have some of indexFieldMembers.
func (d *decoder) indexField(members []string) (f IndexField, err error) {
	seen, err := d.Object(members, func(name string) (err error) {
		switch name {
		case "field":
			f.Field, err = d.wholeText()
		case "type":
			f.Type, err = d.wholeText()
		case "optional":
			f.Optional, err = d.Bool()
		}
		return err
	})
	if err != nil {
		return f, err
	}
	return f, d.require(seen, "field")
}

func (d *decoder) wholeText() (string, error) {
	text, err := d.Text()
	if err != nil {
		return "", err
	}
	return string(text.Bytes()), nil
}

// IndexQuery is the body of POST /v1/indexes/NAME/query. Its values are JSON text.
type IndexQuery struct {
	// Equal has the values of the leading fields. null finds the records that lack a field.
	Equal []json.RawMessage `json:"equal,omitempty"`
	// Start and End bound the next field. Start is inclusive and End is exclusive, also with Reverse. No range includes null.
	Start json.RawMessage `json:"start,omitempty"`
	End   json.RawMessage `json:"end,omitempty"`
	// Misfits selects only the misfits, in the order of their keys. It excludes Equal, Start and End.
	Misfits bool `json:"misfits,omitempty"`
	// Where filters the selected records.
	Where     []Filter  `json:"where,omitempty"`
	OnMisfits OnMisfits `json:"on_misfits,omitempty"`

	Reverse  bool `json:"reverse,omitempty"`
	KeysOnly bool `json:"keys_only,omitempty"`
	// Limit is the maximum number of items, up to MaxListLimit. 0 means DefaultListLimit.
	Limit int `json:"limit,omitempty"`
	// Cursor is the NextCursor of the previous page. It needs the same Where again. It keeps Equal, Start, End, Misfits, Reverse and KeysOnly.
	Cursor string `json:"cursor,omitempty"`
	// Timeout is from MinTimeout to MaxTimeout. 0 means the node's default. In JSON it is a duration such as "2s".
	Timeout time.Duration `json:"-"`
}

// MarshalJSON implements json.Marshaler.
func (q IndexQuery) MarshalJSON() ([]byte, error) {
	type plain IndexQuery
	w := struct {
		plain
		Timeout string `json:"timeout,omitempty"`
	}{plain: plain(q)}
	if q.Timeout != 0 {
		w.Timeout = q.Timeout.String()
	}
	return json.Marshal(w)
}

// DecodeIndexQuery decodes a query as strictly as DecodeTxn. The result shares memory with body. Errors: *InvalidError, *LimitError.
func DecodeIndexQuery(body []byte) (IndexQuery, error) {
	var q IndexQuery
	d := newDecoder(body)
	err := d.request(indexQueryMembers[:], func(name string) error { return d.queryMember(name, &q) }, func(strictjson.Members) error { return nil })
	return q, err
}

// maxEqual is far above the number of fields of an index. It bounds the memory for a query that is refused anyway.
const maxEqual = 64

func (d *decoder) queryMember(name string, q *IndexQuery) (err error) {
	switch name {
	case "equal":
		q.Equal, err = d.equal()
	case "start":
		q.Start, err = d.operand()
	case "end":
		q.End, err = d.operand()
	case "misfits":
		q.Misfits, err = d.Bool()
	case "where":
		q.Where, err = d.where()
	case "on_misfits":
		q.OnMisfits, err = d.onMisfits()
	case "reverse":
		q.Reverse, err = d.Bool()
	case "keys_only":
		q.KeysOnly, err = d.Bool()
	case "limit":
		q.Limit, err = integer[int](d, 1, MaxListLimit)
	case "cursor":
		q.Cursor, err = d.wholeText()
	case "timeout":
		q.Timeout, err = d.timeout()
	}
	return err
}

func (d *decoder) equal() ([]json.RawMessage, error) {
	return d.operands(maxEqual, "an index has at most 4 fields")
}

// operand parses a value of any type, with which a field is compared.
func (d *decoder) operand() (json.RawMessage, error) {
	value, err := d.Any(d.maxValue)
	if errors.Is(err, strictjson.ErrTooDeep) {
		return nil, &LimitError{What: d.Pointer(), Limit: d.maxValue}
	}
	return value.Raw(), err
}

// QueryPage is a page of the result of an IndexQuery. It may be short or empty: only an empty NextCursor marks the end.
type QueryPage struct {
	Items      []Item `json:"items"` // in the order of the index
	NextCursor string `json:"next_cursor,omitempty"`
	// Misfits are the misfits that might match, and that no earlier page has reported. The items lack them.
	Misfits Misfits `json:"misfits,omitzero"`

	// Prefix is that of the index. PrefixB64 stands in its place if that is not valid UTF-8.
	Prefix    string `json:"prefix,omitempty"`
	PrefixB64 string `json:"prefix_b64,omitempty"`
}
