package server

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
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

// checkRanges checks what the decoder does not: hash tags, bounds, ranges after writes, and their number. Errors:
// *api.InvalidError, *api.LimitError.
func checkRanges(r *txn.Request) error {
	p := command.Prepare{If: r.If, Then: r.Then, Else: r.Else}
	err := p.CheckRanges()
	if err == nil {
		err = cmp.Or(checkBounds(r), checkCounters(r))
	}
	if e, ok := errors.AsType[*command.RangeError](err); ok {
		return &api.InvalidError{Where: e.Where(), Detail: "is invalid: " + e.Reason}
	}
	if err != nil {
		return tooManyRanges(&p)
	}
	return nil
}

// tooManyRanges says which limit p exceeds: that of appends, or that of the other ranges.
func tooManyRanges(p *command.Prepare) error {
	appends := 0
	for _, op := range slices.Concat(p.Then, p.Else) {
		if op.Kind == command.OpAppend {
			appends++
		}
	}
	if appends > api.MaxTxnAppends {
		return &api.LimitError{What: "transaction", Limit: api.MaxTxnAppends, Actual: int64(appends), Unit: "appends"}
	}
	return &api.LimitError{What: "transaction", Limit: api.MaxTxnRanges, Actual: int64(len(p.RangeLocks()) - appends), Unit: "ranges"}
}

// checkBounds returns a *command.RangeError for a command.MistakenBound. It is no part of CheckRanges, since that also judges entries that are in
// logs already.
func checkBounds(r *txn.Request) error {
	for i := range r.If {
		c := &r.If[i]
		if c.Range == nil {
			continue
		}
		if field, reason := command.MistakenBound(c.Key, c.Range.Start, c.Range.End); field != "" {
			return &command.RangeError{In: "if", Index: i, Field: field, Reason: reason}
		}
	}
	for branch, ops := range [...][]command.TxnOp{r.Then, r.Else} {
		for i := range ops {
			if !ops[i].Kind.OnRange() {
				continue
			}
			if field, reason := command.MistakenBound(ops[i].Key, ops[i].Range.Start, ops[i].Range.End); field != "" {
				return &command.RangeError{In: [...]string{"then", "else"}[branch], Index: i, Field: field, Reason: reason}
			}
		}
	}
	return nil
}

// checkCounters returns a *command.RangeError for a branch that both adds to a key and appends to it. The append would take the balance
// for its counter, and raise it by 1. As checkBounds, it is no part of CheckRanges.
func checkCounters(r *txn.Request) error {
	for branch, ops := range [...][]command.TxnOp{r.Then, r.Else} {
		for i := range ops {
			if ops[i].Kind != command.OpAppend {
				continue
			}
			add := slices.IndexFunc(ops, func(op command.TxnOp) bool {
				return (op.Kind == command.OpAdd || op.Kind == command.OpAddField) && bytes.Equal(op.Key, ops[i].Key)
			})
			if add < 0 {
				continue
			}
			in := [...]string{"then", "else"}[branch]
			return &command.RangeError{In: in, Index: i, Field: "key", Reason: fmt.Sprintf(
				"/%s/%d adds to key %.64q, and an append would change that number, as the counter of its journal; give the journal a key of its own",
				in, add, ops[i].Key)}
		}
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
