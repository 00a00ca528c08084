// Package register checks that the history of one key is linearizable. It is the one model of a key for the simulator, the tests of
// whole nodes and the system tests. It does not depend on the system under test.
package register

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// Kind is what a request does with the key.
type Kind uint8

// The kinds of requests.
const (
	Get Kind = iota + 1
	Put
	Delete
)

// Condition is the condition of a write, like the HTTP headers.
type Condition uint8

// The conditions.
const (
	Unconditional Condition = iota
	IfAbsent                // If-None-Match: *
	IfPresent               // If-Match: *
	IfVersion               // If-Match: "17"
)

// Request is what a client sent.
type Request struct {
	Kind    Kind
	Value   string // of a put; unique in the history
	Cond    Condition
	Version uint64        // of IfVersion
	TTL     time.Duration // of a put; 0: none
	At      time.Duration // time of the call; only needed with a TTL
}

// Status is how a request ended.
type Status uint8

// The statuses. Requests that failed without effect do not belong into a history.
const (
	Unknown       Status = iota // a write that may take effect at any time after its call, or never
	Found                       // a get found the key
	Absent                      // a get or a delete found no key
	Created                     // a put found no key
	Replaced                    // a put found the key
	Deleted                     // a delete found the key
	Done                        // a write took effect; the client does not know whether the key existed
	Refused                     // the condition was false
	RefusedAbsent               // the condition was false, and the key did not exist
)

// Response is what the client received.
type Response struct {
	Status  Status
	Value   string        // of a get
	Version uint64        // the version read or written, or the current one of a refusal; 0 if the client does not know it
	At      time.Duration // time of the return; only needed if a put has a TTL
}

// Op is a request with its response. Call and Return order the operations in real time, in any unit.
type Op struct {
	Client       int
	Call, Return int64
	Request      Request
	Response     Response
}

// ErrUndecided is returned when the search for an order has reached its limit.
var ErrUndecided = errors.New("the search for an order reached its limit")

// Check returns an error that lists the operations if they are not linearizable. The key begins with the value of initial, or is absent
// if its Status is not Found. The search may take exponential time, so it ends with ErrUndecided after maxSteps.
func Check(initial Response, ops []Op, maxSteps int) error {
	var first state
	if initial.Status == Found {
		first = state{exists: true, value: initial.Value}.withVersion(initial.Version)
	}
	steps := 0
	model := newModel(first, func() bool { steps++; return steps <= maxSteps })
	var history []porcupine.Operation
	for _, op := range withoutLosers(ops) {
		if op.Response.Status == Unknown {
			op.Return = math.MaxInt64
		}
		history = append(history, porcupine.Operation{Call: op.Call, Return: op.Return, Input: op.Request, Output: op.Response})
	}
	switch {
	case porcupine.CheckOperations(model, history):
		return nil
	case steps > maxSteps:
		return ErrUndecided
	}
	var lines strings.Builder
	for _, op := range ops {
		fmt.Fprintf(&lines, "\n  %v", op)
	}
	return fmt.Errorf("%d operations are not linearizable:%s", len(ops), &lines)
}

// withoutLosers leaves out writes of unknown outcome that cannot have taken effect, because each doubles the search. Of the writes
// with a condition on one version at most one takes effect: the one that was acknowledged, or else the first whose value was read.
// If a loser took effect all the same, the rest is not linearizable.
func withoutLosers(ops []Op) []Op {
	read := make(map[string]bool)
	for _, op := range ops {
		if op.Response.Status == Found {
			read[op.Response.Value] = true
		}
	}
	winners := make(map[uint64]Op)
	for _, op := range ops {
		in, status := op.Request, op.Response.Status
		if in.Cond != IfVersion || status == Refused || status == RefusedAbsent {
			continue
		}
		old, contested := winners[in.Version]
		if status != Unknown || in.Kind == Put && read[in.Value] && (!contested || old.Response.Status == Unknown && op.Call < old.Call) {
			winners[in.Version] = op
		}
	}
	var rest []Op
	for _, op := range ops {
		winner, decided := winners[op.Request.Version]
		if op.Response.Status != Unknown || op.Request.Cond != IfVersion || !decided || winner == op {
			rest = append(rest, op)
		}
	}
	return rest
}

func (op Op) String() string {
	in, out := op.Request, op.Response
	sent := fmt.Sprintf("%s %s %s %d ttl %v at %v", [...]string{"nothing", "get", "put", "delete"}[in.Kind], in.Value,
		[...]string{"", "if absent", "if present", "if version"}[in.Cond], in.Version, in.TTL, in.At)
	if out.Status == Unknown {
		return fmt.Sprintf("client %d [%d, ?] %s → ?", op.Client, op.Call, sent)
	}
	status := [...]string{"unknown", "found", "absent", "created", "replaced", "deleted", "done", "refused", "refused, absent"}[out.Status]
	return fmt.Sprintf("client %d [%d, %d] %s → %s %s %d at %v", op.Client, op.Call, op.Return, sent, status, out.Value, out.Version, out.At)
}
