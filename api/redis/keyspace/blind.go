package keyspace

import (
	"context"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// Blind is a write that reads nothing first, so that writes of one key need not take turns.
type Blind struct {
	If  []command.TxnCondition
	Ops []command.TxnOp
	// Reply makes the reply of the results of Ops.
	Reply func([]command.OpResult) resp.Value
	// Cancelled is the reply if a condition or an operation fails; nil if that takes a Job to find out.
	Cancelled *resp.Value
}

// PutOp returns the operation that stores a string.
func PutOp(key, value []byte, ttl TTL) command.TxnOp {
	return command.TxnOp{Kind: command.OpPut, Key: key, Value: value, TTL: ttl.stored(), KeepTTL: ttl == KeepTTL}
}

// TouchOp returns the operation that replaces a TTL. It fails if the key is absent.
func TouchOp(key []byte, ttl TTL) command.TxnOp {
	return command.TxnOp{Kind: command.OpTouch, Key: key, TTL: ttl.stored()}
}

// DeleteOp returns the operation that removes a key.
func DeleteOp(key []byte) command.TxnOp { return command.TxnOp{Kind: command.OpDelete, Key: key} }

// Deletion returns the write that removes keys. Its reply is how many have existed.
func Deletion(keys [][]byte) Blind {
	w := Blind{Reply: replyDeleted}
	for _, key := range keys {
		w.Ops = append(w.Ops, command.TxnOp{Kind: command.OpStat, Key: key}, DeleteOp(key))
	}
	return w
}

func replyDeleted(results []command.OpResult) resp.Value {
	deleted := resp.Integer(0)
	for i := 0; i < len(results); i += 2 {
		deleted.Int += resp.Bool(results[i].Exists).Int
	}
	return deleted
}

// Together returns the write that makes all of writes at one moment. Its reply is the array of their replies.
func Together(writes []Blind) Blind {
	all := Blind{Reply: func(results []command.OpResult) resp.Value { return resp.Array(repliesOf(writes, results)...) }}
	for i := range writes {
		all.If = append(all.If, writes[i].If...)
		all.Ops = append(all.Ops, writes[i].Ops...)
	}
	return all
}

// Batch is blind writes that make one transaction. Only a write that is alone in it may have conditions.
type Batch struct {
	writes      []Blind
	request     txn.Request
	keys, bytes int

	deleted map[string]bool // in a pipeline, for each key with a new value or none: the last write has deleted it
	full    bool
}

// NewPipelineBatch returns a Batch for writes that are not atomic together. A transaction has one event for each key, so the batch
// refuses a write that would hide from watchers a deletion, or a value that it replaces or deletes.
func NewPipelineBatch() *Batch { return &Batch{deleted: make(map[string]bool)} }

// Full reports whether b has refused a write for the sake of watchers.
func (b *Batch) Full() bool { return b.full }

// show notes the new values of ops, and reports whether watchers will see what they must.
func (b *Batch) show(ops []command.TxnOp) bool {
	assigns := func(op *command.TxnOp) bool { return op.Kind == command.OpPut || op.Kind == command.OpDelete }
	for i := range ops {
		deleted, changed := b.deleted[string(ops[i].Key)]
		if changed && assigns(&ops[i]) || deleted && ops[i].Kind == command.OpAdd {
			b.full = true
			return false
		}
	}
	for i := range ops {
		if op := &ops[i]; assigns(op) || op.Kind == command.OpAdd {
			b.deleted[string(op.Key)] = op.Kind == command.OpDelete
		}
	}
	return true
}

// Len returns the number of writes.
func (b *Batch) Len() int { return len(b.writes) }

// Add adds a write of so many keys to b, and reports whether it has done so. It refuses one that exceeds a limit, alone or with the others.
func (db *DB) Add(b *Batch, w Blind, keys int) bool {
	if len(b.writes) > 0 && len(w.If)+len(b.request.If) > 0 {
		return false
	}
	bytes := b.bytes
	for i := range w.Ops {
		op := &w.Ops[i]
		if db.store.CheckValue(len(op.Value)) != nil || op.TTL > MaxTTL.stored() {
			return false
		}
		bytes += len(op.Key) + len(op.Value)
	}
	if bytes > MaxBytes || b.keys+keys > MaxKeys || len(b.request.Then)+len(w.If)+len(w.Ops) > api.MaxTxnItems {
		return false
	}
	if b.deleted != nil && !b.show(w.Ops) {
		return false
	}
	if len(b.writes) == 0 {
		b.request.If, b.request.Then = w.If, w.Ops[:len(w.Ops):len(w.Ops)]
	} else {
		b.request.Then = append(b.request.Then, w.Ops...)
	}
	b.writes, b.keys, b.bytes = append(b.writes, w), b.keys+keys, bytes
	return true
}

// Write runs a batch, and returns the reply of each write. It returns neither replies nor an error if an operation has cancelled the
// transaction, and a Job must find the reply. committed is false too if a write has a reply for its cancellation.
func (db *DB) Write(ctx context.Context, b *Batch) (replies []resp.Value, committed bool, err error) {
	request := b.request // the store keeps it
	keys := make([][]byte, len(request.Then))
	for i := range keys {
		keys[i] = request.Then[i].Key
	}
	keys = distinct(keys)
	db.hot.count(keys, 1)
	defer db.hot.count(keys, -1)
	out, err := db.transact(ctx, &request, b.bytes)
	if err != nil {
		return nil, false, err
	}
	if out.Attempts > 1 && len(keys) <= fewKeys { // among more, a conflict says little about each
		db.hot.mark(keys...)
	}
	if out.Decision != command.DecideThen {
		if cancelled := b.writes[0].Cancelled; len(b.writes) == 1 && cancelled != nil {
			return []resp.Value{*cancelled}, false, nil
		}
		return nil, false, nil
	}
	return repliesOf(b.writes, out.Results), true, nil
}

// repliesOf returns the reply of each write, from the results of all their operations.
func repliesOf(writes []Blind, results []command.OpResult) []resp.Value {
	replies := make([]resp.Value, len(writes))
	for i := range writes {
		n := len(writes[i].Ops)
		replies[i], results = writes[i].Reply(results[:n]), results[n:]
	}
	return replies
}
