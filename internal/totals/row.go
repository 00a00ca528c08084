package totals

import (
	"slices"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/jsondoc"
)

// Row has the fields of one record at a time, as far as a Plan uses them. It reuses its memory, and is not safe for concurrent use.
type Row struct {
	plan   *Plan
	fields [][]byte        // encoded, one for each column
	found  []jsondoc.Found // one for each column; only Read sets them

	finder  jsondoc.Finder
	encoder fieldindex.Encoder
	memory  []byte // of fields
}

// NewRow returns a Row that has no record yet.
func (p *Plan) NewRow() *Row {
	return &Row{plan: p, fields: make([][]byte, len(p.columns)), found: make([]jsondoc.Found, len(p.columns))}
}

// Read takes the fields from the value of a record. The Row aliases that until the next call.
func (r *Row) Read(value []byte, contentType string) {
	if r.plan.OnlyCounts() {
		return
	}
	isJSON := fieldindex.MayBeJSON(contentType) && r.finder.Find(value, r.plan.paths, r.found) == nil
	r.memory = r.memory[:0]
	for i := range r.found {
		c, found, start := &r.plan.columns[i], &r.found[i], len(r.memory)
		switch {
		case !isJSON || found.Repeated:
			r.memory = fieldindex.AppendUnfit(r.memory)
		case c.presence:
			r.memory = r.encoder.AppendField(r.memory, c.Type, presenceToken(found.Token != nil))
		default:
			r.memory = r.encoder.AppendField(r.memory, c.Type, found.Token)
		}
		r.fields[i] = r.memory[start:]
	}
}

// Cover says which field of an index has each column of a Plan.
type Cover []int

// CoverBy returns the Cover of a plan by an index. ok is false if the index lacks a field, or has it with another type.
func (p *Plan) CoverBy(x *fieldindex.Index) (_ Cover, ok bool) {
	cover := make(Cover, len(p.columns))
	for i, c := range p.columns {
		cover[i] = slices.IndexFunc(x.Fields, func(f fieldindex.Field) bool { return f == c.Field || c.presence && f.Pointer == c.Pointer })
	}
	return cover, !slices.Contains(cover, -1)
}

// ReadEntry takes the fields from those of an index's entry. It returns false if only the value can tell: an entry has only the beginning
// of a long text, does not tell null from absent, and has all its fields unfit if the path of one repeats a member.
func (r *Row) ReadEntry(cover Cover, fields [][]byte) bool {
	r.memory = r.memory[:0]
	for i, from := range cover {
		c, field := &r.plan.columns[i], fields[from]
		if fieldindex.IsUnfit(field) || fieldindex.IsCut(c.Type, field) || c.presence && fieldindex.IsNull(field) {
			return false
		}
		if c.presence {
			r.memory = r.encoder.AppendField(r.memory[:0], c.Type, presenceToken(true))
			field = r.memory
		}
		r.fields[i] = field
	}
	return true
}

// Verdict reports whether no fitting field excludes the record, and whether it then has an unfit one. Such a record is a misfit that
// might match.
func (r *Row) Verdict() (passes, misfit bool) {
	for i := range r.plan.tests {
		t := &r.plan.tests[i]
		if field := r.fields[t.column]; !fieldindex.IsUnfit(field) && !t.holds(field) {
			return false, false
		}
	}
	return true, slices.ContainsFunc(r.fields, fieldindex.IsUnfit)
}

// Filter is Read and then Verdict.
func (r *Row) Filter(value []byte, contentType string) (passes, misfit bool) {
	r.Read(value, contentType)
	return r.Verdict()
}

// keep appends the value of a column in the form that outlasts the record.
func (r *Row) keep(dst value, column int) value {
	dst = append(dst, r.fields[column]...)
	if fieldindex.IsCut(r.plan.columns[column].Type, r.fields[column]) {
		dst = append(dst, r.found[column].Token...)
	}
	return dst
}

// value is an encoded field. If that is a cut text, its whole JSON text follows. Values of one column compare as bytes, because no
// encoding begins another one.
type value []byte

// split returns the encoded field, and the JSON text of a cut one. ok is false if the value is incomplete.
func (v value) split(t fieldindex.Type) (field, whole []byte, ok bool) {
	return fieldindex.CutField(t, v)
}

// json returns null for an empty value.
func (v value) json(t fieldindex.Type) []byte {
	switch field, whole, ok := v.split(t); {
	case !ok:
		return []byte("null")
	case len(whole) > 0:
		return whole
	default:
		return fieldindex.JSON(t, field)
	}
}
