package service_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/service"
)

// TestSingleStoresItsResponse checks that a retry gets the first outcome, whether the single or a later Commit has stored that.
func TestSingleStoresItsResponse(t *testing.T) {
	absent := command.TxnCondition{Test: command.TestAbsent, Key: []byte("{a}short")}
	cases := map[string]struct {
		request txn.Request
		isLong  bool
	}{
		"results":          {request: txn.Request{Then: []command.TxnOp{add("{a}n", 5), get("{a}short"), get("{a}none"), put("{a}x", "1")}}},
		"else":             {request: txn.Request{If: []command.TxnCondition{absent}, HasElse: true, Else: []command.TxnOp{add("{a}n", 5)}}},
		"false condition":  {request: txn.Request{If: []command.TxnCondition{absent}, Then: []command.TxnOp{add("{a}n", 5)}}},
		"failed operation": {request: txn.Request{Then: []command.TxnOp{put("{a}x", "1"), add("{a}n", -5)}}},
		"long response":    {request: txn.Request{Then: []command.TxnOp{add("{a}n", 5), get("{a}long")}}, isLong: true},
	}
	for name, c := range cases {
		for _, level := range []feature.Level{feature.Oldest, feature.PlacedResponses} {
			testnet.Run(t, fmt.Sprint(name, " at level ", level), func(t *testing.T) {
				g := newGroups(t)
				s := g.startWith(1, 1, service.Config{Level: func() feature.Level { return level }})
				defer s.Close()
				g.put("{a}short", "value")
				g.put("{a}long", strings.Repeat("x", 5000))
				r := c.request
				r.IdempotencyKey = &command.IdempotencyKey{Hash: [16]byte{'{', 'a', '}'}, BodyHash: [32]byte{1}}
				first, err := s.Transact(t.Context(), &r)
				if err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				if got, want := g.applied[command.KindCommit] > 0, c.isLong || level == feature.Oldest; got != want {
					t.Errorf("a Commit has brought the response: %t, want %t", got, want)
				}
				sum := g.get("{a}n")
				again, err := s.Transact(t.Context(), &r)
				if err != nil || !again.Replayed || g.get("{a}n") != sum {
					t.Fatalf("the retry: %+v, %v", again, err)
				}
				first.Replayed = true
				if got, want := fmt.Sprintf("%+v", again), fmt.Sprintf("%+v", first); got != want {
					t.Errorf("the retry has the outcome %s, want %s", got, want)
				}
			})
		}
	}
}
