package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

const batchKeys = 40 // they are in all partitions

// batchOf returns a batch with a get of each of the keys, or a put if value is not "".
func batchOf(prefix, value string) keys.Batch {
	b := keys.Batch{ValueBytes: 1 << 20, TotalBytes: 1 << 20}
	for i := range batchKeys {
		b.Ops = append(b.Ops, keys.BatchOp{Get: value == "", Write: keys.Write{Key: fmt.Append(nil, prefix, i), Value: []byte(value)}})
	}
	return b
}

// runBatch checks that each operation ends once. It calls progress with the number of those that have.
func runBatch(t *testing.T, n *Node, b keys.Batch, progress func(ended int)) []keys.BatchOp {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var ended []int
	n.Batch(ctx, b, func(indexes []int, last bool) {
		if ended = append(ended, indexes...); last != (len(ended) == len(b.Ops)) {
			t.Errorf("last is %t after %d of %d operations", last, len(ended), len(b.Ops))
		}
		if progress != nil {
			progress(len(ended))
		}
	})
	if slices.Sort(ended); len(ended) != len(b.Ops) || len(slices.Compact(ended)) != len(b.Ops) {
		t.Fatalf("of %d operations these have ended: %v", len(b.Ops), ended)
	}
	return b.Ops
}

// sharingPair is two nodes that both lead partitions, and keep all operations in their batch: a prompt one defers none.
func sharingPair(t *testing.T, replicas int) []*Node {
	nodes := pair(t, func(c *Config) { c.Replicas = replicas })
	eventually(t, func() error {
		places, _, err := nodes[0].members.Places()
		moves, movesErr := nodes[0].members.Moves(t.Context())
		if err != nil || movesErr != nil || len(moves) > 0 || !slices.ContainsFunc(places, func(p membership.Place) bool { return p.Leader == "n2" }) {
			return errors.New("the second node has not got its share")
		}
		for _, n := range nodes {
			for _, value := range []string{"v", ""} {
				b := batchOf("probe", value)
				b.Prompt = true
				for _, op := range runBatch(t, n, b, nil) {
					if op.Err != nil {
						return op.Err
					}
				}
			}
		}
		return nil
	})
	return nodes
}

// With one replica a node forwards gets. With two it reads as a follower.
func TestBatches(t *testing.T) {
	for _, replicas := range []int{1, 2} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) {
				nodes := sharingPair(t, replicas)
				checkBatchResults(t, nodes)
				for i, n := range nodes { // the key's leader is one of them
					checkLockedKeyInBatch(t, n, uint64(i+1))
				}
			})
		})
	}
}

func checkBatchResults(t *testing.T, nodes []*Node) {
	written := runBatch(t, nodes[0], batchOf("k", "value"), nil)
	again := batchOf("k", "other")
	for i := range again.Ops {
		again.Ops[i].Cond.IfNoneMatchAny = true
	}
	refused, read, absent := runBatch(t, nodes[1], again, nil), runBatch(t, nodes[1], batchOf("k", ""), nil), runBatch(t, nodes[1], batchOf("none", ""), nil)
	for i, w := range written {
		failed, _ := errors.AsType[*keys.ConditionError](refused[i].Err)
		if w.Err != nil || w.Status != command.StatusCreated || failed == nil || failed.Version != w.Item.Version {
			t.Errorf("put %+v, and again: %v", w, refused[i].Err)
		}
		if r := read[i]; r.Err != nil || string(r.Item.Value) != "value" || r.Item.Version != w.Item.Version || r.Item.Partition != nodes[0].Ring().Partition(w.Key) {
			t.Errorf("get %+v after put %+v", r, w)
		}
		if !errors.Is(absent[i].Err, engine.ErrNotFound) {
			t.Errorf("absent key: %v", absent[i].Err)
		}
	}
	for prompt, beyond := range map[bool]error{false: keys.ErrBatchFull, true: keys.ErrDeferred} {
		limited := batchOf("k", "")
		limited.TotalBytes, limited.Prompt = 3*int64(len("value")), prompt
		if got := slices.DeleteFunc(runBatch(t, nodes[0], limited, nil), func(op keys.BatchOp) bool { return errors.Is(op.Err, beyond) }); len(got) != 3 {
			t.Errorf("room for 3 values, but all except %d gets have %v", len(got), beyond)
		}
	}
}

// checkLockedKeyInBatch: all other operations end while a put and a get of a locked key wait. A prompt batch defers these two.
func checkLockedKeyInBatch(t *testing.T, n *Node, seq uint64) {
	withLockedKey := func(prompt bool) keys.Batch {
		b, w := batchOf("free", "v"), keys.Write{Key: []byte("locked"), Value: []byte("put")}
		b.Prompt, b.Ops = prompt, append([]keys.BatchOp{{Write: w}, {Get: true, Write: w}}, b.Ops...)
		return b
	}
	before := put(t, n, "locked", "old").Version
	txn := prepare(t, n, seq, "locked", "txn")
	for _, op := range runBatch(t, n, withLockedKey(true), nil)[:2] {
		if !errors.Is(op.Err, keys.ErrDeferred) {
			t.Errorf("in a prompt batch: %+v", op)
		}
	}
	committed := false
	ops := runBatch(t, n, withLockedKey(false), func(ended int) {
		if ended == batchKeys {
			committed = true
			txn.commit()
		}
	})
	if got := string(ops[1].Item.Value); !committed || got != "txn" && got != "put" {
		t.Errorf("the get has %q, %v; the others have ended before it: %t", got, ops[1].Err, committed)
	}
	for _, op := range ops {
		if op.Err != nil {
			t.Errorf("%s: %v", op.Key, op.Err)
		}
	}
	if it, err := n.Get(t.Context(), []byte("locked"), false); err != nil || it.Version != ops[0].Item.Version || it.Version <= before {
		t.Errorf("%+v, %v after the put %+v", it, err, ops[0])
	}
}
