package router

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

var errCall = errors.New("the call failed")

// newRouter returns the router of node 1, which leads all four partitions.
func newRouter() *Router {
	r := New(func() ring.NodeID { return 1 })
	r.SetState(&meta.State{Partitions: 4})
	for p := range ring.PartitionID(4) {
		r.Learn(p, 1, 1)
	}
	return r
}

func TestAllCallsConcurrentlyAndWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got, began := make([]int, 3), time.Now()
		FanOut(len(got), func(i int) {
			time.Sleep(time.Second)
			got[i] = 10 + i
		})
		if !slices.Equal(got, []int{10, 11, 12}) || time.Since(began) != time.Second {
			t.Errorf("%v after %v", got, time.Since(began))
		}
	})
}

func TestEachCancelsUnlessMemoryIsShort(t *testing.T) {
	for name, c := range map[string]struct {
		first, second, want error
		canceled            bool
	}{
		"no error":                 {},
		"an error":                 {errCall, context.Canceled, errCall, true},
		"no memory":                {budget.ErrExhausted, nil, budget.ErrExhausted, false},
		"no memory, then an error": {budget.ErrExhausted, errCall, errCall, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			canceled := false
			err := FanOutOrFail(t.Context(), 2, func(ctx context.Context, i int) error {
				if i == 0 {
					return c.first
				}
				canceled = !routine.Sleep(ctx, time.Second)
				return c.second
			})
			if err != c.want || canceled != c.canceled {
				t.Errorf("%s: %v, canceled: %t", name, err, canceled)
			}
		})
	}
}

func TestRoundReturnsWhatIsLeft(t *testing.T) {
	shares := []Share{
		{Node: 2, Partitions: []ring.PartitionID{0, 4}}, {Partitions: []ring.PartitionID{1, 3}}, {Node: 1, Partitions: []ring.PartitionID{2}},
	}
	answers := make([]int, len(shares))
	left, err := AskShares(t.Context(), shares, func(_ context.Context, i int) ([]ring.PartitionID, error) {
		answers[i] = 10 + int(shares[i].Node)
		return shares[i].Partitions[1:], nil
	})
	if err != nil || !slices.Equal(answers, []int{12, 0, 11}) || !slices.Equal(left, []ring.PartitionID{1, 3, 4}) {
		t.Errorf("answers %v, left %v: %v", answers, left, err)
	}
}

// The rounds begin after 0, 2, 6, 14, 30, 62 and 126 ms, and then every 100 ms. Partition 1 has no majority.
func TestLoopGivesUp(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		left          ring.PartitionID
		timeout, want time.Duration
		attempt       int
	}{
		"with a majority":            {0, 2000 * ms, 2000 * ms, 24},
		"without one":                {1, 2000 * ms, 826 * ms, 13},
		"without one, short timeout": {1, 10 * ms, 10 * ms, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRouter()
			r.SetMajority(func(p ring.PartitionID) bool { return p != 1 })
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			loop, began := NewRounds(r, MinPause), time.Now()
			var err error
			for err == nil {
				err = loop.Next(ctx, []ring.PartitionID{c.left})
			}
			if !errors.Is(err, ErrNoLeader) || errors.Is(err, ErrNoMajority) != (c.left == 1) {
				t.Errorf("%s: %v", name, err)
			}
			if time.Since(began) != c.want || loop.Attempt != c.attempt {
				t.Errorf("%s: ends after %v and round %d", name, time.Since(began), loop.Attempt)
			}
		})
	}
}

// The first refusal in an attempt cancels its calls to the other nodes. The next attempt must still know what those lead.
func TestCanceledCallKeepsTheLeaders(t *testing.T) {
	for err, leaderless := range map[error]int{transport.ErrExpired: 0, transport.ErrUnreachable: 3} {
		r, asked := newRouter(), []ring.PartitionID{1, 2, 3}
		for _, p := range asked {
			r.Learn(p, 2, 2)
		}
		if again := Reroute(r, Share{Node: 2, Partitions: asked}, nil, nil, err); !slices.Equal(again, asked) {
			t.Errorf("%v: asks again for %v, want %v", err, again, asked)
		}
		if got := len(slices.DeleteFunc(asked, r.Follows)); got != leaderless {
			t.Errorf("%v: %d partitions have no known leader, want %d", err, got, leaderless)
		}
	}
}

func TestAnAnswerNamesItsLeaderships(t *testing.T) {
	r := newRouter()
	r.Learn(1, 0, 2)
	r.Learn(2, 0, 2)
	Reroute(r, Share{Node: 2, Partitions: []ring.PartitionID{0, 1, 2}}, []ring.PartitionID{2}, []ring.NodeID{0}, nil)
	if got, want := []ring.NodeID{r.Leader(0), r.Leader(1), r.Leader(2)}, []ring.NodeID{1, 2, 0}; !slices.Equal(got, want) {
		t.Errorf("the leaders are %v, want %v", got, want)
	}
}
