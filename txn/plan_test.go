package txn_test

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

func anyRequest(t *rapid.T) *txn.Request {
	key := rapid.Map(rapid.StringN(1, 3, 4), func(s string) []byte { return []byte(s) })
	r := &txn.Request{HasElse: rapid.Bool().Draw(t, "else"), Protocol: command.Protocol(rapid.IntRange(0, 4).Draw(t, "protocol"))}
	for range rapid.IntRange(0, 5).Draw(t, "ifs") {
		r.If = append(r.If, command.TxnCondition{Test: command.TestExists, Key: key.Draw(t, "key"), Index: 99})
	}
	for range rapid.IntRange(0, 5).Draw(t, "thens") {
		r.Then = append(r.Then, command.TxnOp{Kind: command.OpPut, Key: key.Draw(t, "key"), Value: []byte("value")})
	}
	if r.HasElse {
		r.Else = append(r.Else, command.TxnOp{Kind: command.OpGet, Key: key.Draw(t, "key")})
	}
	if rapid.Bool().Draw(t, "token") {
		r.IdempotencyKey = &command.IdempotencyKey{}
		copy(r.IdempotencyKey.Hash[:], rapid.SliceOfN(rapid.Byte(), 16, 16).Draw(t, "tokenKey"))
	}
	return r
}

// TestPlanLaws checks that each condition and operation is in the part of its key's group only, in the client's order and with
// the client's index. Participants ascend, and the primary is the lowest.
func TestPlanLaws(t *testing.T) {
	rg, err := ring.New(16)
	if err != nil {
		t.Fatal(err)
	}
	seed.Check(t, func(t *rapid.T) {
		r := anyRequest(t)
		plan, err := txn.NewPlan(rg, r)
		if len(r.If)+len(r.Then)+len(r.Else) == 0 && r.IdempotencyKey == nil {
			if !errors.Is(err, txn.ErrEmpty) {
				t.Fatal(err)
			}
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		conditions, thens, elses, tokens := 0, 0, 0, 0
		for i, part := range plan.Parts {
			p := &plan.Parts[i].Prepare
			if part.Partition != plan.Participants()[i] || i > 0 && part.Partition <= plan.Parts[i-1].Partition {
				t.Fatalf("participants %v", plan.Participants())
			}
			if p.Protocol != plan.Protocol || p.Partitions != 16 || p.HasElse != r.HasElse || !slices.Equal(p.Participants, plan.Participants()) {
				t.Fatalf("part %+v", p)
			}
			last := -1
			for _, c := range p.If {
				want := r.If[c.Index]
				want.Index = c.Index
				if !reflect.DeepEqual(c, want) || rg.Partition(c.Key) != part.Partition || int(c.Index) <= last {
					t.Fatalf("condition %+v in %d", c, part.Partition)
				}
				last = int(c.Index)
			}
			conditions += len(p.If)
			thens += checkOps(t, rg, part.Partition, p.Then, r.Then)
			elses += checkOps(t, rg, part.Partition, p.Else, r.Else)
			if p.IdempotencyKey != nil {
				tokens++
				if rg.Partition(p.IdempotencyKey.Hash[:]) != part.Partition {
					t.Fatalf("token in %d", part.Partition)
				}
			}
		}
		if conditions != len(r.If) || thens != len(r.Then) || elses != len(r.Else) || tokens == 0 != (r.IdempotencyKey == nil) {
			t.Fatalf("%+v of %+v", plan, r)
		}
		if plan.Primary() != plan.Participants()[0] || (plan.Protocol == command.OnePhase) != (len(plan.Parts) == 1) {
			t.Fatalf("home %d, protocol %d of %v", plan.Primary(), plan.Protocol, plan.Participants())
		}
	})
}

func checkOps(t *rapid.T, rg *ring.Ring, group ring.PartitionID, ops, of []command.TxnOp) int {
	last := -1
	for _, op := range ops {
		want := of[op.Index]
		want.Index = op.Index
		if !reflect.DeepEqual(op, want) || rg.Partition(op.Key) != group || int(op.Index) <= last {
			t.Fatalf("operation %+v in %d", op, group)
		}
		last = int(op.Index)
	}
	return len(ops)
}

func TestPlanFits(t *testing.T) {
	rg, err := ring.New(1)
	if err != nil {
		t.Fatal(err)
	}
	plan, err := txn.NewPlan(rg, &txn.Request{Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte("k"), Value: make([]byte, 1000)}}})
	if err != nil {
		t.Fatal(err)
	}
	encoded := command.Append(nil, &command.Command{Kind: command.KindSingle, Txn: &command.Txn{
		ID: command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, Attempt: 1, Prepare: &plan.Parts[0].Prepare,
	}})
	if b := plan.Parts[0].Bytes; b < 1001 || len(encoded) > b+64 {
		t.Errorf("%d bytes, encoded %d", b, len(encoded))
	}
	if err := plan.Fits(1001); err != nil {
		t.Error(err)
	}
	if err := plan.Fits(1000); !errors.Is(err, txn.ErrTooLarge) {
		t.Error(err)
	}
}

// TestOutcomeLaws checks that decision and outcome do not depend on the order of the votes, that the decision equals that of a
// simpler function, and that results are in the client's order.
func TestOutcomeLaws(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		votes := anyVotes(t)
		d := txn.Decide(votes)
		if want := decide(votes); d != want {
			t.Fatalf("decision %d, not %d", d, want)
		}
		o := txn.AssembleOutcome(txn.Outcome{ID: "T"}, d, votes)
		seed := rapid.Uint64().Draw(t, "seed")
		rand.New(rand.NewPCG(seed, 1)).Shuffle(len(votes), func(i, j int) { votes[i], votes[j] = votes[j], votes[i] })
		again := txn.AssembleOutcome(txn.Outcome{ID: "T"}, txn.Decide(votes), votes)
		if !reflect.DeepEqual(o, again) {
			t.Fatalf("%+v, in another order %+v", o, again)
		}
		if (d == command.DecideNothing) != (len(o.Failed) > 0) || d == command.DecideNothing && o.Results != nil {
			t.Fatalf("decision %d: %+v", d, o)
		}
		for i := range o.Results {
			if int(o.Results[i].Index) != i {
				t.Fatalf("results %+v", o.Results)
			}
		}
	})
}

// anyVotes distributes conditions and operations over some groups.
func anyVotes(t *rapid.T) []*command.Vote {
	votes := make([]*command.Vote, rapid.IntRange(1, 4).Draw(t, "groups"))
	hasElse := rapid.Bool().Draw(t, "else")
	for i := range votes {
		votes[i] = &command.Vote{HasElse: hasElse}
	}
	some := func() *command.Vote { return votes[rapid.IntRange(0, len(votes)-1).Draw(t, "group")] }
	for i := range uint32(rapid.IntRange(0, 4).Draw(t, "conditions")) {
		v := some()
		v.If = append(v.If, command.ConditionResult{Index: i, Holds: rapid.IntRange(0, 3).Draw(t, "holds") > 0, Version: command.Version(i)})
	}
	dealBranch(t, some, func(v *command.Vote) *command.BranchVote { return &v.Then })
	if hasElse {
		dealBranch(t, some, func(v *command.Vote) *command.BranchVote { return &v.Else })
	}
	return votes
}

func dealBranch(t *rapid.T, some func() *command.Vote, of func(*command.Vote) *command.BranchVote) {
	for i := range uint32(rapid.IntRange(0, 5).Draw(t, "operations")) {
		b := of(some())
		if b.Failed == nil && rapid.IntRange(0, 9).Draw(t, "fails") == 0 {
			b.Failed = &command.FailedOp{Index: i, Failure: command.OpOutOfBounds}
		}
		b.Results = append(b.Results, command.OpResult{Index: i, Kind: command.OpPut, Version: command.Version(i)})
	}
}

// TestNames checks that SetKeys takes the keys from the request, also for a stored outcome.
func TestNames(t *testing.T) {
	r := &txn.Request{
		If:   []command.TxnCondition{{Test: command.TestExists, Key: []byte("a")}, {Test: command.TestFencingToken, Key: []byte("ledger")}},
		Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte("b")}},
		Else: []command.TxnOp{{Kind: command.OpGet, Key: []byte("c")}},
	}
	o := &txn.Outcome{Decision: command.DecideElse, Results: []command.OpResult{{Index: 0}, {Index: 7}}}
	o.Failed = []txn.Failure{{In: txn.InIf, Index: 1}, {In: txn.InIf}, {In: txn.InThen}, {In: txn.InElse}, {In: txn.InIf, Index: 9}}
	o.SetKeys(r)
	if string(o.Results[0].Key) != "c" || o.Results[0].Kind != command.OpGet || o.Results[1].Key != nil {
		t.Errorf("results %+v", o.Results)
	}
	for i, want := range []string{"ledger", "a", "b", "c", ""} {
		if f := o.Failed[i]; string(f.Key) != want || f.Lock != (want == "ledger") {
			t.Errorf("failure %d: %+v", i, f)
		}
	}
}

func TestReadOnly(t *testing.T) {
	get := []command.TxnOp{{Kind: command.OpGet}}
	put := []command.TxnOp{{Kind: command.OpGet}, {Kind: command.OpPut}}
	for name, c := range map[string]struct {
		request txn.Request
		want    bool
	}{
		"nothing":      {txn.Request{}, true},
		"gets":         {txn.Request{Then: get, Else: get}, true},
		"a put":        {txn.Request{Then: put}, false},
		"a put else":   {txn.Request{Then: get, Else: put}, false},
		"with a token": {txn.Request{Then: get, IdempotencyKey: &command.IdempotencyKey{}}, false},
	} {
		if got := c.request.ReadOnly(); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

// A group skips a command that is not valid, without a vote. Its client would get a timeout instead of the limit.
func TestPlanFitsExactlyIfItsCommandIsValid(t *testing.T) {
	rg, err := ring.New(1)
	if err != nil {
		t.Fatal(err)
	}
	key, json := []byte("{a}"), []byte("application/json")
	entry := command.TxnOp{
		Kind: command.OpAppend, Key: key, Value: []byte("{}"), ContentType: json, Range: command.JournalRange(key),
		Edit: &command.Edit{Members: []command.EditMember{{Name: []byte("b"), Key: key}, {Name: []byte("at"), Value: []byte(`"noon"`)}}},
	}
	for name, r := range map[string]txn.Request{
		"append":         {Then: []command.TxnOp{entry}},
		"append in else": {Else: []command.TxnOp{entry}, HasElse: true},
		"content type":   {Then: []command.TxnOp{{Kind: command.OpPut, Key: key, ContentType: json}}},
		"add to a field": {Then: []command.TxnOp{{Kind: command.OpAddField, Key: key, Edit: &command.Edit{Field: []byte("/n")}}}},
		"field":          {If: []command.TxnCondition{{Test: command.TestFieldEquals, Key: key, Field: []byte("/n"), Value: []byte("1")}}},
		"versions":       {If: []command.TxnCondition{{Test: command.TestVersionIn, Key: key, OneOf: []command.Version{1, 2}}}},
	} {
		filler := make([]byte, command.MaxTxnBytes)
		r.Then = append(r.Then, command.TxnOp{Kind: command.OpPut, Key: key})
		for room := range 64 {
			r.Then[len(r.Then)-1].Value = filler[room:]
			plan, err := txn.NewPlan(rg, &r)
			if err != nil {
				t.Fatal(err)
			}
			id := command.TxnID{Node: 1, Incarnation: 1, Seq: 1}
			c := command.Command{Kind: command.KindSingle, Txn: &command.Txn{ID: id, Attempt: 1, Prepare: &plan.Parts[0].Prepare}}
			if err := plan.Fits(command.MaxTxnBytes); (err == nil) != c.Valid() {
				t.Errorf("%s in %d bytes: valid: %t, but Fits returns %v", name, room, c.Valid(), err)
				break
			}
		}
	}
}

func TestPlanRefusesAnUnknownCondition(t *testing.T) {
	rg, err := ring.New(4)
	if err != nil {
		t.Fatal(err)
	}
	for _, unknown := range []command.Test{0, 255} {
		r := &txn.Request{If: []command.TxnCondition{{Test: unknown, Key: []byte("k")}}}
		if _, err := txn.NewPlan(rg, r); err == nil || r.ReadOnly() {
			t.Errorf("kind %d: error %v, read-only: %t", unknown, err, r.ReadOnly())
		}
	}
}
