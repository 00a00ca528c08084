package api

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// TxnOpKind is the kind of an operation.
type TxnOpKind string

// The operations.
const (
	OpGet    TxnOpKind = "get"
	OpPut    TxnOpKind = "put"
	OpDelete TxnOpKind = "delete" // a key, or the keys of a range
	OpAdd    TxnOpKind = "add"    // to a 64-bit decimal number; an absent key counts as 0; keeps the TTL
	OpTouch  TxnOpKind = "touch"  // give an existing key another TTL, and change nothing else; fails if the key is absent
	OpList   TxnOpKind = "list"   // the first keys of a range
	OpAppend TxnOpKind = "append" // an entry to the journal whose counter is the key; the result has the entry's number
	OpPatch  TxnOpKind = "patch"  // apply a JSON Merge Patch (RFC 7396) to an existing object; keeps the TTL
)

// opSyntax is the JSON form of one kind of operation.
type opSyntax struct {
	kind     TxnOpKind
	members  []string // that apply to it, beside op and the key
	required string   // one of them; "" for none

	rangeMembers []string // that apply to it with a range, beside op and the bounds; nil if it takes no range
	needsRange   bool
}

var opSyntaxes = [...]opSyntax{
	{kind: OpGet},
	{kind: OpPut, members: []string{"value", "value_b64", "json", "ttl", "keepttl", "content_type", "content_type_b64", "managed"}},
	{kind: OpDelete, rangeMembers: []string{"limit"}},
	{kind: OpAdd, members: []string{"by", "min", "max", "ttl", "field"}, required: "by"},
	{kind: OpTouch, members: []string{"ttl"}},
	{kind: OpList, rangeMembers: []string{"limit", "keys_only"}, needsRange: true},
	{kind: OpAppend, members: []string{"value", "value_b64", "json", "ttl", "content_type", "content_type_b64", "include", "stamp"}},
	{kind: OpPatch, members: []string{"json", "value", "value_b64"}}, // checkPatch explains why a value does not do
}

// opMembers are the members of all kinds.
var opMembers = [...]string{
	"op", "key", "key_b64", "value", "value_b64", "ttl", "keepttl", "by", "min", "max", "content_type", "content_type_b64", "json",
	"prefix", "prefix_b64", "start", "start_b64", "end", "end_b64", "limit", "keys_only", "field", "include", "stamp", "managed",
}

// TxnOp is an operation of a branch. It sees the effects of the operations before it. Encoding ignores fields that do
// not apply to Kind.
type TxnOp struct {
	Kind    TxnOpKind
	Key     []byte        // with Range: the prefix
	Value   []byte        // put, append; patch: the patch
	TTL     time.Duration // put, append, touch; add: of a key that was absent: 1 ms to 87600 h, rounded up to milliseconds; 0 means no expiry
	KeepTTL bool          // put: keep the key's current TTL; TTL must be 0
	Managed bool          // put: as Txn.Managed, but for this operation alone
	By      int64         // add
	Min     *int64        // add: lower bound of the sum; nil for none
	Max     *int64        // add: upper bound of the sum; nil for none

	ContentType string // put, append: media type of the value, up to 256 bytes; "" means TypeOctetStream

	Range *TxnRange // list; delete: nil for a single key

	Field string // add: a JSON pointer to the member to add to, such as "/stock"; "" for the whole value

	// With Include or Stamp, the Value of an append must be a JSON object. The entry has its members, then these, and the type TypeJSON.
	Include []TxnInclude // up to 16
	Stamp   string       // name of a member that gets the time of the node, such as "2026-05-04T09:30:00.123Z"; "" for none
}

// AppendJSON appends the operation as a JSON object.
func (o *TxnOp) AppendJSON(dst []byte) []byte {
	dst = appendString(append(dst, `{"op":`...), string(o.Kind))
	if o.Range != nil && (o.Kind == OpList || o.Kind == OpDelete) {
		return append(o.Range.appendOp(append(dst, ','), o.Kind, o.Key), '}')
	}
	dst = appendText(append(dst, ','), "key", o.Key)
	switch o.Kind {
	case OpPut:
		dst = o.appendPut(dst)
	case OpAdd:
		dst = appendDuration(o.appendAdd(dst), "ttl", o.TTL)
	case OpTouch:
		dst = appendDuration(dst, "ttl", o.TTL)
	case OpAppend:
		dst = o.appendEntry(dst)
	case OpPatch:
		dst = appendJSONValue(dst, o.Value)
	}
	return append(dst, '}')
}

func (o *TxnOp) appendPut(dst []byte) []byte {
	dst = appendDuration(appendText(append(dst, ','), "value", o.Value), "ttl", o.TTL)
	if o.KeepTTL {
		dst = append(dst, `,"keepttl":true`...)
	}
	if o.Managed && o.Kind == OpPut {
		dst = append(dst, `,"managed":true`...)
	}
	if o.ContentType != "" {
		dst = appendText(append(dst, ','), "content_type", []byte(o.ContentType))
	}
	return dst
}

func (o *TxnOp) appendAdd(dst []byte) []byte {
	dst = strconv.AppendInt(append(dst, `,"by":`...), o.By, 10)
	return appendOptionalString(appendBounds(dst, o.Min, o.Max), "field", o.Field)
}

// MarshalJSON implements json.Marshaler.
func (o TxnOp) MarshalJSON() ([]byte, error) { return o.AppendJSON(nil), nil }

// opMember reads a member of an operation, of a transaction or a batch.
func (d *decoder) opMember(name string, op *TxnOp) (err error) {
	switch name {
	case "key", "key_b64":
		op.Key, err = d.key()
	case "value", "value_b64":
		op.Value, err = d.value()
	case "json":
		op.ContentType = TypeJSON
		op.Value, err = d.json()
	case "content_type", "content_type_b64":
		op.ContentType, err = d.contentType()
	case "ttl":
		op.TTL, err = d.ttl()
	case "keepttl":
		op.KeepTTL, err = d.Bool()
	case "managed":
		op.Managed, err = d.Bool()
	case "by":
		op.By, err = d.Int(math.MinInt64, math.MaxInt64)
	case "min":
		op.Min, err = d.bound()
	case "max":
		op.Max, err = d.bound()
	case "field":
		op.Field, err = d.field()
	case "include":
		op.Include, err = d.includes()
	case "stamp":
		op.Stamp, err = d.stamp()
	default:
		err = d.rangeMember(name, &op.Key, &op.Range)
	}
	return err
}

func (d *decoder) op() (op TxnOp, err error) {
	var syntax *opSyntax
	seen, err := d.Object(opMembers[:], func(name string) (err error) {
		if name != "op" {
			return d.opMember(name, &op)
		}
		syntax, err = d.opSyntax()
		return err
	})
	if err != nil || syntax == nil {
		return op, cmp.Or(err, d.require(seen, "op"))
	}
	op.Kind = syntax.kind
	if syntax.needsRange || syntax.rangeMembers != nil && op.Range != nil {
		return op, d.checkRangeOp(&op, syntax, seen)
	}
	return op, d.checkOp(&op, syntax, seen)
}

// opSyntax parses the kind of an operation.
func (d *decoder) opSyntax() (*opSyntax, error) {
	text, err := d.Word()
	if err != nil {
		return nil, err
	}
	kinds := make([]string, len(opSyntaxes))
	for i := range opSyntaxes {
		if kinds[i] = string(opSyntaxes[i].kind); kinds[i] == string(text) {
			return &opSyntaxes[i], nil
		}
	}
	return nil, d.ErrorAt("must be " + enumerate(kinds, "or"))
}

func (d *decoder) bound() (*int64, error) {
	n, err := d.Int(math.MinInt64, math.MaxInt64)
	return &n, err
}

// checkOp checks that an operation has all required members and none that does not apply to it.
func (d *decoder) checkOp(op *TxnOp, syntax *opSyntax, seen strictjson.Members) error {
	if err := d.exactlyOne(seen, "key", "key_b64"); err != nil && op.Range == nil {
		return err
	}
	foreign := seen.First(func(name string) bool {
		return name != "op" && name != "key" && name != "key_b64" && !slices.Contains(syntax.members, name)
	})
	switch {
	case foreign != "":
		return d.ErrorAt(fmt.Sprintf("does not apply to op %q", op.Kind), foreign)
	case op.Field != "" && op.TTL != 0:
		return d.ErrorAt("does not apply to an add with field, which keeps the TTL of its key: use a touch", "ttl")
	case syntax.required != "":
		return d.require(seen, syntax.required)
	case op.Kind == OpAppend:
		return d.checkAppend(op, seen)
	case op.Kind == OpPatch:
		return d.checkPatch(op, seen)
	case op.Kind != OpPut:
		return nil
	}
	return d.checkPut(seen, op.KeepTTL)
}

// checkPut checks that a put has one value, and no members that contradict each other.
func (d *decoder) checkPut(seen strictjson.Members, keepTTL bool) error {
	err := cmp.Or(d.exactlyOne(seen, "value", "value_b64", "json"),
		d.exclude(seen, "content_type", "json"), d.exclude(seen, "content_type_b64", "content_type", "json"))
	if err == nil && keepTTL {
		return d.exclude(seen, "keepttl", "ttl")
	}
	return err
}

// checkRangeOp is checkOp for an operation on a range.
func (d *decoder) checkRangeOp(op *TxnOp, syntax *opSyntax, seen strictjson.Members) error {
	if err := d.checkBounds(seen); err != nil {
		return err
	}
	foreign := seen.First(func(name string) bool {
		return name != "op" && !slices.Contains(boundMembers[:], name) && !slices.Contains(syntax.rangeMembers, name)
	})
	if foreign != "" {
		return d.ErrorAt(fmt.Sprintf("does not apply to op %q", syntax.kind), foreign)
	}
	if op.Kind == OpList {
		return nil
	}
	return d.checkGivenBounds(op.Range, seen)
}
