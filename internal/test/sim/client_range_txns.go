package sim

import (
	"cmp"
	"time"

	"github.com/ringkv/ringkv/internal/test/check/sortedmap"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// unknownTxn is a transaction on a dataset whose client does not know the outcome.
type unknownTxn struct {
	*clientTxn
	call *sortedmap.Call
}

// transact sends a transaction, and records it in the history of its dataset.
func (c *rangeClient) transact(d *dataset, in sortedmap.Request, then func()) {
	w, l := c.w, d.l
	t, call, began, calm := c.newTxn(nil), d.history.Begin(c.id, in), w.now, l.calm
	t.req.Then, t.req.Else, t.req.HasElse = d.encodeOps(in.Then), d.encodeOps(in.Else), len(in.Else) > 0
	for _, cond := range in.If {
		t.req.If = append(t.req.If, d.encodeCondition(cond))
	}
	if calm {
		t.req.Timeout = calmTxnTimeout
	} else if w.chance(0.1) {
		t.useToken()
	}
	refusedBefore := w.txns.refusedLastAgents
	t.then = func() {
		switch {
		case t.answer != nil:
			w.stats.countRanges(t.req, t.answer)
			d.end(call, decodeOutcome(in, t.answer))
		case t.unknown:
			l.unknown = append(l.unknown, unknownTxn{t, call})
			d.end(call, sortedmap.Response{})
		default:
			call.Abort()
		}
		if calm {
			l.checkCalmTxn(t, w.now-began, w.txns.refusedLastAgents-refusedBefore)
		}
		then()
	}
	t.send()
}

// encodeRange returns a span as a prefix and the bounds that narrow it.
func (d *dataset) encodeRange(s sortedmap.Span) ([]byte, *command.Range) {
	prefix, r := d.prefixOf(s), &command.Range{}
	if s.Start != prefix {
		r.Start = []byte(s.Start)
	}
	if s.End != sortedmap.Prefix(prefix).End {
		r.End = []byte(s.End)
	}
	return []byte(prefix), r
}

func (d *dataset) encodeCondition(in sortedmap.Condition) command.TxnCondition {
	switch key := in.Span.Start; {
	case in.Value != "":
		return command.TxnCondition{Test: command.TestValue, Key: []byte(key), Value: []byte(in.Value)}
	case in.Span == sortedmap.Key(key):
		return test(key, command.TestAbsent)
	}
	prefix, r := d.encodeRange(in.Span)
	if r.Min, r.Max = uint32(in.Min), uint32(in.Max); in.Max == sortedmap.NoMax {
		r.Max = command.NoMax
	}
	return command.TxnCondition{Test: command.TestCount, Key: prefix, Range: r}
}

func (d *dataset) encodeOps(in []sortedmap.Op) (ops []command.TxnOp) {
	for _, op := range in {
		ops = append(ops, d.encodeOp(op))
	}
	return ops
}

func (d *dataset) encodeOp(in sortedmap.Op) command.TxnOp {
	switch key := in.Span.Start; {
	case in.Kind == sortedmap.OpPut:
		op := putOf(key, []byte(in.Value))
		if in.TTL > 0 {
			op.TTL = command.Millis(in.TTL/time.Millisecond) + 1 // like package server
			op.Punctual = op.TTL%2 == 0                          // half of them, like its Redis port
		}
		return op
	case in.Kind == sortedmap.OpDelete:
		return command.TxnOp{Kind: command.OpDelete, Key: []byte(key)}
	case in.Span == sortedmap.Key(key):
		return getOf(key)
	}
	prefix, r := d.encodeRange(in.Span)
	if in.Kind == sortedmap.OpDeleteRange {
		r.Limit = uint32(in.Limit)
		return command.TxnOp{Kind: command.OpDeleteRange, Key: prefix, Range: r}
	}
	r.Limit, r.KeysOnly = uint32(cmp.Or(in.Limit, command.MaxRangeKeys)), in.KeysOnly
	return command.TxnOp{Kind: command.OpList, Key: prefix, Range: r}
}

// decodeOutcome translates an answer for the model.
func decodeOutcome(in sortedmap.Request, o *txn.Outcome) sortedmap.Response {
	out := sortedmap.Response{Status: sortedmap.Else}
	if o.Decision == command.DecideThen {
		out.Status = sortedmap.Then
	}
	for i := range o.Results {
		r := &o.Results[i]
		result := sortedmap.Result{Deleted: int(r.Deleted)}
		for _, it := range r.Items {
			result.Items = append(result.Items, sortedmap.Item{Key: string(it.Key), Value: string(it.Value)})
		}
		if r.Kind == command.OpGet && r.Exists {
			result.Items = []sortedmap.Item{{Key: string(r.Key), Value: string(r.Value)}}
		}
		if r.Kind != command.OpAdd { // the counter of an idempotency key is not in the dataset
			out.Results = append(out.Results, result)
		}
	}
	for _, f := range o.Failed {
		failure := sortedmap.Failure{Index: int(f.Index), Count: f.Count()}
		if !f.Range && in.If[f.Index].Value == "" { // the key was to be absent
			failure.Count = 1
		}
		out.Failed = append(out.Failed, failure)
	}
	return out
}
