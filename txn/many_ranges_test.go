package txn_test

import (
	"strings"

	"github.com/ringkv/ringkv/internal/test/serial"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// In a run with ranges, each group's key has a tag, and is the only one that can exist in it. A count or a list of the tag reads the
// key without naming it. While it is absent, the first append is a phantom, which the history shows as a cycle.

// keyInRange follows the tag.
const keyInRange = "/key"

// rangeReaders has many counts and lists, and few operations, so that most find an empty range.
func rangeReaders() weights {
	x := usual()
	x.ranges, x.operations = 70, 6
	return x
}

// keyOf returns the key that a condition or an operation is about.
func keyOf(name []byte, r *command.Range) string {
	if r != nil {
		return string(name) + keyInRange
	}
	return string(name)
}

// useRanges replaces some conditions "is absent" by counts, and some gets by lists.
func (c *clients) useRanges(r *txn.Request) {
	tag := func(key []byte) []byte { return []byte(strings.TrimSuffix(string(key), keyInRange)) }
	for i, cond := range r.If {
		if cond.Want == 0 && c.w.chance(c.w.weights.ranges) {
			r.If[i] = command.TxnCondition{Test: command.TestCount, Key: tag(cond.Key), Range: &command.Range{Max: 0}}
		}
	}
	for i, op := range r.Else {
		if c.w.chance(c.w.weights.ranges) {
			r.Else[i] = command.TxnOp{Kind: command.OpList, Key: tag(op.Key), Range: &command.Range{Limit: 10}}
		}
	}
}

// listed returns the read that a list has made.
func (c *clients) listed(r *command.OpResult, replayed bool) serial.Op {
	if len(r.Items) == 0 {
		c.w.judge.seen["list: empty"]++
		return serial.Read(serial.Key(string(r.Key) + keyInRange))
	}
	c.w.judge.seen["list: found"]++
	if replayed {
		c.w.judge.seen["list: replayed"]++
	}
	return serial.Read(serial.Key(r.Items[0].Key), listOf(string(r.Items[0].Value))...)
}
