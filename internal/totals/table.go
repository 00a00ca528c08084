package totals

import (
	"bytes"
	"errors"
	"iter"
	"maps"
	"slices"

	"github.com/ringkv/ringkv/internal/fieldindex"
)

// The limits of a Table. They bound the memory of a total, however many records it has.
const (
	MaxGroups = 10_000
	MaxBytes  = 4 << 20 // of the values of all groups
)

var (
	// ErrTooManyGroups is returned when a Table would exceed MaxGroups.
	ErrTooManyGroups = errors.New("too many groups")
	// ErrTooLarge is returned when a Table has exceeded MaxBytes.
	ErrTooLarge = errors.New("the groups are too large")
)

// Table accumulates the groups of a Plan. After an error it is incomplete. It is not safe for concurrent use.
type Table struct {
	// Scanned is the number of records that were added, whether they matched or not.
	Scanned int64
	// Misfits are the records that might match. No group has them.
	Misfits fieldindex.Misfits

	plan   *Plan
	groups map[string]*group // by their encoded fields
	bytes  int               // of the values and the large sums in groups
	name   []byte            // reused for the keys of groups
}

type group struct {
	by     []value
	count  int64
	totals []total
}

// total is one field of Spec.Of in one group.
type total struct {
	count    int64
	min, max value // empty while count is 0
	sum      sum
}

func (t *total) bytes() int { return len(t.min) + len(t.max) + t.sum.bytes() }

// NewTable returns a Table without records.
func (p *Plan) NewTable() *Table {
	t := &Table{plan: p, groups: make(map[string]*group)}
	if len(p.by) == 0 { // the one group exists even if it is empty
		_, _ = t.addGroup(nil)
	}
	return t
}

// addGroup adds the group whose key is t.name.
func (t *Table) addGroup(by []value) (*group, error) {
	if len(t.groups) == MaxGroups {
		return nil, ErrTooManyGroups
	}
	g := &group{by: by, totals: make([]total, len(t.plan.of))}
	t.groups[string(t.name)] = g
	for _, v := range by {
		t.bytes += len(v)
	}
	return g, nil
}

// Count adds n records to a plan that only counts.
func (t *Table) Count(n int64) {
	t.Scanned += n
	t.groups[""].count += n
}

// Add adds the record that a Row has read. Errors: ErrTooManyGroups, ErrTooLarge.
func (t *Table) Add(key []byte, r *Row) error {
	t.Scanned++
	passes, misfit := r.Verdict()
	if misfit {
		t.Misfits.Add(key)
	}
	if misfit || !passes {
		return nil
	}
	g, err := t.groupOf(r)
	if err != nil {
		return err
	}
	g.count++
	for i, column := range t.plan.of {
		if !fieldindex.IsNull(r.fields[column]) {
			t.addField(&g.totals[i], r, column)
		}
	}
	return t.checkSize()
}

func (t *Table) groupOf(r *Row) (*group, error) {
	t.name = t.name[:0]
	for _, column := range t.plan.by {
		t.name = append(t.name, r.fields[column]...)
	}
	if g := t.groups[string(t.name)]; g != nil {
		return g, nil
	}
	by := make([]value, len(t.plan.by))
	for i, column := range t.plan.by {
		by[i] = r.keep(nil, column)
	}
	return t.addGroup(by)
}

func (t *Table) addField(to *total, r *Row, column int) {
	field, before := r.fields[column], to.bytes()
	if to.count == 0 || bytes.Compare(field, to.min) < 0 {
		to.min = r.keep(reuse(to.min), column)
	}
	if bytes.Compare(field, to.max) > 0 {
		to.max = r.keep(reuse(to.max), column)
	}
	to.count++
	if t.plan.columns[column].Type.IsNumeric() {
		to.sum.add(field)
	}
	t.bytes += to.bytes() - before
}

// reuse returns the memory of a value that is replaced, unless that is large: Table.bytes would no longer count it.
func reuse(v value) value {
	const small = 32
	if cap(v) > small {
		return nil
	}
	return v[:0]
}

func (t *Table) checkSize() error {
	if t.bytes > MaxBytes {
		return ErrTooLarge
	}
	return nil
}

// Memory is about how many bytes the table takes.
func (t *Table) Memory() int64 {
	const perGroup, perValue, perTotal = 128, 32, 96
	return int64(2*t.bytes + len(t.groups)*(perGroup+perValue*len(t.plan.by)+perTotal*len(t.plan.of)))
}

// Group is the result for the records that have the same values in Spec.GroupBy. Its values are JSON text.
type Group struct {
	By    [][]byte
	Count int64
	Of    []Total
}

// Total is the result for one field of Spec.Of.
type Total struct {
	Count         int64  // of the values that are not null; if it is 0, the others are null
	Sum, Min, Max []byte // Sum is nil unless the type is numeric
}

// Groups returns the groups in the order of an index.
func (t *Table) Groups() iter.Seq[Group] {
	return func(yield func(Group) bool) {
		for _, name := range t.names() {
			if !yield(t.result(t.groups[name])) {
				return
			}
		}
	}
}

func (t *Table) names() []string { return slices.Sorted(maps.Keys(t.groups)) }

func (t *Table) result(g *group) Group {
	out := Group{Count: g.count}
	for i, f := range t.plan.GroupBy {
		out.By = append(out.By, g.by[i].json(f.Type))
	}
	for i, f := range t.plan.Of {
		from := &g.totals[i]
		to := Total{Count: from.count, Min: from.min.json(f.Type), Max: from.max.json(f.Type)}
		if f.Type.IsNumeric() {
			to.Sum = []byte("null")
			if from.count > 0 {
				to.Sum = from.sum.json()
			}
		}
		out.Of = append(out.Of, to)
	}
	return out
}
