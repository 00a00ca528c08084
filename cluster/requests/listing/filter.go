package listing

import (
	"encoding/json"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/totals"
	"github.com/ringkv/ringkv/storage"
)

// MaxExamined is how many records a node examines for one filtered page.
const MaxExamined = 16 << 10

// Filter selects some of the records of a page, and has it report the misfits that might match; since feature.Totals.
//
// A misfit in the range of the page travels as an item without its value. So merges and limits treat it like any key, and exactly one page
// reports it. List takes it out at the end.
type Filter struct {
	// Where has only conditions. It is nil if there are none.
	Where *totals.Plan
	// MisfitSpans are the positions outside the range of an Order whose records might match. Only a first page has them.
	MisfitSpans []fieldindex.Span
}

// selects reports whether the filter may leave records out. f may be nil.
func (f *Filter) selects() bool { return f != nil && f.Where != nil }

// Apply has a scan examine up to so many records, and keep those that pass. f may be nil.
func (f *Filter) Apply(o *storage.ScanOptions, examined int) {
	if f.selects() {
		o.Filter, o.MaxExamined = f.Where.NewRow().Filter, max(examined, 1)
	}
}

// keeps reports whether a page has an item that was read without the filter, and turns it into a misfit if it is one. f may be nil.
func (f *Filter) keeps(it *storage.Item) bool {
	if !f.selects() {
		return true
	}
	passes, misfit := f.Where.NewRow().Filter(it.Value, it.ContentType)
	if misfit {
		it.Misfit, it.Value = true, nil
	}
	return passes
}

// TakeMisfits moves the misfits from the items of a page to its Misfits. keyAt returns the key of an item.
func (p *Page) TakeMisfits(keyAt func(*Item) []byte) {
	for i := range p.Items {
		if p.Items[i].Misfit {
			p.Misfits.Add(keyAt(&p.Items[i]))
		}
	}
	if p.Misfits.Count > 0 {
		p.Items = slices.DeleteFunc(p.Items, func(it Item) bool { return it.Misfit })
	}
}

// append encodes the conditions as JSON, or nothing if there are none; then the number of spans, and the bounds of each.
func (f *Filter) append(dst []byte) []byte {
	var where []byte
	if f.Where != nil {
		where, _ = json.Marshal(f.Where.Where) // it has only strings and bytes
	}
	dst = codec.AppendUvarints(codec.AppendBytes(dst, where), uint64(len(f.MisfitSpans)))
	for _, s := range f.MisfitSpans {
		dst = codec.AppendBytes(codec.AppendBytes(dst, s.Low), s.High)
	}
	return dst
}

func nextFilter(d *codec.Decoder) *Filter {
	f := new(Filter)
	if where := d.Bytes(); len(where) > 0 {
		var spec totals.Spec
		err := json.Unmarshal(where, &spec.Where)
		if err == nil {
			f.Where, err = totals.NewPlan(spec)
		}
		if err != nil {
			d.Fail(router.ErrMalformed)
		}
	}
	for range d.Count(2) {
		f.MisfitSpans = append(f.MisfitSpans, fieldindex.Span{Low: d.Bytes(), High: d.Bytes()})
	}
	return f
}
