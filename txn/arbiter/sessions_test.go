package arbiter

import (
	"errors"
	"testing"
)

// The arbiter stalls. A node gives up the first call of one session, and begins the next. Both calls then run, the older one last.
// The node must get a turn for its waiting request, or an error that makes it begin again.
func TestLateFirstUpdateLosesNoRequest(t *testing.T) {
	b := newBench(t)
	b.want(b.send(1, nil, writes(7, "a"), writes(8, "a")), Turn{7, Start})
	if _, _, err := b.open(1, Update{Seq: 8 << CountBits}, b.now); err != nil { // of the session that the node has given up
		return
	}
	ended := []uint64{7}
	for seq := uint64(1); seq <= 100; seq++ {
		c, done, err := b.open(1, Update{Seq: seq, Ended: ended}, b.now)
		if errors.Is(err, ErrNoSession) {
			return
		}
		if ended = nil; !done {
			b.timeOut(c)
		}
		if len(c.answer.Turns) > 0 {
			return
		}
	}
	t.Error("100 calls were answered without a turn and without an error; request 8 still waits at its node")
}

// Abandoned sessions leave late updates of all kinds. The node gets an error, and its next session works.
func TestLateUpdatesEndTheSession(t *testing.T) {
	const live, dead, next = 7 << CountBits, 8 << CountBits, 9 << CountBits
	for name, c := range map[string]struct {
		live, next uint64
		late       []uint64
	}{
		"a first update":        {live, next, []uint64{dead}},
		"several first updates": {live, next, []uint64{dead, dead, dead}},
		"a second update":       {live, next, []uint64{dead + 1, dead}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.seq[1] = c.live
			b.want(b.send(1, nil, writes(7, "a"), writes(8, "a")), Turn{7, Start})
			for _, seq := range c.late {
				_, _, _ = b.open(1, Update{Seq: seq}, b.now)
			}
			if _, _, err := b.open(1, Update{Seq: b.seq[1], Ended: []uint64{7}}, b.now); !errors.Is(err, ErrNoSession) {
				t.Fatalf("the second update returns %v", err)
			}
			b.seq[1] = c.next
			b.want(b.timeOut(b.send(1, nil, writes(8, "a"), writes(9, "a"))), Turn{8, Start})
			b.want(b.send(1, []uint64{8}), Turn{9, Start})
		})
	}
}
