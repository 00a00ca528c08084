package sim

import (
	"fmt"
	"hash/fnv"
	"math"
	"slices"

	"github.com/anishathalye/porcupine"

	"github.com/ringkv/ringkv/cluster/meta"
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
	initial keyState // state before the first operation
	ops     []porcupine.Operation
	unknown int // number of writes of unknown outcome
}

// pendingOp is an operation without a result.
type pendingOp struct {
	key *keyHistory
	op  porcupine.Operation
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
	h.forKey(p, key).initial = keyState{exists: true, value: shorten(string(b)), version: 1, minVersion: 1}
}

func (h *history) begin(client int, p ring.PartitionID, key string, in input) *pendingOp {
	h.clock++
	k := h.forKey(p, key)
	h.pending++
	in.value = shorten(in.value)
	return &pendingOp{k, porcupine.Operation{ClientId: client, Input: in, Call: h.clock}}
}

// end records the result of an operation. Operations without effect are left out: if one had an effect after all, a client would
// read a value that no recorded operation wrote. Operations of unknown outcome never return.
func (h *history) end(w *world, e *pendingOp, rep reply) {
	h.clock++
	h.pending--
	in, _ := e.op.Input.(input)
	e.op.Return = h.clock
	switch {
	case rep.outcome == noEffect, rep.outcome == unknown && in.kind == get:
		w.stats.Failed++
		return
	case rep.outcome == unknown:
		w.stats.Unknown++
		e.key.unknown++
		e.op.Output, e.op.Return = output{}, math.MaxInt64
	case in.kind == get:
		e.op.Output = output{known: true, at: w.now, found: rep.found, value: shorten(string(rep.item.Value)), version: rep.item.Version}
	default:
		e.op.Output = output{known: true, at: w.now, status: rep.result.Status, version: rep.result.Version}
	}
	w.traceEvent("answer", uint64(e.op.Call), uint64(e.op.Return))
	e.key.ops = append(e.key.ops, e.op)
}

// withdraw leaves out a write that has ended with an unknown outcome, and is now known to have no effect.
func (e *pendingOp) withdraw() {
	e.key.ops = slices.DeleteFunc(e.key.ops, func(op porcupine.Operation) bool { return op.Call == e.op.Call })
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
const maxCheckSteps = 1_000_000

// check checks that the history of every key is linearizable. It counts the keys for which it gives up.
func (h *history) check(stats *Stats) error {
	for _, k := range h.keys {
		model, steps := k.model(), 0
		step := model.Step
		model.Step = func(state, in, out any) (bool, any) {
			if steps++; steps > maxCheckSteps {
				return false, state
			}
			return step(state, in, out)
		}
		switch {
		case porcupine.CheckOperations(model, withoutLosers(k.ops)):
			stats.KeysChecked++
		case steps > maxCheckSteps:
			stats.KeysUndecided++
		default:
			return fmt.Errorf("key %q of partition %d: %d operations are not linearizable:\n%s", k.key, k.group, len(k.ops), k.describe())
		}
	}
	return nil
}

// withoutLosers leaves out writes of unknown outcome that cannot have taken effect, because each doubles the search. Of the writes
// with a condition on one version at most one takes effect: the one that was acknowledged, or else the first whose value was read.
// If a loser took effect all the same, the rest is not linearizable.
func withoutLosers(ops []porcupine.Operation) []porcupine.Operation {
	read := make(map[string]bool)
	for _, op := range ops {
		if _, out := parts(op); out.found {
			read[out.value] = true
		}
	}
	winners := make(map[command.Version]porcupine.Operation)
	for _, op := range ops {
		in, out := parts(op)
		if in.cond != ifVersion || out.status == command.StatusConditionFailed {
			continue
		}
		old, contested := winners[in.version]
		if out.known || in.kind == put && read[in.value] && (!contested || old.Return == math.MaxInt64 && op.Call < old.Call) {
			winners[in.version] = op
		}
	}
	return slices.DeleteFunc(slices.Clone(ops), func(op porcupine.Operation) bool {
		in, out := parts(op)
		winner, decided := winners[in.version]
		return !out.known && in.cond == ifVersion && decided && winner.Call != op.Call
	})
}

func parts(op porcupine.Operation) (input, output) {
	in, _ := op.Input.(input)
	out, _ := op.Output.(output)
	return in, out
}

func (k *keyHistory) describe() string {
	var s string
	for _, op := range k.ops {
		end := fmt.Sprint(op.Return)
		if op.Return == math.MaxInt64 {
			end = "?"
		}
		in, out := parts(op)
		s += fmt.Sprintf("  client %d [%d, %s] %v → %v\n", op.ClientId, op.Call, end, in, out)
	}
	return s
}

// command returns the encoded command for a leader.
func (in input) command(key string) []byte {
	c := command.Command{Kind: command.KindPut, Key: []byte(key), Value: []byte(in.value)}
	if in.ttl > 0 {
		c.TTL = command.Millis(in.ttl.Milliseconds()) + 1 // like package cluster
	}
	if in.kind == del {
		c.Kind = command.KindDelete
	}
	switch in.cond {
	case ifAbsent:
		c.Cond.IfNoneMatchAny = true
	case ifPresent:
		c.Cond.IfMatchAny = true
	case ifVersion:
		c.Cond.IfMatch = []command.Version{in.version}
	}
	return command.Append(nil, &c)
}
