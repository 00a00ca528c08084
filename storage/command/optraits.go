package command

import "github.com/ringkv/ringkv/internal/feature"

// OpTraits are the properties that all operations of one kind share. They decide votes, so those of a released kind never change.
type OpTraits struct {
	Level     feature.Level // the lowest that understands the kind
	Exclusive bool          // it needs an exclusive lock, otherwise a shared one
	OnRange   bool          // it has a Range, and its Key is the prefix
	Space     Space         // what it needs on a nearly full disk; a renewal without a TTL needs new space
	Returns   OpValue       // what the Value of its result is
	Stores    OpValue       // what it writes to its key
}

// OpValue says where a value that an operation returns or stores comes from. That bounds its length.
type OpValue uint8

// The sources of values.
const (
	NoValue      OpValue = iota
	GivenValue           // TxnOp.Value
	StoredValue          // the value that the key has
	CountedValue         // a sum of the stored value, at most 20 bytes
	EditedValue          // the stored value after a change, at most Edit.MaxBytes
)

// Gets and lists need new space, because votes and responses store what they find.
var opTraits = [...]OpTraits{
	OpGet:         {Returns: StoredValue},
	OpPut:         {Exclusive: true, Stores: GivenValue},
	OpDelete:      {Exclusive: true, Space: SpaceNone},
	OpAdd:         {Exclusive: true, Returns: CountedValue, Stores: CountedValue},
	OpTouch:       {Level: feature.RicherTxns, Exclusive: true, Space: SpaceRenewal, Stores: StoredValue},
	OpStat:        {Level: feature.RicherTxns, Exclusive: true, Space: SpaceNone},
	OpList:        {Level: feature.Ranges, OnRange: true},
	OpDeleteRange: {Level: feature.Ranges, Exclusive: true, OnRange: true, Space: SpaceNone},
	OpInspect:     {Level: feature.ItemReads, Returns: StoredValue},
	OpAppend:      {Level: feature.Ledgers, Exclusive: true, Returns: CountedValue, Stores: CountedValue},
	OpPatch:       {Level: feature.Ledgers, Exclusive: true, Stores: EditedValue},
	OpAddField:    {Level: feature.Ledgers, Exclusive: true, Returns: CountedValue, Stores: EditedValue},

	OpGuardedPatch: {Level: feature.CheckedArguments, Exclusive: true, Stores: EditedValue},
}

// Traits returns the properties of k. An unknown kind counts as a write of the newest level.
func (k OpKind) Traits() OpTraits {
	if k == 0 || int(k) >= len(opTraits) {
		return OpTraits{Level: feature.Newest, Exclusive: true}
	}
	return opTraits[k]
}

// Exclusive reports whether operations of kind k need an exclusive lock.
func (k OpKind) Exclusive() bool { return k.Traits().Exclusive }

// OnRange reports whether operations of kind k act on the keys of a Range.
func (k OpKind) OnRange() bool { return k.Traits().OnRange }

// Gets reports whether operations of kind k return the value of their key, and change nothing.
func (k OpKind) Gets() bool { return k.Traits().Returns == StoredValue }

// Modifies reports whether the operations compute the new value of their key from the old one.
func (t OpTraits) Modifies() bool { return t.Stores != NoValue && t.Stores != GivenValue }
