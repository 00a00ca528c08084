// Package totals filters, groups and sums records. It has the one filter of totals, listings and queries, and sums that never round.
//
// The package is pure. It compares fields by their encodings in package fieldindex, so a filter and an index always agree. A Plan is a
// checked request, a Row has the fields of one record, and a Table accumulates rows. cluster/requests/totaling finds the records.
package totals

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/jsondoc"
)

// Condition tests one field, with In, with Exists, or else with a range. Its values are JSON text.
type Condition struct {
	fieldindex.Field
	In    [][]byte `json:"in,omitempty"`
	Start []byte   `json:"start,omitempty"`
	End   []byte   `json:"end,omitempty"`
	// Exists tests whether the member is present, whatever its value.
	Exists *bool `json:"exists,omitempty"`
}

// Spec is what a user has asked for. Each field has a type. It travels between nodes as JSON.
type Spec struct {
	Where   []Condition        `json:"where,omitempty"`
	GroupBy []fieldindex.Field `json:"group_by,omitempty"`
	Of      []fieldindex.Field `json:"of,omitempty"`
}

// Plan is a valid Spec. It is immutable, and only NewPlan makes one.
type Plan struct {
	Spec
	columns []column       // the distinct fields of the Spec
	paths   []jsondoc.Path // of columns
	tests   []test         // one for each condition
	by, of  []int          // the columns of GroupBy and Of
}

// column is a field that the plan reads from each record.
type column struct {
	fieldindex.Field
	// presence makes it a boolean that is true if the member is present, and null if it is absent.
	presence bool
}

// test is a Condition whose values are encoded.
type test struct {
	column int
	in     [][]byte        // ascending; nil for a range
	span   fieldindex.Span // of the range
}

func (t *test) holds(field []byte) bool {
	if t.in == nil {
		return t.span.Contains(field)
	}
	_, found := slices.BinarySearchFunc(t.in, field, bytes.Compare)
	return found
}

// NewPlan checks a Spec. Error: *fieldindex.InputError.
func NewPlan(s Spec) (_ *Plan, err error) {
	p := &Plan{Spec: s}
	for i := range s.Where {
		if err := p.addTest(&s.Where[i], fmt.Sprintf("/where/%d", i)); err != nil {
			return nil, err
		}
	}
	if p.by, err = p.addColumns(s.GroupBy, "/group_by"); err != nil {
		return nil, err
	}
	if p.of, err = p.addColumns(s.Of, "/of"); err != nil {
		return nil, err
	}
	if len(p.columns) > jsondoc.MaxPaths {
		return nil, &fieldindex.InputError{Where: "body", Detail: fmt.Sprintf("names more than %d fields", jsondoc.MaxPaths)}
	}
	return p, nil
}

func (p *Plan) addColumns(fields []fieldindex.Field, where string) (columns []int, _ error) {
	for i, f := range fields {
		path, err := f.Path(fmt.Sprintf("%s/%d", where, i))
		if err != nil {
			return nil, err
		}
		columns = append(columns, p.addColumn(column{Field: f}, path))
	}
	return columns, nil
}

// addColumn returns the number of a column, and adds it if it is new.
func (p *Plan) addColumn(c column, path jsondoc.Path) int {
	if at := slices.Index(p.columns, c); at >= 0 {
		return at
	}
	p.columns = append(p.columns, c)
	p.paths = append(p.paths, path)
	return len(p.columns) - 1
}

func (p *Plan) addTest(c *Condition, where string) error {
	path, err := c.Path(where)
	if err != nil {
		return err
	}
	tested, values := column{Field: c.Field}, c.In
	if c.Exists != nil {
		tested = column{fieldindex.Field{Pointer: c.Pointer, Type: fieldindex.Boolean}, true}
		values = [][]byte{presenceToken(*c.Exists)}
	}
	t := test{column: p.addColumn(tested, path)}
	if values == nil {
		t.span, err = encodeRange(c, where)
	} else {
		t.in, err = encodeValues(tested.Field, values, where)
	}
	p.tests = append(p.tests, t)
	return err
}

func presenceToken(present bool) []byte {
	if present {
		return []byte("true")
	}
	return []byte("null")
}

func encodeRange(c *Condition, where string) (fieldindex.Span, error) {
	low, high, err := c.Range(c.Start, c.End, where)
	if err == nil && bytes.Compare(low, high) > 0 {
		detail := fmt.Sprintf("is above end, so no value of the field %s could match; exchange the two", c.Pointer)
		err = &fieldindex.InputError{Where: where + "/start", Detail: detail}
	}
	return fieldindex.Span{Low: low, High: high}, err
}

func encodeValues(f fieldindex.Field, values [][]byte, where string) (_ [][]byte, err error) {
	encoded := make([][]byte, len(values))
	for i, value := range values {
		if encoded[i], err = f.AppendOperand(nil, value, fmt.Sprintf("%s/in/%d", where, i)); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(encoded, bytes.Compare)
	return encoded, nil
}

// OnlyCounts reports whether the plan uses no field.
func (p *Plan) OnlyCounts() bool { return len(p.columns) == 0 }

// FilterID tells the filter from others, whatever the spelling of its values and the order of its conditions. It is 0 if p is nil or has
// no condition. Cursors contain it.
func (p *Plan) FilterID() (id uint32) {
	if p == nil || len(p.tests) == 0 {
		return 0
	}
	for _, t := range p.tests {
		c := p.columns[t.column]
		text := codec.AppendBytes([]byte{codec.BoolByte(c.presence)}, []byte(c.String()))
		text = codec.AppendBytes(codec.AppendBytes(text, t.span.Low), t.span.High)
		id += codec.Checksum(append(text, slices.Concat(t.in...)...))
	}
	return max(id, 1)
}
