package sortedmap

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"
)

// TestSearchAgreesWithAllOrders compares Check with a search that has none of its shortcuts: it tries every order, and every expiry
// as a step of its own.
func TestSearchAgreesWithAllOrders(t *testing.T) {
	const histories = 3000
	rng := rand.New(rand.NewPCG(1, 2))
	wrong := 0
	for range histories {
		history := randomHistory(rng)
		want, err := someOrder(nil, history, 0), Check(history, 1_000_000)
		if want != (err == nil) {
			t.Fatalf("an order exists: %t, but Check gives %v for\n%v", want, err, history)
		}
		if !want {
			wrong++
		}
	}
	if wrong < histories/10 || wrong > histories*9/10 {
		t.Errorf("%d of %d histories are wrong: too few of one kind", wrong, histories)
	}
}

func someOrder(s state, left []Txn, now time.Duration) bool {
	answered := func(t Txn) bool { return t.Response.Status != Unknown }
	if !slices.ContainsFunc(left, answered) {
		return true
	}
	if slices.ContainsFunc(left, func(t Txn) bool { return answered(t) && t.Return < now }) {
		return false
	}
	for _, e := range s {
		if e.expiresAt > 0 && someOrder(s.without(e.Key), left, max(now, e.expiresAt)) {
			return true
		}
	}
	for i, t := range left {
		x := execution{state: s, call: t.Call}
		if x.explains(&t) && someOrder(x.state, slices.Concat(left[:i], left[i+1:]), max(now, t.Call)) {
			return true
		}
	}
	return false
}

// randomHistory executes transactions one after the other. Some times are then drawn anew, and some keys expire too early.
func randomHistory(rng *rand.Rand) (history []Txn) {
	key := func() string { return strconv.Itoa(rng.IntN(3)) }
	upTo := func(n int) time.Duration { return time.Duration(rng.IntN(n)) }
	var s state
	for i := range 6 {
		at := time.Duration(4 + 2*i)
		if rng.IntN(5) == 0 {
			at = 4 + upTo(12)
		}
		t := Txn{Call: at - upTo(4), Return: at + upTo(4), Response: Response{Status: Then}}
		if rng.IntN(4) == 0 {
			t.Request.If = []Condition{Count(Span{Start: key()}, rng.IntN(2), 1)}
		}
		for range 1 + rng.IntN(2) {
			put := Op{Kind: OpPut, Span: Key(key()), Value: strconv.Itoa(i), TTL: upTo(2) * upTo(8)}
			ops := []Op{put, put, List(Span{}, rng.IntN(3)), List(Span{Start: key()}, 0), DeleteRange(Span{Start: key()}, rng.IntN(2))}
			t.Request.Then = append(t.Request.Then, ops[rng.IntN(len(ops))])
		}
		s = slices.DeleteFunc(s, func(e entry) bool { return e.expiresAt > 0 && rng.IntN(3) == 0 })
		x := execution{state: s, call: t.Call}
		if c := t.Request.If; c != nil && (x.count(c[0]) < c[0].Min || x.count(c[0]) > c[0].Max) {
			t.Response.Status = Else
		} else {
			for _, op := range t.Request.Then {
				t.Response.Results = append(t.Response.Results, x.execute(op))
			}
		}
		if rng.IntN(6) == 0 {
			t.Response = Response{}
		}
		s, history = x.state, append(history, t)
	}
	return history
}
