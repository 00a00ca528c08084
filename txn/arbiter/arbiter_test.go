package arbiter

import (
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/txn/line"
)

// bench steps an arbiter by a clock of its own.
type bench struct {
	*testing.T
	*Arbiter
	now time.Time
	seq map[ring.NodeID]uint64
}

func newBench(t *testing.T) *bench {
	return &bench{T: t, Arbiter: New(sched.System{}), now: time.Unix(1, 0), seq: make(map[ring.NodeID]uint64)}
}

// writes returns a request whose keys are the letters of keys.
func writes(number uint64, keys string) Request {
	r := Request{Number: number}
	for _, k := range keys {
		r.Keys = append(r.Keys, Key(k))
	}
	return r
}

func (b *bench) send(node ring.NodeID, ended []uint64, arrived ...Request) *call {
	b.Helper()
	c, _, err := b.open(node, Update{Seq: b.seq[node], Arrived: arrived, Ended: ended}, b.now)
	if err != nil {
		b.Fatal(err)
	}
	b.seq[node]++
	return c
}

// timeOut lets the time of a call run out.
func (b *bench) timeOut(c *call) *call {
	b.now = b.now.Add(line.MaxWave)
	b.finish(c, b.now)
	return c
}

func (b *bench) want(c *call, turns ...Turn) {
	b.Helper()
	if open := c.session.call == c; open || !slices.Equal(c.answer.Turns, turns) {
		b.Fatalf("the call is open: %t, with the turns %v; want %v", open, c.answer.Turns, turns)
	}
}

func (b *bench) wantOpen(c *call) {
	b.Helper()
	if c.session.call != c {
		b.Fatalf("the call has got %v", c.answer.Turns)
	}
}

func TestWaveStartsWhenThePreviousOneHasEnded(t *testing.T) {
	b := newBench(t)
	b.want(b.send(1, nil, writes(1, "ab"), writes(2, "bc"), writes(3, "d")), Turn{1, Start}, Turn{3, Start})
	other := b.send(2, nil, writes(1, "c"), writes(2, "e"))
	b.wantOpen(other)
	b.want(b.send(1, []uint64{1, 3}), Turn{2, Start})
	b.want(other, Turn{2, Start})
}

func TestSlowRequestDelaysOneWaveAndKeepsItsKeysBriefly(t *testing.T) {
	b := newBench(t)
	b.want(b.send(1, nil, writes(1, "a")), Turn{1, Start})
	b.want(b.timeOut(b.send(2, nil, writes(1, "a"), writes(2, "b"))), Turn{2, Start})
	b.want(b.send(2, []uint64{2}, writes(3, "b")), Turn{3, Start})
	b.want(b.timeOut(b.send(2, []uint64{3})))
	b.now = b.now.Add(line.MinPatience)
	b.want(b.send(2, nil), Turn{1, Start})
}

// waveOfTwoNodes starts a wave in which node 1 writes a and node 2 writes b, after a request that has written the given keys.
func waveOfTwoNodes(t *testing.T, earlier string) *bench {
	b := newBench(t)
	b.want(b.send(1, nil, writes(1, earlier)), Turn{1, Start})
	other := b.send(2, nil, writes(1, "b"))
	b.want(b.send(1, []uint64{1}, writes(2, "a")), Turn{2, Start})
	b.want(other, Turn{1, Start})
	return b
}

func TestWaveWaitsBrieflyForItsSlowRequests(t *testing.T) {
	for earlier, wait := range map[string]time.Duration{"ab": 8 * time.Millisecond, "ac": time.Millisecond} {
		b := waveOfTwoNodes(t, earlier)
		b.now = b.now.Add(4 * time.Millisecond)
		next := b.send(1, []uint64{2}, writes(3, "a"))
		b.finish(next, b.now.Add(wait-1))
		b.wantOpen(next)
		b.finish(next, b.now.Add(wait))
		b.want(next, Turn{3, Start})
	}
}

// The requests of node 1 are a family of their own, and are faster. The next request of node 3 still waits for the other one of its family.
func TestFamilyKeepsItsWaveBesideAFasterOne(t *testing.T) {
	b := newBench(t)
	b.want(b.send(3, nil, writes(1, "bc")), Turn{1, Start})
	fast, slow := b.send(1, nil, writes(1, "a")), b.send(2, nil, writes(1, "b"))
	b.want(b.send(3, []uint64{1}, writes(2, "c")), Turn{2, Start})
	b.want(fast, Turn{1, Start})
	b.want(slow, Turn{1, Start})
	b.now = b.now.Add(4 * time.Millisecond)
	next := b.send(3, []uint64{2}, writes(3, "c"))
	fast = b.send(1, []uint64{1}, writes(2, "a"))
	b.now = b.now.Add(time.Millisecond)
	b.finish(fast, b.now)
	b.want(fast, Turn{2, Start})
	b.want(next)
	next = b.send(3, nil)
	b.send(2, []uint64{1})
	b.finish(next, b.now)
	b.want(next, Turn{3, Start})
}

// A node has one call at a time, so it could not report the end.
func TestWaveDoesNotWaitForANodeThatHasCalled(t *testing.T) {
	b := waveOfTwoNodes(t, "ab")
	b.now = b.now.Add(time.Millisecond)
	b.wantOpen(b.send(2, nil, writes(2, "b")))
	b.want(b.send(1, []uint64{2}, writes(3, "a")), Turn{3, Start})
}

func TestWaitingRequestKeepsNoKeyIdleAndDoesNotStarve(t *testing.T) {
	b := newBench(t)
	b.want(b.send(1, nil, writes(1, "a"), writes(2, "ab"), writes(3, "b"), writes(4, "a")), Turn{1, Start}, Turn{3, Start})
	b.want(b.timeOut(b.send(1, []uint64{1})), Turn{2, Start})
	b.want(b.timeOut(b.send(1, []uint64{3}, writes(5, "b"))))
	b.want(b.timeOut(b.send(1, []uint64{2})), Turn{4, Start}, Turn{5, Start})
}

func TestRequestsOfASilentNodeGetNoTurns(t *testing.T) {
	b := newBench(t)
	b.want(b.send(1, nil, writes(1, "a"), writes(2, "ab"), writes(3, "ac")), Turn{1, Start})
	b.now = b.now.Add(maxSilence)
	b.want(b.send(2, nil, writes(1, "abc")), Turn{1, Start})
	if _, _, err := b.open(1, Update{Seq: b.seq[1]}, b.now); !errors.Is(err, ErrNoSession) {
		t.Errorf("the silent node returns: %v", err)
	}
}

func TestNewSessionEndsTheOldOne(t *testing.T) {
	b := newBench(t)
	b.want(b.send(1, nil, writes(1, "a"), writes(2, "a")), Turn{1, Start})
	if _, _, err := b.open(1, Update{Seq: 2}, b.now); !errors.Is(err, ErrNoSession) {
		t.Errorf("after a lost update: %v", err)
	}
	old := b.send(1, nil)
	b.seq[1] = 0
	b.want(b.send(1, nil, writes(1, "a")), Turn{1, Start})
	b.want(old)
}

func TestRequestIsOutdatedOnlyByAKeyThatItCompares(t *testing.T) {
	b := newBench(t)
	loser, bystander := writes(2, "ab"), writes(3, "ca")
	loser.Compared, bystander.Compared = 1, 1
	b.want(b.send(1, nil, writes(1, "a"), loser, bystander), Turn{1, Start})
	b.want(b.send(1, []uint64{1}), Turn{2, Outdated}, Turn{3, Start})
}

// Nodes call in any order. Each request gets one turn, none starts beside an older one with the same key, and nothing is left.
func TestEachRequestGetsATurnOfItsOwn(t *testing.T) {
	seed.Check(t, func(r *rapid.T) {
		b := newBench(t)
		keys := rapid.SliceOfN(rapid.SampledFrom([]Key{1, 2, 3, 4, 5}), 1, 3)
		unsent := make(map[ring.NodeID][]Request)
		all := make(map[uint64]Request)
		for n := range uint64(rapid.IntRange(1, 20).Draw(r, "requests")) {
			node := ring.NodeID(rapid.IntRange(1, 3).Draw(r, "node"))
			all[n] = Request{Number: n, Keys: keys.Draw(r, "keys")}
			unsent[node] = append(unsent[node], all[n])
		}
		calls := make(map[ring.NodeID]*call)
		var arrived []uint64                    // in order, until their nodes end them
		startedAt := make(map[uint64]time.Time) // of those whose answers have come
		checkStarts := func() {
			for _, c := range calls {
				for _, turn := range c.answer.Turns {
					startedAt[turn.Number] = c.answer.At
				}
			}
			for i, younger := range arrived {
				for _, older := range arrived[:i] {
					first, olderRuns := startedAt[older]
					second, youngerRuns := startedAt[younger]
					shares := slices.ContainsFunc(all[older].Keys, func(k Key) bool { return slices.Contains(all[younger].Keys, k) })
					if shares && olderRuns && youngerRuns && !second.Before(first) {
						r.Fatalf("request %d has started beside the older request %d", younger, older)
					}
				}
			}
		}
		for step := 0; len(all) > 0; step++ {
			if step > 200 {
				r.Fatalf("%v get no turn", all)
			}
			node := ring.NodeID(step%3 + 1)
			if step < 10 {
				node = ring.NodeID(rapid.IntRange(1, 3).Draw(r, "caller"))
			}
			var ended []uint64
			if c := calls[node]; c != nil {
				b.timeOut(c)
				checkStarts()
				for _, turn := range c.answer.Turns {
					if _, open := all[turn.Number]; !open {
						r.Fatalf("request %d has a second turn", turn.Number)
					}
					ended = append(ended, turn.Number)
					delete(all, turn.Number)
				}
			}
			arrived = slices.DeleteFunc(arrived, func(number uint64) bool { return slices.Contains(ended, number) })
			for _, request := range unsent[node] {
				arrived = append(arrived, request.Number)
			}
			b.now = b.now.Add(time.Microsecond) // so that no two waves have the same time
			calls[node] = b.send(node, ended, unsent[node]...)
			unsent[node] = nil
		}
		b.startWave(b.now)
		for k, l := range b.keys {
			if l.Len() > 0 {
				r.Fatalf("%d requests are left in the line of key %d", l.Len(), k)
			}
		}
	})
}

func FuzzMessages(f *testing.F) {
	f.Add((&Update{Seq: 7, Arrived: []Request{{Number: 1, Keys: []Key{1 << 31, 2}, Compared: 1}}, Ended: []uint64{3}}).Encode())
	f.Add((&Answer{At: time.Unix(1, 0), Turns: []Turn{{1, Outdated}}}).Encode())
	f.Fuzz(func(t *testing.T, message []byte) {
		if u, err := DecodeUpdate(message); err == nil {
			if again, err := DecodeUpdate(u.Encode()); err != nil || !reflect.DeepEqual(u, again) {
				t.Errorf("%+v returns as %+v, %v", u, again, err)
			}
		}
		if a, err := DecodeAnswer(message); err == nil {
			if again, err := DecodeAnswer(a.Encode()); err != nil || !reflect.DeepEqual(a, again) {
				t.Errorf("%+v returns as %+v, %v", a, again, err)
			}
		}
	})
}
