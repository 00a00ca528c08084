package readindex_test

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// atDistances sets round trips in milliseconds. A tick is 10 ms.
func (s *fixture) atDistances(millis map[ring.NodeID]time.Duration) {
	for id := range millis {
		millis[id] *= time.Millisecond
	}
	s.reads.SetRoundTrips(millis, 10*time.Millisecond)
}

func TestFastestMajorityIsAsked(t *testing.T) {
	type distances = map[ring.NodeID]time.Duration
	for name, c := range map[string]struct {
		voters, outgoing, want []ring.NodeID
		millis                 distances
	}{
		"three voters":       {[]ring.NodeID{1, 2, 3}, nil, []ring.NodeID{1}, distances{1: 1, 3: 90}},
		"equally near":       {[]ring.NodeID{1, 2, 3}, nil, []ring.NodeID{3}, distances{1: 80, 3: 90}},
		"five voters":        {[]ring.NodeID{1, 2, 3, 4, 5}, nil, []ring.NodeID{1, 5}, distances{1: 30, 3: 90, 4: 90, 5: 1}},
		"two configurations": {[]ring.NodeID{2, 3, 5}, []ring.NodeID{1, 2, 3}, []ring.NodeID{1, 5}, distances{1: 1, 3: 90, 5: 20}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFixture(t)
			state := leading(1, c.voters...)
			state.Outgoing = voters(c.outgoing...)
			s.update(state)
			s.follow(1, term, 1, 3, 4, 5)
			s.atDistances(c.millis)
			s.read(1, "r")
			s.respond(s.wantAsked("a read", c.want...)...)
			s.wantServed("by the near ones", "r")
			if rest, ok := s.reads.ReadAll("all"); !ok || len(rest) > 0 {
				t.Fatalf("ReadAll: %v, %t", rest, ok)
			}
			s.wantAsked("a read of all groups", c.want...)
		})
	}
}

// A request to a far node for one group must not make another group wait for it.
func TestFarNodeThatIsAskedAnywayDoesNotCount(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.update(leading(2, 2, 3))
	s.atDistances(map[ring.NodeID]time.Duration{1: 1, 3: 90})
	s.read(2, "far")
	s.read(1, "near")
	s.wantAsked("both reads", 1, 3)
}

func TestNearNodeIsUsedAgainAfterAFailure(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.atDistances(map[ring.NodeID]time.Duration{1: 1, 3: 200})
	s.read(1, "r")
	s.fail(s.wantAsked("at first", 1)...)
	far := s.wantAsked("after the failure", 3)
	s.tick(20)
	s.wantAsked("within the round trip of the far node")
	s.respond(far...)
	s.wantServed("by the far node", "r")

	s.atDistances(map[ring.NodeID]time.Duration{1: 1, 3: 200})
	s.respond(s.wantAsked("without a read", 1)...)
	if rest, _ := s.reads.ReadAll("all"); len(rest) != 1 {
		t.Errorf("the group needs a Read to renew its claim at the near node, but ReadAll leaves out %v", rest)
	}
	s.read(1, "next")
	s.wantAsked("the next read", 1)
}
