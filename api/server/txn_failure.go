package server

import (
	"fmt"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// withBounds returns err with a text that names the bound which its first failure has broken. Only the request has the bound. Other
// failures keep their text.
func withBounds(err *api.TxnFailedError, req *txn.Request) error {
	if len(err.Failed) == 0 {
		return err
	}
	f, ops, text := &err.Failed[0], req.Then, ""
	if f.In == api.SectionElse {
		ops = req.Else
	}
	switch {
	case f.Code == api.FailedBound && f.Index < len(ops):
		text = sumText(f, &ops[f.Index])
	case f.In == api.SectionIf && f.Index < len(req.If) && req.If[f.Index].Range != nil:
		text = countText(f, req.If[f.Index].Range)
	default:
		return err
	}
	if more := len(err.Failed) - 1; more > 0 {
		text += fmt.Sprintf(" (and %d more)", more)
	}
	return detailed{err, fmt.Sprintf("/%s/%d: %s", f.In, f.Index, text)}
}

func sumText(f *api.TxnFailure, op *command.TxnOp) string {
	sum := "out of bounds"
	switch {
	case op.Min != nil && op.Max != nil:
		sum = fmt.Sprintf("outside of min %d and max %d", *op.Min, *op.Max)
	case op.Min != nil:
		sum = fmt.Sprintf("below min %d", *op.Min)
	case op.Max != nil:
		sum = fmt.Sprintf("above max %d", *op.Max)
	}
	return fmt.Sprintf("adding %d to key %.64q would give a sum %s", op.By, f.Key, sum)
}

func countText(f *api.TxnFailure, r *command.Range) string {
	keys := func(n int) string {
		if n == 1 {
			return "1 key"
		}
		return fmt.Sprintf("%d keys", n)
	}
	if f.Count < int(r.Min) {
		return fmt.Sprintf("the range with prefix %.64q has %s, want at least %d", f.Prefix, keys(f.Count), r.Min)
	}
	return fmt.Sprintf("the range with prefix %.64q has %s or more, want at most %d", f.Prefix, keys(f.Count), r.Max)
}
