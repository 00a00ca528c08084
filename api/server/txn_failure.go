package server

import (
	"fmt"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/jsondoc"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// withBounds returns err with a text that names the bound or field of its first failure. Only the request has those. Other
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
	case f.Code != "" && f.Index < len(ops):
		text = opText(f, &ops[f.Index])
	case f.In == api.SectionIf && f.Index < len(req.If) && req.If[f.Index].Range == nil:
		text = contentText(f, &req.If[f.Index])
	case f.In == api.SectionIf && f.Index < len(req.If):
		text = countText(f, req.If[f.Index].Range)
	}
	if text == "" {
		return err
	}
	if more := len(err.Failed) - 1; more > 0 {
		text += fmt.Sprintf(" (and %d more)", more)
	}
	return detailed{err, fmt.Sprintf("/%s/%d: %s", f.In, f.Index, text)}
}

// opText describes a failed operation, or returns "" if the failure's own text says enough.
func opText(f *api.TxnFailure, op *command.TxnOp) string {
	var field []byte
	if op.Edit != nil {
		field = op.Edit.Field
	}
	switch {
	case f.Code == api.FailedBound && op.Kind == command.OpAppend:
		return fmt.Sprintf("the counter of journal %.64q is negative: give the journal a key of its own", f.Key)
	case f.Code == api.FailedBound:
		return fmt.Sprintf("adding %d to %s would give a sum %s", op.By, subjectText(f.Key, field), beyondText(op.Min, op.Max))
	case f.Code == api.FailedOverflow && op.Kind == command.OpAppend:
		return fmt.Sprintf("the counter of journal %.64q is at its maximum: continue in another journal", f.Key)
	case f.Code == api.FailedNotANumber && op.Kind == command.OpAppend:
		return fmt.Sprintf("the counter of journal %.64q is not a 64-bit integer: give the journal a key of its own", f.Key)
	case f.Code == api.FailedNotJSON && (op.Kind == command.OpPatch || op.Kind == command.OpGuardedPatch):
		return fmt.Sprintf("the value of key %.64q is not a JSON object, or it has a byte order mark, a content encoding, over 128 levels or a name twice",
			f.Key)
	case f.Code == api.FailedOverflow && field != nil:
		return fmt.Sprintf("adding %d to %s would give a sum beyond 64 bits", op.By, subjectText(f.Key, field))
	case f.Code == api.FailedAbsent && field != nil: // the version cannot tell which, since earlier operations may have written the key
		return subjectText(f.Key, field) + " needs a key, an object or an array element that does not exist: put or patch that first"
	case f.Code == api.FailedNotANumber && field != nil:
		return subjectText(f.Key, field) + " is not a 64-bit integer: want digits such as 10 or -5, without a point, an exponent or quotes"
	}
	return ""
}

// arrayPointer returns the pointer of the array that a failed patch would have replaced, or "" for any other failure.
func arrayPointer(f *txn.Failure, req *txn.Request) string {
	ops := req.Then
	if f.In == txn.InElse {
		ops = req.Else
	}
	if f.Op != command.OpReplacesArray || int(f.Index) >= len(ops) {
		return ""
	}
	return jsondoc.MemberPointer(ops[f.Index].Value, f.Member)
}

// notJSON names the one cause that no editor shows.
const notJSON = "is not JSON or begins with a byte order mark"

// contentText describes a false condition on a number or a field, or returns "" if the failure's own text says enough.
func contentText(f *api.TxnFailure, c *command.TxnCondition) string {
	var fault string
	switch c.Test {
	case command.TestBounds:
		fault = "is " + beyondText(c.Min, c.Max) + ", or is no integer"
		if c.Field != nil {
			fault += ", or the value " + notJSON
		}
	case command.TestFieldEquals:
		fault = fmt.Sprintf("is not %.64s: it has another value or does not exist, or the key's value %s", c.Value, notJSON)
	case command.TestFieldExists:
		fault = "does not exist, or the value " + notJSON
	case command.TestFieldAbsent:
		fault = "exists, or the value " + notJSON
	case command.TestContentType:
		fault = fmt.Sprintf("has another content type than %.100q", c.Value)
	case command.TestVersion, command.TestVersionIn, command.TestVersionNotIn, command.TestExists, command.TestAbsent, command.TestValue,
		command.TestFencingToken:
		return ""
	default:
		panic(fmt.Sprintf("server: a false condition of kind %d has no text", c.Test))
	}
	if f.Version == 0 {
		return fmt.Sprintf("the condition on %s does not hold: the key does not exist", subjectText(f.Key, c.Field))
	}
	return fmt.Sprintf("%s %s; the key has version %d", subjectText(f.Key, c.Field), fault, f.Version)
}

func subjectText(key, field []byte) string {
	if field == nil {
		return fmt.Sprintf("key %.64q", key)
	}
	return fmt.Sprintf("field %q of key %.64q", field, key)
}

func beyondText(least, most *int64) string {
	switch {
	case least != nil && most != nil:
		return fmt.Sprintf("outside of min %d and max %d", *least, *most)
	case least != nil:
		return fmt.Sprintf("below min %d", *least)
	case most != nil:
		return fmt.Sprintf("above max %d", *most)
	}
	return "out of bounds"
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
