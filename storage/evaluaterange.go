package storage

import (
	"bytes"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// rangeRead is the first keys of a span.
type rangeRead struct {
	span  command.Span
	limit int
	found []foundKey
}

// foundKey is a key of a range. It owns its memory.
type foundKey struct {
	key  []byte
	head layout.Item // without the value and the content type
}

func (r *rangeRead) is(span command.Span, limit int) bool {
	return r != nil && r.limit == limit && bytes.Equal(r.span.Start, span.Start) && bytes.Equal(r.span.End, span.End)
}

// readRange returns the first limit keys of a range, and calls each for their items unless it is nil: whole ones, or heads with
// r.KeysOnly. It narrows the range to what it has read (T3). If it has found limit keys, no later key can change the result.
func (e *evaluation) readRange(prefix []byte, r *command.Range, limit int, each func([]byte, *layout.Item) error) ([]foundKey, error) {
	span := r.Span(prefix)
	if limit == 0 || span.Empty() {
		readNothing(prefix, r)
		return nil, nil
	}
	// A pop lists and then deletes the same keys. One scan serves both, since it may have to step over many deletions.
	if each != nil || !e.lastRead.is(span, limit) {
		read := &rangeRead{span: span, limit: limit}
		err := e.read.scan(span, each != nil && !r.KeysOnly, func(key []byte, rec *layout.Item) (more bool, err error) {
			f := foundKey{key: bytes.Clone(key), head: *rec}
			f.head.Inline, f.head.ContentType = nil, nil
			read.found = append(read.found, f)
			if each != nil {
				err = each(f.key, rec)
			}
			return len(read.found) < limit && !e.tooLarge, err
		})
		if err != nil {
			return nil, err
		}
		e.lastRead = read
	}
	found := e.lastRead.found
	for i := range found {
		e.deferralCost += deferralCost(found[i].key, &found[i].head)
	}
	if len(found) == limit {
		r.End = append(bytes.Clone(found[limit-1].key), 0)
	}
	return found, nil
}

// readNothing narrows a range to no keys: all keys with a prefix are at or after it.
func readNothing(prefix []byte, r *command.Range) { r.End = prefix }

// evalCount counts until the result is certain: to Max+1, or without one to Min.
func (e *evaluation) evalCount(c *command.TxnCondition) (command.ConditionResult, error) {
	r := c.Range
	limit := r.Min
	if r.Max != command.NoMax {
		limit = r.Max + 1
	}
	found, err := e.readRange(c.Key, r, int(limit), nil)
	n := uint32(len(found))
	return command.ConditionResult{Index: c.Index, Holds: r.Min <= n && n <= r.Max, Version: command.Version(n)}, err
}

// executeRange executes an operation on a range. It reads only stored keys: no earlier operation of a valid branch writes in the
// range.
func (e *evaluation) executeRange(ws *pendingWrites, op *command.TxnOp, res *command.OpResult) (command.OpFailure, error) {
	*res = command.OpResult{Index: op.Index, Kind: op.Kind, Key: op.Key}
	if op.Kind == command.OpList {
		return 0, e.list(op, res)
	}
	limit := int(op.Range.Limit)
	if limit == 0 {
		limit = command.MaxRangeKeys + 1
	}
	found, err := e.readRange(op.Key, op.Range, limit, nil)
	if err != nil {
		return 0, err
	}
	if len(found) > command.MaxRangeKeys {
		return command.OpTooMany, nil
	}
	for i := range found {
		if failure := e.refusedOp(op, found[i].head.Protection); failure != 0 {
			return failure, nil
		}
		ws.deleteFound(&found[i])
	}
	res.Deleted = uint32(len(found))
	return 0, nil
}

func (e *evaluation) list(op *command.TxnOp, res *command.OpResult) error {
	_, err := e.readRange(op.Key, op.Range, int(op.Range.Limit), func(key []byte, rec *layout.Item) (err error) {
		size := uint64(len(key) + resultOverhead)
		if !op.Range.KeysOnly {
			size += rec.Length
		}
		e.size, e.listed = e.size+size, e.listed+size
		if most := uint64(e.prepare.ListBytes); e.size > engine.MaxApplyBytes || most != 0 && e.listed > most {
			e.tooLarge = true // before the value takes memory
			return nil
		}
		it := command.ListedItem{Key: key, Version: rec.Version}
		if !op.Range.KeysOnly {
			it.Value, err = e.read.value(key, rec)
		}
		res.Items = append(res.Items, it)
		return err
	})
	return err
}

// deleteFound deletes a key of a range. Later operations of the branch see that it is absent.
func (ws *pendingWrites) deleteFound(f *foundKey) {
	i, known := ws.find(f.key)
	if !known {
		i = ws.add(pendingWrite{key: f.key, old: f.head})
	}
	ws.writes[i].delete()
}
