package serial

import (
	"cmp"
	"maps"
	"slices"
)

// Check reports the anomalies of a history. The transactions may be in any order. The error is ErrMalformed or nil.
func Check(history []Txn) (Report, error) {
	if err := validate(history); err != nil {
		return Report{}, err
	}
	c := &checker{txns: slices.Clone(history), byName: map[Key]*keyHistory{}}
	slices.SortFunc(c.txns, func(a, b Txn) int {
		return cmp.Or(cmp.Compare(a.Invoked, b.Invoked), cmp.Compare(a.ID, b.ID))
	})
	if err := c.collectAppends(); err != nil {
		return Report{}, err
	}
	c.run()
	return c.found.report(), nil
}

// CheckFinal is Check with one more transaction at the end, FinalState, which reads all keys. final has the lists that are not
// empty, read when all transactions had returned and none with an unknown outcome could still take effect. If you cannot wait
// for that, read the keys in ordinary transactions and use Check.
func CheckFinal(history []Txn, final map[Key][]Value) (Report, error) {
	return Check(append(slices.Clone(history), finalState(history, final)))
}

// finalState returns a transaction after all others that reads every key of the history and of final.
func finalState(history []Txn, final map[Key][]Value) Txn {
	keys := map[Key]bool{}
	for key := range final {
		keys[key] = true
	}
	t := Txn{ID: FinalState, Outcome: Committed}
	for i := range history {
		t.Invoked = max(t.Invoked, history[i].Invoked+1)
		if end := history[i].end(); end != Never {
			t.Invoked = max(t.Invoked, end+1)
		}
		for _, op := range history[i].Ops {
			keys[op.Key] = true
		}
	}
	t.Returned = t.Invoked
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		t.Ops = append(t.Ops, Read(key, final[key]...))
	}
	return t
}

// checker checks one history. It identifies a transaction by its index in txns, as an int32 to keep edges small.
type checker struct {
	txns    []Txn // by invocation, then ID
	keys    []*keyHistory
	byName  map[Key]*keyHistory
	visible []bool // by transaction: it took effect, because it committed, or its outcome is unknown and others read its appends
	edges   []edge
	hubs    int // number of hubs in the graph: nodes that are not transactions; their indexes follow those of txns
	found   findings
}

// run executes the steps of the check. Each needs the results of those before it.
func (c *checker) run() {
	c.collectViews()
	for _, k := range c.keys {
		c.findOrder(k)
	}
	for _, k := range c.keys {
		c.checkViews(k)
	}
	for _, k := range c.keys {
		c.connect(k)
	}
	c.findCycle()
}

// sublist returns the transactions with these indexes.
func (c *checker) sublist(ts ...int32) []Txn {
	out := make([]Txn, len(ts))
	for i, t := range ts {
		out[i] = c.txns[t]
	}
	return out
}
