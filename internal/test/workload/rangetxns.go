package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/check/sortedmap"
)

// rangeOp is an operation of the model, with what the SDK needs to send it.
type rangeOp struct {
	sortedmap.Op
	in    client.Range // zero for an operation on one key
	value []byte
	life  []client.Lifetime
}

func (op *rangeOp) onRange() bool { return op.in.Prefix != "" }

func modelOps(ops []rangeOp) (model []sortedmap.Op) {
	for _, op := range ops {
		model = append(model, op.Op)
	}
	return model
}

// rangeTxn is a transaction of one request.
type rangeTxn struct {
	counts          []rangeCount
	then, otherwise []rangeOp
}

// rangeCount is a condition of the model, with its range.
type rangeCount struct {
	sortedmap.Condition
	in client.Range
}

func (d *directory) drawRange(c *worker) client.Range {
	r := client.Range{Prefix: pick(c.rng, d.tags...)}
	r.Start, r.End = d.drawBounds(c, r.Prefix)
	return r
}

// drawWrite draws a put or a delete of one key.
func (r *ranges) drawWrite(c *worker, d *directory) rangeOp {
	key := pick(c.rng, d.keys...)
	if c.rng.IntN(5) == 0 {
		return rangeOp{Op: sortedmap.Delete(key)}
	}
	id := r.lastID.Add(1)
	op := rangeOp{Op: sortedmap.Put(key, fmt.Sprint(id)), value: valueOf(id, pick(c.rng, 8, 8, 8, 8, 8, 8, 8, r.largest))}
	if mayExpire(key) && c.rng.IntN(2) == 0 {
		ttl := 2*time.Millisecond + between(c.rng, 0, r.think).Truncate(time.Millisecond)
		op.life, op.TTL = []client.Lifetime{client.TTL(ttl)}, ttl-time.Millisecond // clocks of partitions count whole milliseconds
	}
	return op
}

// drawRead draws a list of a range, or a get.
func (d *directory) drawRead(c *worker) rangeOp {
	if c.rng.IntN(5) == 0 {
		return rangeOp{Op: sortedmap.Get(pick(c.rng, d.keys...))}
	}
	in := d.drawRange(c)
	return rangeOp{Op: sortedmap.List(spanOf(in), pick(c.rng, 1, 2, 10, 10)), in: in}
}

// drawBranch draws one to four operations. It leaves out a range that follows a write in it, which the cluster would refuse.
func (r *ranges) drawBranch(c *worker, d *directory) (ops []rangeOp) {
	for range 1 + c.rng.IntN(4) {
		var op rangeOp
		switch c.rng.IntN(8) {
		case 0, 1, 2:
			op = d.drawRead(c)
			op.KeysOnly = op.onRange() && c.rng.IntN(4) == 0
		case 3:
			op.in = d.drawRange(c)
			op.Op = sortedmap.DeleteRange(spanOf(op.in), c.rng.IntN(3))
		default:
			op = r.drawWrite(c, d)
		}
		writesIn := func(e rangeOp) bool {
			return e.Kind != sortedmap.OpList && e.Span.Start < op.Span.End && op.Span.Start < e.Span.End
		}
		if !op.onRange() || !slices.ContainsFunc(ops, writesIn) {
			ops = append(ops, op)
		}
	}
	return ops
}

// transact sends a transaction that counts, lists and deletes ranges of any tags, and reads and writes any keys.
func (r *ranges) transact(ctx context.Context, c *worker, d *directory) {
	t := rangeTxn{then: r.drawBranch(c, d)}
	for range c.rng.IntN(3) {
		in, least := d.drawRange(c), pick(c.rng, 0, 0, 1, 2)
		t.counts = append(t.counts, rangeCount{sortedmap.Count(spanOf(in), least, pick(c.rng, least, least+1, sortedmap.NoMax)), in})
	}
	if len(t.counts) > 0 && c.rng.IntN(3) > 0 {
		t.otherwise = r.drawBranch(c, d)
	}
	_ = r.send(ctx, c, d, &t)
}

// build returns t for the SDK and for the model.
func (t *rangeTxn) build(opts []client.TxnOption) (*client.Txn, sortedmap.Request) {
	txn, in := client.NewTxn(opts...), sortedmap.Request{Then: modelOps(t.then), Else: modelOps(t.otherwise)}
	for _, count := range t.counts {
		most := count.Max
		if most == sortedmap.NoMax {
			most = client.NoMax
		}
		txn.IfCount(count.in, count.Min, most)
		in.If = append(in.If, count.Condition)
	}
	branch{txn.Get, txn.Delete, txn.Put, txn.List, txn.ListKeys, txn.DeleteFirst, txn.DeleteRange}.add(t.then)
	branch{txn.ElseGet, txn.ElseDelete, txn.ElsePut, txn.ElseList, txn.ElseListKeys, txn.ElseDeleteFirst, txn.ElseDeleteRange}.add(t.otherwise)
	return txn, in
}

// branch has the methods of a client.Txn that add to one of its branches.
type branch struct {
	get, remove                 func(string) *client.Txn
	put                         func(string, []byte, ...client.Lifetime) *client.Txn
	list, listKeys, removeFirst func(client.Range, int) *client.Txn
	removeAll                   func(client.Range) *client.Txn
}

func (b branch) add(ops []rangeOp) {
	for _, op := range ops {
		switch {
		case op.Kind == sortedmap.OpPut:
			b.put(op.Span.Start, op.value, op.life...)
		case op.Kind == sortedmap.OpDelete:
			b.remove(op.Span.Start)
		case !op.onRange():
			b.get(op.Span.Start)
		case op.KeysOnly:
			b.listKeys(op.in, op.Limit)
		case op.Kind == sortedmap.OpList:
			b.list(op.in, op.Limit)
		case op.Limit > 0:
			b.removeFirst(op.in, op.Limit)
		default:
			b.removeAll(op.in)
		}
	}
}

// send sends t and records it. A false condition is no error.
func (r *ranges) send(ctx context.Context, c *worker, d *directory, t *rangeTxn) error {
	txn, in := t.build(AnyProtocol(c.rng))
	began, call := r.Now(), d.Begin(c.id, in)
	result, err := c.Transact(ctx, txn)
	var out sortedmap.Response
	if refused, ok := errors.AsType[*client.TxnFailedError](err); ok {
		out.Status, err = sortedmap.Else, nil
		for _, f := range refused.Failed {
			out.Failed = append(out.Failed, sortedmap.Failure{Index: f.Index, Count: f.Count})
		}
	} else if err == nil {
		out = r.response(t, result)
	}
	r.request(c, "range transaction", began, err, "%v", sortedmap.Txn{Client: c.id, Call: began, Return: r.Now(), Request: in, Response: out})
	endCall(call, out, err)
	return err
}

// response translates the result of t. If that was lost, not even the branch may be known.
func (r *ranges) response(t *rangeTxn, result *client.TxnResult) (out sortedmap.Response) {
	ops := t.then
	switch result.Branch {
	case api.SectionThen:
		out.Status = sortedmap.Then
	case api.SectionElse:
		out.Status, ops = sortedmap.Else, t.otherwise
	}
	if result.Lost {
		return out
	}
	if len(result.Results) != len(ops) {
		r.Fail("%d results for the operations %v", len(result.Results), modelOps(ops))
		return out
	}
	for i, got := range result.Results {
		res := sortedmap.Result{Items: r.items(got.Items, ops[i].KeysOnly), Deleted: got.Deleted}
		if ops[i].Kind == sortedmap.OpList && got.Exists {
			res.Items = append(res.Items, r.item(got.Key, got.Value, false))
		}
		out.Results = append(out.Results, res)
	}
	return out
}

// readAndCommit runs a Client.Txn that reads and writes in any order. The history has the run that has committed.
func (r *ranges) readAndCommit(ctx context.Context, c *worker, d *directory) {
	ops := []rangeOp{d.drawRead(c)}
	for range 1 + c.rng.IntN(3) {
		ops = append(ops, pick(c.rng, d.drawRead(c), r.drawWrite(c, d)))
	}
	in, out := sortedmap.Do(modelOps(ops)...), sortedmap.Response{Status: sortedmap.Then}
	began, call := r.Now(), d.Begin(c.id, in)
	err := c.Txn(ctx, func(tx *client.Tx) (err error) {
		out.Results = make([]sortedmap.Result, len(ops))
		for i := 0; i < len(ops) && err == nil; i++ {
			out.Results[i].Items, err = r.execute(ctx, tx, &ops[i])
		}
		time.Sleep(between(c.rng, 0, r.think))
		return err
	}, AnyProtocol(c.rng)...)
	r.request(c, "tx.List", began, err, "%v", sortedmap.Txn{Client: c.id, Call: began, Return: r.Now(), Request: in, Response: out})
	endCall(call, out, err)
}

// execute returns what op has read.
func (r *ranges) execute(ctx context.Context, tx *client.Tx, op *rangeOp) ([]sortedmap.Item, error) {
	switch key := op.Span.Start; {
	case op.Kind == sortedmap.OpPut:
		tx.Put(key, op.value, op.life...)
	case op.Kind == sortedmap.OpDelete:
		tx.Delete(key)
	case op.onRange():
		listed, err := tx.List(ctx, op.in, op.Limit)
		return r.items(listed, false), err
	default:
		value, err := tx.Get(ctx, key)
		if value == nil {
			return nil, err
		}
		return []sortedmap.Item{r.item(key, value, false)}, nil
	}
	return nil, nil
}
