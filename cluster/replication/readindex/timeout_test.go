package readindex_test

import (
	"slices"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/ring"
)

// runWithLatency lets each response take some ticks until no read is pending. Dead nodes do not answer.
func (s *fixture) runWithLatency(takes, limit int, dead ...ring.NodeID) (ticks int) {
	type due struct {
		at  int
		ask readindex.OutgoingRequest
	}
	var under []due
	for now := 0; now <= limit; now++ {
		for len(under) > 0 && under[0].at <= now {
			s.respond(under[0].ask)
			under = under[1:]
		}
		for _, a := range s.requests() {
			if !slices.Contains(dead, a.To) {
				under = append(under, due{now + takes, a})
			}
		}
		if s.reads.Pending() == 0 {
			return now
		}
		s.tick(1)
	}
	return limit + 1
}

func TestSlowAnswersSucceed(t *testing.T) {
	for _, takes := range []int{1, 2, 3, 10, 100} {
		s := lead(t, 1, 1, 2, 3)
		s.read(1, "r")
		if ticks := s.runWithLatency(takes, 1000); ticks > 6*takes+1 {
			t.Errorf("a read takes %d ticks where answers take %d", ticks, takes)
		}
		s.read(1, "next") // the timeout has adapted
		if ticks := s.runWithLatency(takes, 1000); ticks > takes {
			t.Errorf("the next read takes %d ticks where answers take %d", ticks, takes)
		}
		s.wantServed("after slow answers", "r", "next")
	}
}

// However long a node once took to answer, its timeout stays bounded.
func TestTimeoutIsBounded(t *testing.T) {
	s := lead(t, 1, 1, 2)
	s.read(1, "r")
	for range 300 {
		s.requests() // without a response
		s.tick(1)
	}
	late := s.requests()
	for len(late) == 0 {
		s.tick(1)
		late = s.requests()
	}
	s.tick(250)
	s.respond(late...)
	s.wantServed("after an answer just in time", "r")
	s.read(1, "next")
	s.wantAsked("the next read", 1)
	s.tick(256)
	s.wantAsked("after 256 ticks", 1)
}

// If responses have been slow lately, other nodes are asked before the timeout.
func TestOthersAreAskedBeforeTimeout(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.read(1, "slow")
	s.runWithLatency(100, 1000)
	s.read(1, "r") // 3 is not silent now, and may take 200 ticks
	s.wantAsked("first", 3)
	s.tick(15)
	s.wantAsked("not yet")
	s.tick(1)
	s.respond(s.wantAsked("then", 1)...)
	s.wantServed("by the other", "slow", "r")
}

// Canceled reads cause no requests and are not counted.
func TestCanceledReads(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.read(1, "gone")
	s.reads.Cancel(func(tag readindex.Tag) bool { return tag == "gone" })
	s.wantAsked("no read is pending")
	s.read(1, "gone too")
	s.read(1, "kept")
	s.reads.Cancel(func(tag readindex.Tag) bool { return tag == "gone too" })
	if n := s.reads.Pending(); n != 1 {
		t.Errorf("%d wait, want 1", n)
	}
	s.respond(s.wantAsked("one waits", 3)...)
	s.wantServed("the one", "kept")
}

// A node that once did not answer in time is as good as any other such node. The tracker must not always ask the dead one
// instead.
func TestDeadNodeIsNotPreferred(t *testing.T) {
	for _, c := range []struct {
		name   string
		voters []ring.NodeID
		dead   []ring.NodeID
	}{
		{"one of three", []ring.NodeID{1, 2, 3}, []ring.NodeID{3}},
		{"the other of three", []ring.NodeID{1, 2, 3}, []ring.NodeID{1}},
		{"two of five", []ring.NodeID{1, 2, 3, 4, 5}, []ring.NodeID{3, 4}},
		{"another two of five", []ring.NodeID{1, 2, 3, 4, 5}, []ring.NodeID{3, 5}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := lead(t, 1, c.voters...)
			s.read(1, "r")
			for asks := s.requests(); len(asks) > 0; asks = s.requests() { // a hiccup of the whole network
				s.fail(asks...)
			}
			s.tick(1)
			if ticks := s.runWithLatency(1, 1000, c.dead...); ticks > 10 {
				t.Errorf("not served after %d ticks", ticks)
			}
			s.wantServed("with a living majority", "r")
		})
	}
}

// A node that loses messages is asked only if the other one does not answer.
func TestAskLast(t *testing.T) {
	for last, first := range map[ring.NodeID]ring.NodeID{1: 3, 3: 1} {
		s := lead(t, 1, 1, 2, 3)
		s.reads.AskLast([]ring.NodeID{last})
		s.read(1, "r")
		s.fail(s.wantAsked("at first", first)...)
		s.respond(s.wantAsked("after the failure", last)...)
		s.wantServed("by the last one", "r")
	}
}
