package service

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/arbiter"
	"github.com/ringkv/ringkv/txn/line"
)

type contentionTest struct {
	*testing.T
	*contention
	ring   *ring.Ring
	now    time.Time
	serial int
}

func newContentionTest(t *testing.T) *contentionTest {
	r, err := ring.New(1024)
	if err != nil {
		t.Fatal(err)
	}
	return &contentionTest{T: t, ring: r, now: time.Now(), contention: newContention()}
}

// request arrives with keys that it writes. It only reads one that begins with "?", and "*" is a new key.
func (c *contentionTest) request(keys ...string) *ticket {
	var r txn.Request
	for _, key := range keys {
		kind := command.OpDelete
		if key[0] == '?' {
			kind, key = command.OpGet, key[1:]
		}
		c.serial++
		r.Then = append(r.Then, command.TxnOp{Kind: kind, Key: []byte(strings.ReplaceAll(key, "*", fmt.Sprint("new/", c.serial)))})
	}
	p, err := txn.NewPlan(c.ring, &r)
	if err != nil {
		c.Fatal(err)
	}
	t := &ticket{mayHaveLastAgent: true}
	c.arrive(t, p, c.now)
	return t
}

// crowd has 100 requests arrive, and the first leave. It returns the others.
func (c *contentionTest) crowd(keys ...string) (all []*ticket) {
	for range 100 {
		all = append(all, c.request(keys...))
	}
	c.leave(all[0], c.now)
	return all[1:]
}

func (c *contentionTest) want(state line.State, tickets ...*ticket) {
	c.Helper()
	for _, t := range tickets {
		if t.State != state {
			c.Fatalf("ticket %d has the state %d, want %d", t.number, t.State, state)
		}
	}
}

func (c *contentionTest) wantLastAgent(key string, tickets ...*ticket) {
	c.Helper()
	for _, t := range tickets {
		if c.want(line.Runs, t); !t.lastAgent || t.contended[0] != c.ring.Partition([]byte(key)) {
			c.Fatalf("ticket %d: last agent %t, contended groups %v", t.number, t.lastAgent, t.contended)
		}
	}
}

// Also those that arrived before the key was hot get a last agent. A key that is calm again needs one round only.
func TestHotKeyGetsALastAgent(t *testing.T) {
	for name, keys := range map[string][]string{
		"many calm groups":      {"stock", "*", "*", "*", "*"},
		"two keys of one tag":   {"{stock}/left", "{stock}/sold", "*"},
		"a key that all read":   {"stock", "?prices", "*"},
		"a key that comes back": {"?stock", "stock", "stock", "*"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newContentionTest(t)
			all := c.crowd(keys...)
			c.wantLastAgent("stock", all...)
			for _, t := range all {
				c.leave(t, c.now)
			}
			c.now = c.now.Add(contentionTime)
			if calm := c.request(keys...); calm.lastAgent || len(calm.contended) > 0 {
				t.Errorf("%v are still contended", calm.contended)
			}
		})
	}
}

func TestOneTransactionOfAnotherShapeChangesNoMode(t *testing.T) {
	c := newContentionTest(t)
	c.crowd("tea", "*")
	c.crowd("rum", "*")
	c.request("tea", "rum")
	c.wantLastAgent("tea", c.request("tea", "*"), c.request("?tea", "*"))
	c.wantLastAgent("rum", c.request("rum", "*"))
}

// Last agents would deadlock here. A node sees the accounts that it leads more often than the others.
func TestEquallyPopularKeysGetNoLastAgent(t *testing.T) {
	for _, led := range []int{20, 7, 2} {
		c, rng := newContentionTest(t), rand.New(rand.NewPCG(1, 1))
		var open []*ticket
		for range 5000 {
			from := rng.IntN(led)
			open = append(open, c.request(fmt.Sprint(from), fmt.Sprint((from+1+rng.IntN(19))%20)))
			if len(open) < 50 {
				continue
			}
			if c.want(line.Runs, open[0]); open[0].lastAgent {
				t.Fatalf("%d of 20 accounts led: ticket %d has a last agent", led, open[0].number)
			}
			c.leave(open[0], c.now)
			open = slices.Delete(open, 0, 1)
		}
	}
}

func TestLockersStartInOrderOfArrival(t *testing.T) {
	c := newContentionTest(t)
	all := c.crowd("a", "b")
	for i, t := range all {
		c.want(line.Runs, t)
		c.want(line.Waits, all[i+1:]...)
		c.leave(t, c.now)
		c.leave(t, c.now)
	}
}

func TestWaitingRequestKeepsNoKeyIdleAndDoesNotStarve(t *testing.T) {
	c := newContentionTest(t)
	first, wide, passing, behind := c.request("a", "*"), c.request("a", "b"), c.request("b", "*"), c.request("a", "*")
	c.want(line.Waits, wide, behind)
	c.want(line.Runs, passing, c.request("?a", "?b", "*"))
	c.leave(first, c.now)
	c.want(line.Runs, wide)
	c.want(line.Waits, behind)
}

func TestCalmKeysAreForgotten(t *testing.T) {
	c := newContentionTest(t)
	c.crowd("stock", "*")
	for range 3 * calmKeys {
		c.leave(c.request("*", "*"), c.now)
	}
	if c.wantLastAgent("stock", c.request("stock", "*")); len(c.keys) > 2*calmKeys {
		t.Errorf("%d keys are remembered", len(c.keys))
	}
}

// The arbiter answers at once if it has no waiting request of a node. So the node would call it in a loop until the ticket has left.
func TestOutdatedTicketIsNoReasonToCallTheArbiter(t *testing.T) {
	c := newContentionTest(t)
	c.setSession(true, c.now)
	c.request("a", "b")
	c.request("a", "b")
	third := c.request("a", "b")
	if u, wait := c.nextUpdate(c.now); wait > 0 || len(u.Arrived) != 1 {
		t.Fatalf("the first update is %+v, after %v", u, wait)
	}
	c.startWave(arbiter.Answer{Turns: []arbiter.Turn{{Number: third.number, Verdict: arbiter.Outdated}}}, c.now)
	if u, wait := c.nextUpdate(c.now); wait == 0 {
		t.Errorf("the update %+v is due", u)
	}
}

func TestLinesTakeOverFromTheArbiter(t *testing.T) {
	c := newContentionTest(t)
	c.setSession(true, c.now)
	first, second := c.request("a", "b"), c.request("a", "b")
	third, fourth := c.request("a", "b"), c.request("a", "b")
	c.leave(first, c.now)
	c.leave(second, c.now)
	c.nextUpdate(c.now)
	c.want(line.Waits, third, fourth)
	c.setSession(false, c.now)
	c.want(line.Runs, third)
	c.want(line.Waits, fourth)
	c.setSession(true, c.now)
	c.leave(third, c.now)
	if u, _ := c.nextUpdate(c.now); len(u.Arrived) != 1 || u.Arrived[0].Number != fourth.number || len(u.Ended) > 0 {
		t.Errorf("the next session begins with %+v", u)
	}
}
