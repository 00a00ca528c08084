package server

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// countRange converts the range of a condition. It returns nil for nil.
func countRange(r *api.TxnRange) *command.Range {
	if r == nil {
		return nil
	}
	count := &command.Range{Start: r.Start, End: r.End, Min: uint32(r.Min), Max: command.NoMax}
	if r.Max != nil {
		count.Max = uint32(*r.Max)
	}
	return count
}

// opRange converts the range of an operation. It returns nil if that has none.
func opRange(o *api.TxnOp) *command.Range {
	if o.Range == nil {
		return nil
	}
	r := &command.Range{Start: o.Range.Start, End: o.Range.End, Limit: uint32(o.Range.Limit), KeysOnly: o.Range.KeysOnly}
	if o.Kind == api.OpList {
		r.Limit = cmp.Or(r.Limit, api.DefaultListLimit)
	}
	return r
}

func listedItem(it *command.ListedItem) api.Item {
	return api.Item{Key: it.Key, Value: it.Value, Version: api.Version(it.Version)}
}

// checkRanges checks what the decoder does not: hash tags, ranges after writes, and their number. Errors: *api.InvalidError,
// *api.LimitError.
func checkRanges(r *txn.Request) error {
	p := command.Prepare{If: r.If, Then: r.Then, Else: r.Else}
	err := p.CheckRanges()
	if e, ok := errors.AsType[*command.RangeError](err); ok {
		return &api.InvalidError{Where: e.Where(), Detail: "is invalid: " + e.Reason}
	}
	if err != nil {
		return &api.LimitError{What: "transaction", Limit: api.MaxTxnRanges, Actual: int64(len(p.RangeLocks())), Unit: "ranges"}
	}
	return nil
}

// mayUse returns an api.ErrForbidden unless sender has a right for a key, or, if r is not nil, for all keys of the range with that
// prefix. A limit does not narrow the range.
func mayUse(sender *api.Token, right string, key []byte, r *command.Range) error {
	if r == nil {
		return may(sender, right, string(key))
	}
	if slices.ContainsFunc(prefixesOf(sender, right), func(p string) bool { return strings.HasPrefix(string(key), p) }) {
		return nil // also if the bounds lie outside the prefix
	}
	span := r.Span(key)
	return mayRange(sender, right, span.Start, span.End)
}
