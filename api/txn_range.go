package api

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// TxnRange has the arguments of a condition or operation on a range. The Key of that condition or operation is the range's prefix.
// Nodes require a complete hash tag in it, so that one partition has all keys of the range. Encoding ignores fields that do not apply.
type TxnRange struct {
	Start []byte // first key, inclusive; empty for no bound
	End   []byte // exclusive; empty for no bound

	Min int  // TestCount: the fewest keys, 0 to 1,000
	Max *int // TestCount: the most keys, 0 to 1,000; nil for no bound

	Limit    int  // list, delete: the first so many keys, up to 1,000; 0 means 100 for a list, and all for a delete
	KeysOnly bool // list: omit values
}

// appendBounds appends the members that name the range.
func (r *TxnRange) appendBounds(dst, prefix []byte) []byte {
	dst = appendText(dst, "prefix", prefix)
	if len(r.Start) > 0 {
		dst = appendText(append(dst, ','), "start", r.Start)
	}
	if len(r.End) > 0 {
		dst = appendText(append(dst, ','), "end", r.End)
	}
	return dst
}

// appendCount appends the members of a condition.
func (r *TxnRange) appendCount(dst, prefix []byte) []byte {
	dst = strconv.AppendInt(append(r.appendBounds(dst, prefix), `,"count":{"min":`...), int64(r.Min), 10)
	if r.Max != nil {
		dst = strconv.AppendInt(append(dst, `,"max":`...), int64(*r.Max), 10)
	}
	return append(dst, '}')
}

// appendOp appends the members of an operation, except for op.
func (r *TxnRange) appendOp(dst []byte, kind TxnOpKind, prefix []byte) []byte {
	dst = r.appendBounds(dst, prefix)
	if r.Limit != 0 {
		dst = strconv.AppendInt(append(dst, `,"limit":`...), int64(r.Limit), 10)
	}
	if r.KeysOnly && kind == OpList {
		dst = append(dst, `,"keys_only":true`...)
	}
	return dst
}

// rangeMember parses a member that only ranges have into *r, which it creates at the first one. Nodes check the prefix, because a
// client may put its own in front of it.
func (d *decoder) rangeMember(name string, prefix *[]byte, r **TxnRange) (err error) {
	if *r == nil {
		*r = new(TxnRange)
	}
	switch r := *r; name {
	case "prefix", "prefix_b64":
		*prefix, err = d.binary(MaxKeyBytes)
	case "start", "start_b64":
		r.Start, err = d.rangeBound()
	case "end", "end_b64":
		r.End, err = d.rangeBound()
	case "count":
		err = d.count(r)
	case "limit":
		r.Limit, err = integer[int](d, 1, MaxRangeKeys)
	case "keys_only":
		r.KeysOnly, err = d.Bool()
	}
	return err
}

// rangeBound parses start or end. It returns nil for an empty one.
func (d *decoder) rangeBound() ([]byte, error) {
	bound, err := d.binary(MaxKeyBytes + 1) // a zero byte after a key gives the next key
	if len(bound) == 0 {
		return nil, err
	}
	return bound, err
}

var countMembers = [...]string{"min", "max"}

func (d *decoder) count(r *TxnRange) error {
	seen, err := d.Object(countMembers[:], func(name string) error {
		n, err := integer[int](d, 0, MaxRangeKeys)
		if name == "min" {
			r.Min = n
		} else {
			r.Max = &n
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case !seen.Has(countMembers[:]...):
		return d.ErrorAt("must have min, max or both")
	case r.Max != nil && r.Min > *r.Max:
		return d.ErrorAt("must not be above max", "min")
	}
	return nil
}

// boundMembers are the members that name a range.
var boundMembers = [...]string{"prefix", "prefix_b64", "start", "start_b64", "end", "end_b64"}

// checkBounds checks that an object names one range and no key.
func (d *decoder) checkBounds(seen strictjson.Members) error {
	return cmp.Or(d.exclude(seen, "key", "prefix", "prefix_b64"), d.exclude(seen, "key_b64", "prefix", "prefix_b64"),
		d.exactlyOne(seen, "prefix", "prefix_b64"), d.exclude(seen, "start_b64", "start"), d.exclude(seen, "end_b64", "end"))
}

// checkGivenBounds refuses a bound that is given but empty. It would widen a condition or a delete to the end of the prefix.
func (d *decoder) checkGivenBounds(r *TxnRange, seen strictjson.Members) error {
	empty := seen.First(func(name string) bool {
		return strings.HasPrefix(name, "start") && r.Start == nil || strings.HasPrefix(name, "end") && r.End == nil
	})
	if empty != "" {
		return d.ErrorAt("is empty: give a whole key, or leave the bound out if the range is open on that side", empty)
	}
	return nil
}
