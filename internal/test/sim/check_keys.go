package sim

import (
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/test/check/register"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// history records the requests and results of clients by key.
type history struct {
	clock   int64 // counts calls and returns; the time in the recorded operations
	values  int
	pending int // number of requests without a result
	keys    []*keyHistory
}

// keyHistory is the history of one key.
type keyHistory struct {
	group   ring.PartitionID
	key     string
	initial register.Response // state before the first operation
	ops     []register.Op
	unknown int // number of writes of unknown outcome
}

// pendingOp is an operation without a result.
type pendingOp struct {
	key *keyHistory
	op  register.Op
}

func (h *history) forKey(p ring.PartitionID, key string) *keyHistory {
	for _, k := range h.keys {
		if k.group == p && k.key == key {
			return k
		}
	}
	k := &keyHistory{group: p, key: key}
	h.keys = append(h.keys, k)
	return k
}

// setInitial records the cluster metadata, which exists before the first request.
func (h *history) setInitial(p ring.PartitionID, key string, s *meta.State) {
	b, err := s.Encode()
	if err != nil {
		panic(err) // Bootstrap has returned it
	}
	h.forKey(p, key).initial = register.Response{Status: register.Found, Value: shorten(string(b)), Version: 1}
}

func (h *history) begin(client int, p ring.PartitionID, key string, in register.Request) *pendingOp {
	h.clock++
	k := h.forKey(p, key)
	h.pending++
	in.Value = shorten(in.Value)
	return &pendingOp{k, register.Op{Client: client, Request: in, Call: h.clock}}
}

// end records the result of an operation. Operations without effect are left out: if one had an effect after all, a client would
// read a value that no recorded operation wrote. Operations of unknown outcome never return.
func (h *history) end(w *world, e *pendingOp, rep reply) {
	h.clock++
	h.pending--
	in := e.op.Request
	e.op.Return = h.clock
	switch {
	case rep.outcome == noEffect, rep.outcome == unknown && in.Kind == register.Get:
		w.stats.Failed++
		return
	case rep.outcome == unknown:
		w.stats.Unknown++
		e.key.unknown++
		e.op.Return = math.MaxInt64
	default:
		e.op.Response = w.modelResponse(in, rep)
	}
	w.traceEvent("answer", uint64(e.op.Call), uint64(e.op.Return))
	e.key.ops = append(e.key.ops, e.op)
}

// modelResponse translates an answer for the model.
func (w *world) modelResponse(in register.Request, rep reply) register.Response {
	out := register.Response{At: w.now, Version: uint64(rep.result.Version)}
	switch status := rep.result.Status; {
	case in.Kind == register.Get && rep.found:
		out.Status, out.Value, out.Version = register.Found, shorten(string(rep.item.Value)), uint64(rep.item.Version)
	case in.Kind == register.Get, status == command.StatusAbsent:
		out.Status = register.Absent
	case status == command.StatusConditionFailed && out.Version == 0:
		out.Status = register.RefusedAbsent
	case status == command.StatusConditionFailed:
		out.Status = register.Refused
	case status == command.StatusCreated:
		out.Status = register.Created
	case status == command.StatusReplaced:
		out.Status = register.Replaced
	case status == command.StatusDeleted:
		out.Status = register.Deleted
	default:
		w.violate("a write has the result %v", status)
	}
	if out.Version == 0 && out.Status != register.Absent && out.Status != register.RefusedAbsent {
		w.violate("an answer lacks its version: %+v", out) // the model would take it for a version that the client does not know
	}
	return out
}

// withdraw leaves out a write that has ended with an unknown outcome, and is now known to have no effect.
func (e *pendingOp) withdraw() {
	e.key.ops = slices.DeleteFunc(e.key.ops, func(op register.Op) bool { return op.Call == e.op.Call })
}

// shorten replaces a long value by its hash.
func shorten(v string) string {
	if len(v) <= 16 {
		return v
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(v)) // never fails
	return fmt.Sprintf("#%016x", h.Sum64())
}

// maxCheckSteps limits the search for one key's order, which may take exponential time. Most keys need a few thousand steps.
const maxCheckSteps = 5_000_000

// check checks that the history of every key is linearizable. It counts the keys for which it gives up.
func (h *history) check(stats *Stats) error {
	for _, k := range h.keys {
		switch err := register.Check(k.initial, k.ops, maxCheckSteps); {
		case err == nil:
			stats.KeysChecked++
		case errors.Is(err, register.ErrUndecided):
			stats.KeysUndecided++
		default:
			return fmt.Errorf("key %q of partition %d: %w", k.key, k.group, err)
		}
	}
	return nil
}

// encodeWrite returns the command of a write.
func encodeWrite(key string, in register.Request) []byte {
	c := command.Command{Kind: command.KindPut, Key: []byte(key), Value: []byte(in.Value)}
	if in.TTL > 0 {
		c.TTL = command.Millis(in.TTL.Milliseconds()) + 1 // as package keys does
	}
	if in.Kind == register.Delete {
		c.Kind = command.KindDelete
	}
	switch in.Cond {
	case register.IfAbsent:
		c.Cond.IfNoneMatchAny = true
	case register.IfPresent:
		c.Cond.IfMatchAny = true
	case register.IfVersion:
		c.Cond.IfMatch = []command.Version{command.Version(in.Version)}
	}
	return command.Append(nil, &c)
}
