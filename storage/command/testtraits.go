package command

import "github.com/ringkv/ringkv/internal/feature"

// TestTraits are the properties that all conditions of one kind share. They decide formats and votes, so those of a released kind never
// change. A boolean that is false costs at most time, so a row that omits one is safe.
type TestTraits struct {
	Level    feature.Level // the lowest that understands the kind
	Space    LockSpace     // what its Key names: a key, a lease or a range
	HeadOnly bool          // it does not read the value of its key
	Unlogged bool          // without a Field, a read can evaluate it, and needs no log entry
	Compares bool          // a write of its key usually makes it false
	Pins     bool          // it holds for only one version of its key, or only for its absence

	args testArgs // 0 for an unknown kind
}

// testArgs is the set of the fields of TxnCondition that a kind uses. They are encoded in this order.
type testArgs uint8

const (
	argKey testArgs = 1 << iota // every kind has it
	argField
	argOptionalField
	argWant
	argValue
	argOneOf
	argRange
	argMinMax
)

var testTraits = [...]TestTraits{
	TestVersion:      {args: argKey | argWant, HeadOnly: true, Unlogged: true, Compares: true, Pins: true},
	TestExists:       {args: argKey, HeadOnly: true, Unlogged: true},
	TestAbsent:       {args: argKey, HeadOnly: true, Unlogged: true, Compares: true, Pins: true},
	TestValue:        {args: argKey | argValue, Unlogged: true, Compares: true},
	TestFencingToken: {args: argKey | argWant, Space: LeaseSpace, Unlogged: true},
	TestVersionIn:    {args: argKey | argOneOf, Level: feature.RicherTxns, HeadOnly: true, Unlogged: true},
	TestVersionNotIn: {args: argKey | argOneOf, Level: feature.RicherTxns, HeadOnly: true, Unlogged: true},
	TestCount:        {args: argKey | argRange, Level: feature.Ranges, Space: RangeSpace},
	TestBounds:       {args: argKey | argOptionalField | argMinMax, Level: feature.Ledgers, Unlogged: true},
	TestFieldEquals:  {args: argKey | argField | argValue, Level: feature.Ledgers},
	TestFieldExists:  {args: argKey | argField, Level: feature.Ledgers},
	TestFieldAbsent:  {args: argKey | argField, Level: feature.Ledgers},
	TestContentType:  {args: argKey | argValue, Level: feature.ProtectedKeys, Unlogged: true},
}

// Traits returns the properties of t. Those of an unknown kind are zero.
func (t Test) Traits() TestTraits {
	if int(t) >= len(testTraits) {
		return TestTraits{}
	}
	return testTraits[t]
}

// Known reports whether the table has the kind. Plans, decoders and evaluations refuse any other.
func (t TestTraits) Known() bool { return t.args != 0 }
