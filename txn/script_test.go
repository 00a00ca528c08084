package txn_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// TestScripts tests all transitions and forbidden transitions of the coordinator, the recovery and the incarnation GC. The
// first line of a script creates a state machine. Each further line is an event, followed by its effects.
//
//	coordinator auto p=1,4 [key=4] [else] [timeout=2s] [run=7] [contended=4] [last-agent]
//	recovery 3pc p=1,4,7 [a=2]
//	incarnation-gc p=1,4
//	start | tick 10ms | cancel | recovered 9
//	yes P [a=1] [if=false] [if-at=I] [fails=I] [else-fails=I] [key]
//	no P REASON [a=1] [sealed] [superseded] [holder=9 [own]] [response]
//	committed P BRANCH [a=1] [no-vote] [key]
//	ack P [sealed] [too-large] | superseded P | forgotten P | absent P | alarm P I2
//	accepted P b=0 | promise P b=1 [value=BRANCH at=B] | nack P b=2
//	open P [T ...] | failed P [not-sent]
//
// A reply is to the last command for the group, or with re=N to the one N commands before.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd != "run" {
				d.Fatalf(t, "unknown directive %q", d.Cmd)
			}
			s := &script{now: time.Unix(1000, 0), sent: map[ring.PartitionID][]txn.Command{}}
			var out strings.Builder
			for line := range strings.Lines(d.Input) {
				fields := strings.Fields(line)
				if err := s.line(&out, fields[0], newArgs(fields[0], fields[1:])); err != nil {
					d.Fatalf(t, "%s: %v", strings.TrimSpace(line), err)
				}
			}
			return out.String()
		})
	})
}

// core is the common interface of the state machines.
type core interface {
	Step(time.Time, txn.Event) *txn.Effects
}

type script struct {
	core     core
	now      time.Time
	request  *txn.Request
	groups   []ring.PartitionID
	keyIndex int // index of the group with the idempotency key, or -1
	hasElse  bool
	attempt  command.Attempt
	node     ring.NodeID // of the ballots
	sent     map[ring.PartitionID][]txn.Command
}

type args struct {
	pos  []string
	opts map[string]string
}

// newArgs parses options (key=value) and flags (key) after one or two positional arguments.
func newArgs(verb string, fields []string) args {
	a := args{opts: map[string]string{}}
	positional := 1
	if slices.Contains([]string{"no", "committed", "alarm", "open"}, verb) {
		positional = 2
	}
	for _, f := range fields {
		if k, v, found := strings.Cut(f, "="); found {
			a.opts[k] = v
		} else if len(a.pos) < positional {
			a.pos = append(a.pos, f)
		} else {
			a.opts[f] = "true"
		}
	}
	return a
}

func (a args) has(k string) bool { return a.opts[k] != "" }

func (a args) num(k string, otherwise uint64) uint64 {
	if !a.has(k) {
		return otherwise
	}
	n, err := strconv.ParseUint(a.opts[k], 10, 64)
	if err != nil {
		panic(err)
	}
	return n
}

func (a args) duration(k string, otherwise time.Duration) time.Duration {
	if !a.has(k) {
		return otherwise
	}
	d, err := time.ParseDuration(a.opts[k])
	if err != nil {
		panic(err)
	}
	return d
}

func groupsOf(s string) []ring.PartitionID {
	var ids []ring.PartitionID
	for f := range strings.SplitSeq(s, ",") {
		n, err := strconv.ParseUint(f, 10, 16)
		if err != nil {
			panic(err)
		}
		ids = append(ids, ring.PartitionID(n))
	}
	return ids
}

func (s *script) line(out *strings.Builder, verb string, a args) error {
	switch verb {
	case "coordinator":
		return s.coordinator(a)
	case "recovery":
		return s.recovery(a)
	case "incarnation-gc":
		s.groups = groupsOf(a.opts["p"])
		s.core = txn.NewIncarnationGC(2, 7, s.groups)
		return nil
	}
	ev, err := s.event(verb, a)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, strings.Join(append([]string{verb}, a.shown()...), " "))
	s.print(out, s.core.Step(s.now, ev))
	return nil
}

func (a args) shown() []string {
	shown := slices.Clone(a.pos)
	var opts []string
	for k, v := range a.opts {
		if v == "true" {
			opts = append(opts, k)
		} else {
			opts = append(opts, k+"="+v)
		}
	}
	slices.Sort(opts)
	return append(shown, opts...)
}

func protocolOf(name string) command.Protocol {
	return map[string]command.Protocol{
		"1pc": command.OnePhase, "auto": command.Auto, "2pc": command.TwoPhase, "3pc": command.ThreePhase,
	}[name]
}

const scriptTxn = 5 // the seq of the scripts' transaction

// coordinator creates a coordinator. Its request has one condition and one operation of each branch in every group.
func (s *script) coordinator(a args) error {
	rg, err := ring.New(64)
	if err != nil {
		return err
	}
	s.groups = groupsOf(a.opts["p"])
	r := &txn.Request{Protocol: protocolOf(a.pos[0]), HasElse: a.has("else")}
	for _, p := range s.groups {
		key := keyIn(rg, p)
		r.If = append(r.If, command.TxnCondition{Test: command.TestAbsent, Key: key})
		r.Then = append(r.Then, command.TxnOp{Kind: command.OpPut, Key: key, Value: []byte("v")})
		if r.HasElse {
			r.Else = append(r.Else, command.TxnOp{Kind: command.OpGet, Key: key})
		}
	}
	s.keyIndex = -1
	if a.has("key") {
		p := ring.PartitionID(a.num("key", 0))
		s.keyIndex = slices.Index(s.groups, p)
		r.IdempotencyKey = idempotencyKeyIn(rg, p)
	}
	plan, err := txn.NewPlan(rg, r)
	if err != nil {
		return err
	}
	if !slices.Equal(plan.Participants(), s.groups) {
		return fmt.Errorf("participants are %v", plan.Participants())
	}
	var contended []ring.PartitionID
	if a.has("contended") {
		contended = groupsOf(a.opts["contended"])
	}
	s.request, s.hasElse, s.attempt, s.node = r, r.HasElse, 1, 2
	s.core = txn.NewCoordinator(txn.Config{
		ID:       command.TxnID{Node: 2, Incarnation: 6, Seq: scriptTxn},
		PublicID: "T",
		Plan:     plan,
		Deadline: s.now.Add(a.duration("timeout", 5*time.Second)),
		StartTS:  77,
		Restarts: int(a.num("run", 0)),
		Nonce:    1,

		Contended: contended,
		LastAgent: a.has("last-agent"),
	})
	return nil
}

func keyIn(rg *ring.Ring, p ring.PartitionID) []byte {
	for i := 0; ; i++ {
		if key := strconv.AppendInt([]byte("k"), int64(i), 10); rg.Partition(key) == p {
			return key
		}
	}
}

func idempotencyKeyIn(rg *ring.Ring, p ring.PartitionID) *command.IdempotencyKey {
	for i := uint64(0); ; i++ {
		t := &command.IdempotencyKey{}
		t.Hash[0], t.Hash[1] = byte(i), byte(i>>8)
		if rg.Partition(t.Hash[:]) == p {
			return t
		}
	}
}

func (s *script) recovery(a args) error {
	s.groups, s.keyIndex, s.node = groupsOf(a.opts["p"]), -1, 3
	s.attempt = command.Attempt(a.num("a", 1))
	s.core = txn.NewRecovery(txn.RecoveryConfig{
		Txn: command.InDoubtTxn{
			ID:           command.TxnID{Node: 2, Incarnation: 6, Seq: scriptTxn},
			Attempt:      s.attempt,
			Protocol:     protocolOf(a.pos[0]),
			Primary:      s.groups[0],
			Participants: s.groups,
		},
		PublicID: "T",
		Ballot:   command.Ballot{Node: 3, Nonce: 1},
	})
	return nil
}

// event returns the event of a line.
func (s *script) event(verb string, a args) (txn.Event, error) {
	switch verb {
	case "start":
		return txn.Start{}, nil
	case "cancel":
		return txn.Cancel{}, nil
	case "tick":
		d, err := time.ParseDuration(a.pos[0])
		s.now = s.now.Add(d)
		return txn.Tick{}, err
	case "recovered":
		n, err := strconv.ParseUint(a.pos[0], 10, 64)
		return txn.Recovered{ID: command.TxnID{Node: 2, Incarnation: 6, Seq: n}, Attempt: 1}, err
	}
	from := groupsOf(a.pos[0])[0]
	id := s.lastCommand(from, int(a.num("re", 0)))
	if verb == "failed" {
		return txn.Failed{From: from, Command: id, NotProposed: a.has("not-sent")}, nil
	}
	r, err := s.reply(verb, from, a)
	return &txn.Reply{From: from, Command: id, Reply: r}, err
}

func (s *script) lastCommand(p ring.PartitionID, back int) txn.CommandID {
	if n := len(s.sent[p]); n > back {
		return s.sent[p][n-1-back].ID
	}
	return txn.CommandID{}
}

func decisionOf(name string) command.Decision {
	return map[string]command.Decision{
		"then": command.DecideThen, "else": command.DecideElse, "nothing": command.DecideNothing, "abort": command.DecideAbort,
	}[name]
}

func reasonOf(name string) command.Reason {
	return map[string]command.Reason{
		"conflict": command.ReasonConflict, "wrong-partition": command.ReasonWrongPartition, "key-reused": command.ReasonIdempotencyKeyReused,
		"key-answered": command.ReasonIdempotencyKeyAnswered, "key-busy": command.ReasonIdempotencyKeyBusy, "refused": command.ReasonRefused,
		"closed": command.ReasonClosed, "too-large": command.ReasonTooLarge, "disk-full": command.ReasonDiskFull,
	}[name]
}

func (s *script) reply(verb string, from ring.PartitionID, a args) (*command.TxnReply, error) {
	r := &command.TxnReply{Attempt: command.Attempt(a.num("a", uint64(s.attempt))), Sealed: a.has("sealed")}
	if a.has("too-large") {
		r.Reason = command.ReasonTooLarge
	}
	b := command.Ballot{Round: a.num("b", 0)}
	if b.Round > 0 {
		b.Node, b.Nonce = s.node, a.num("by", 1)
	}
	switch verb {
	case "yes":
		r.Kind, r.Vote = command.ReplyYes, s.vote(from, a)
	case "no":
		r.Kind, r.Reason, r.Superseded = command.ReplyNo, reasonOf(a.pos[1]), a.has("superseded")
		if a.has("holder") {
			r.Holder = &command.InDoubtTxn{ID: command.TxnID{Node: 4, Incarnation: 1, Seq: a.num("holder", 0)}}
			if a.has("own") {
				r.Holder.ID.Node, r.Holder.ID.Incarnation = 2, 6
			}
		}
		if a.has("response") {
			r.Response = txn.AppendOutcome(nil, &txn.Outcome{ID: "old", Decision: command.DecideThen, Protocol: command.Auto, Attempts: 1})
		}
	case "committed":
		r.Kind, r.Decision = command.ReplyCommitted, decisionOf(a.pos[1])
		if !a.has("no-vote") {
			r.Vote = s.vote(from, a)
		}
	case "forgotten":
		r.Kind = command.ReplyForgotten
	case "ack":
		r.Kind = command.ReplyAck
	case "superseded":
		r.Kind = command.ReplySuperseded
	case "absent":
		r.Kind = command.ReplyAbsent
	case "alarm":
		r.Kind, r.Alarm = command.ReplyAlarm, a.pos[1]
	case "accepted":
		r.Kind, r.Ballot = command.ReplyAccepted, b
	case "nack":
		r.Kind, r.Ballot = command.ReplyNack, b
	case "promise":
		r.Kind, r.Ballot, r.Accepted = command.ReplyPromise, b, decisionOf(a.opts["value"])
		r.AcceptedAt = command.Ballot{Round: a.num("at", 0)}
		if a.has("vote") {
			r.Vote = s.vote(from, a)
		}
	case "open":
		r.Kind = command.ReplyInDoubt
		for _, n := range a.pos[1:] {
			for _, p := range groupsOf(n) {
				id := command.TxnID{Node: 2, Incarnation: 6, Seq: uint64(p)}
				r.InDoubt = append(r.InDoubt, &command.InDoubtTxn{ID: id, Attempt: 1})
			}
		}
	default:
		return nil, fmt.Errorf("unknown event %q", verb)
	}
	return r, nil
}

// vote returns the vote on the group's part of the request.
func (s *script) vote(from ring.PartitionID, a args) *command.Vote {
	i := uint32(slices.Index(s.groups, from))
	v := &command.Vote{
		If:                []command.ConditionResult{{Index: i, Holds: a.opts["if"] != "false", Version: command.Version(a.num("at", 0))}},
		HasElse:           s.hasElse || a.has("else"),
		HasIdempotencyKey: s.keyIndex == int(i) || a.has("key"),
	}
	v.Then.Results = []command.OpResult{{Index: i, Kind: command.OpPut, Exists: true, Version: command.Version(10 + i)}}
	if a.has("fails") {
		v.Then.Failed = &command.FailedOp{Index: i, Failure: command.OpOutOfBounds, Version: 3}
	}
	if v.HasElse {
		v.Else.Results = []command.OpResult{{Index: i, Kind: command.OpGet}}
		if a.has("else-fails") {
			v.Else.Failed = &command.FailedOp{Index: i, Failure: command.OpNotNumber, Version: 4}
		}
	}
	return v
}
