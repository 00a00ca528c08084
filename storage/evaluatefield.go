package storage

import (
	"errors"

	"github.com/ringkv/ringkv/internal/jsondoc"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// document returns the current value of an existing key, for the JSON editor. Each call counts the whole value towards the size of the
// transaction, which bounds the time of an entry. It returns no JSON for a value with a content encoding, or once the
// transaction is too large.
func (e *evaluation) document(w *pendingWrite) (doc []byte, err error) {
	e.size += w.length()
	e.touched += w.length()
	if e.size > engine.MaxApplyBytes {
		e.tooLarge = true
		return nil, nil
	}
	if _, coding := keyformat.SplitMediaType(string(w.contentType)); coding != "" {
		return nil, nil
	}
	if w.written {
		return w.value, nil
	}
	if w.got == nil {
		w.got, err = e.read.value(w.key, &w.old)
	}
	return w.got, err
}

// editFailure returns why an operation cannot store the value that the editor has returned with err, 0 if it can.
func editFailure(op *command.TxnOp, value []byte, err error) command.OpFailure {
	switch {
	case errors.Is(err, jsondoc.ErrAbsent):
		return command.OpAbsent
	case errors.Is(err, jsondoc.ErrTooDeep), err == nil && len(value) > int(min(op.Edit.MaxBytes, command.MaxValueBytes)):
		return command.OpTooLarge
	case err != nil:
		return command.OpNotJSON
	}
	return 0
}

// edit executes a patch, or an addition to a field.
func (e *evaluation) edit(w *pendingWrite, op *command.TxnOp, res *command.OpResult) (command.OpFailure, error) {
	if !w.exists {
		return command.OpAbsent, nil
	}
	doc, err := e.document(w)
	if err != nil {
		return 0, err
	}
	var failure command.OpFailure
	if op.Kind == command.OpAddField {
		doc, failure = e.addToField(doc, op, res)
	} else {
		doc, failure = e.patch(doc, op)
	}
	if failure == 0 {
		w.set(doc)
	}
	return failure, nil
}

func (e *evaluation) patch(doc []byte, op *command.TxnOp) ([]byte, command.OpFailure) {
	merge := jsondoc.Merge
	if op.Kind == command.OpGuardedPatch {
		merge = jsondoc.MergeKeepingArrays
	}
	doc, err := merge(doc, op.Value)
	if array, ok := errors.AsType[*jsondoc.ArrayError](err); ok {
		e.arrayMember = array.Member
		return nil, command.OpReplacesArray
	}
	return doc, editFailure(op, doc, err)
}

func (e *evaluation) addToField(doc []byte, op *command.TxnOp, res *command.OpResult) ([]byte, command.OpFailure) {
	n, failure := fieldNumber(doc, op.Edit.Field)
	if failure != 0 {
		return nil, failure
	}
	res.Value, failure = e.sum(n, op)
	if failure == command.OpOutOfBounds && n == 0 { // a missing object is the more basic fault
		if _, err := jsondoc.Set(doc, op.Edit.Field, []byte("0")); errors.Is(err, jsondoc.ErrAbsent) {
			return nil, command.OpAbsent
		}
	}
	if failure != 0 {
		return nil, failure
	}
	doc, err := jsondoc.Set(doc, op.Edit.Field, res.Value)
	return doc, editFailure(op, doc, err)
}

// fieldNumber returns the integer in a field, 0 for an absent one.
func fieldNumber(doc, field []byte) (int64, command.OpFailure) {
	member, err := jsondoc.Lookup(doc, field)
	switch {
	case errors.Is(err, jsondoc.ErrAbsent):
		return 0, 0
	case err != nil:
		return 0, command.OpNotJSON
	}
	n, ok := parseNumber(member)
	if !ok {
		return 0, command.OpNotNumber
	}
	return n, 0
}

// holdsForContents evaluates a condition on a number or on a field.
func (e *evaluation) holdsForContents(c *command.TxnCondition, rec *layout.Item) (bool, error) {
	w := &pendingWrite{key: c.Key, old: *rec, exists: rec.Exists(), contentType: rec.ContentType}
	if c.Test == command.TestBounds && len(c.Field) == 0 {
		n, failure := w.number()
		return failure == 0 && within(n, c.Min, c.Max), nil
	}
	if !w.exists {
		return holdsForField(c, []byte("{}")) // it has no members
	}
	doc, err := e.document(w)
	if err != nil {
		return false, err
	}
	return holdsForField(c, doc)
}

func holdsForField(c *command.TxnCondition, doc []byte) (bool, error) {
	if c.Test == command.TestBounds {
		n, failure := fieldNumber(doc, c.Field)
		return failure == 0 && within(n, c.Min, c.Max), nil
	}
	member, err := jsondoc.Lookup(doc, c.Field)
	switch c.Test {
	case command.TestFieldExists:
		return err == nil, nil
	case command.TestFieldAbsent:
		return errors.Is(err, jsondoc.ErrAbsent), nil
	case command.TestFieldEquals:
		return err == nil && jsondoc.Equal(member, c.Value), nil
	default:
		return false, unknownTest(c)
	}
}

// within reports whether n is within inclusive bounds, which may be nil.
func within(n int64, least, most *int64) bool {
	return (least == nil || n >= *least) && (most == nil || n <= *most)
}
