package service_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/service"
)

// keys of different partitions.
func (g *groups) apart(n int) []string {
	var keys []string
	var seen []ring.PartitionID
	for i := 0; len(keys) < n; i++ {
		key := fmt.Sprintf("key/%d", i)
		if p := g.ring.Partition([]byte(key)); !slices.Contains(seen, p) {
			seen, keys = append(seen, p), append(keys, key)
		}
	}
	return keys
}

// together returns n other keys of the partition of key.
func (g *groups) together(key string, n int) []string {
	var keys []string
	for i := 0; len(keys) < n; i++ {
		other := fmt.Sprintf("%s/%d", key, i)
		if g.ring.Partition([]byte(other)) == g.ring.Partition([]byte(key)) {
			keys = append(keys, other)
		}
	}
	return keys
}

func put(key, value string) command.TxnOp {
	return command.TxnOp{Kind: command.OpPut, Key: []byte(key), Value: []byte(value)}
}

func get(key string) command.TxnOp { return command.TxnOp{Kind: command.OpGet, Key: []byte(key)} }

func add(key string, by int64) command.TxnOp {
	lowest := int64(0)
	return command.TxnOp{Kind: command.OpAdd, Key: []byte(key), By: by, Min: &lowest}
}

func value(key, want string) command.TxnCondition {
	return command.TxnCondition{Test: command.TestValue, Key: []byte(key), Value: []byte(want)}
}

var protocols = map[string]command.Protocol{"auto": command.Auto, "2pc": command.TwoPhase, "3pc": command.ThreePhase}

func TestCommitsOverSeveralPartitions(t *testing.T) {
	for name, protocol := range protocols {
		testnet.Run(t, name, func(t *testing.T) {
			g := newGroups(t)
			s := g.start(1, 1)
			defer s.Close()
			k := g.apart(3)
			g.put(k[0], "100")
			o, err := s.Transact(t.Context(), &txn.Request{
				If:   []command.TxnCondition{value(k[0], "100")},
				Then: []command.TxnOp{add(k[0], -30), add(k[1], 30), put(k[2], "paid"), get(k[1])}, Protocol: protocol,
			})
			if err != nil {
				t.Fatal(err)
			}
			if o.Decision != command.DecideThen || o.Protocol != protocol || len(o.Participants) != 3 || len(o.Results) != 4 {
				t.Errorf("outcome %+v", o)
			}
			if string(o.Results[3].Value) != "30" || o.Results[3].Version != o.Results[1].Version {
				t.Errorf("its own add is read as %+v", o.Results[3])
			}
			g.eventually("not applied", func() bool { return g.get(k[0]) == "70" && g.get(k[1]) == "30" && g.get(k[2]) == "paid" })
			if st, err := s.TxnStatus(t.Context(), o.ID); err != nil || st != txn.StatusCommitted {
				t.Errorf("status %v, %v", st, err)
			}
		})
	}
}

func TestOnePartitionIsOneEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		o, err := s.Transact(t.Context(), &txn.Request{Then: []command.TxnOp{put("{a}1", "x"), put("{a}2", "y")}})
		if err != nil || o.Protocol != command.OnePhase || g.get("{a}2") != "y" {
			t.Fatalf("%+v, %v", o, err)
		}
		if g.applied[command.KindSingle] != 1 || g.applied[command.KindPrepare]+g.applied[command.KindCommit] != 0 {
			t.Errorf("applied %v", g.applied)
		}
	})
}

// TestLastAgent checks that a contended group decides the transactions that follow a conflict,
// unless it is turned off. A request that names 2pc must be able to abort at its deadline, so it has none.
func TestLastAgent(t *testing.T) {
	for name, c := range map[string]struct {
		protocol command.Protocol
		off      bool
		want     bool
	}{
		"turned off": {off: true},
		"2pc":        {protocol: command.TwoPhase},
		"on":         {want: true},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			g := newGroups(t)
			s := g.startWith(1, 1, service.Config{NoLastAgents: c.off})
			k := g.apart(2)
			g.put(k[0], "100")
			var other atomic.Uint64 // a transaction that holds a lock on the stock until the next one makes its second attempt
			g.refuse = func(_ ring.PartitionID, cmd *command.Command) error {
				if cmd.Txn.Attempt == 2 {
					g.abandon(other.Load(), k[0])
				}
				return nil
			}
			orders := g.together(k[1], 40)
			for _, order := range orders {
				g.leave(other.Add(1), k[0], k[1])
				o, err := s.Transact(t.Context(), &txn.Request{
					Then: []command.TxnOp{add(k[0], -1), put(order, "new")}, Protocol: c.protocol,
				})
				if err != nil || o.Protocol != cmp.Or(c.protocol, command.Auto) {
					t.Fatalf("%s: %+v, %v", order, o, err)
				}
			}
			s.Close()
			if last := g.get(orders[39]); g.get(k[0]) != "60" || last != "new" {
				t.Errorf("the stock is %s, the last order %s", g.get(k[0]), last)
			}
			if n := g.applied[command.KindSingle]; (n > 0) != c.want {
				t.Errorf("%d entries of last agents", n)
			}
		})
	}
}

// TestTheLargestFitsOnePartition checks that only keys and values count for the size limit, also if all are in one partition.
func TestTheLargestFitsOnePartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		largest := func(more int) *txn.Request {
			r := &txn.Request{IdempotencyKey: &command.IdempotencyKey{Hash: [16]byte{1, byte(more)}}}
			left := command.MaxTxnBytes + more
			for i := 0; left > 0; i++ {
				key := fmt.Sprintf("{a}%04d", i)
				value := min(left-len(key), 1<<20)
				r.Then = append(r.Then, put(key, strings.Repeat("v", value)))
				left -= len(key) + value
			}
			return r
		}
		if _, err := s.Transact(t.Context(), largest(0)); err != nil {
			t.Errorf("the largest: %v", err)
		}
		if _, err := s.Transact(t.Context(), largest(1)); !errors.Is(err, txn.ErrTooLarge) {
			t.Errorf("a byte more: %v", err)
		}
	})
}

func TestNothingIsDone(t *testing.T) {
	for name, request := range map[string]func(k []string) *txn.Request{
		"false condition": func(k []string) *txn.Request {
			return &txn.Request{If: []command.TxnCondition{value(k[0], "11")}, Then: []command.TxnOp{put(k[0], "x"), put(k[1], "x")}}
		},
		"broken bound": func(k []string) *txn.Request {
			return &txn.Request{Then: []command.TxnOp{add(k[0], -11), add(k[1], 11)}}
		},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			g := newGroups(t)
			s := g.start(1, 1)
			defer s.Close()
			k := g.apart(2)
			g.put(k[0], "10")
			o, err := s.Transact(t.Context(), request(k))
			if err != nil || o.Decision != command.DecideNothing || len(o.Failed) != 1 || string(o.Failed[0].Key) != k[0] {
				t.Fatalf("%+v, %v", o, err)
			}
			if g.get(k[0]) != "10" || g.get(k[1]) != "(absent)" {
				t.Errorf("changed to %s, %s", g.get(k[0]), g.get(k[1]))
			}
			g.eventually("status is not aborted", func() bool {
				st, err := s.TxnStatus(t.Context(), o.ID)
				return err == nil && st == txn.StatusAborted
			})
		})
	}
}

func TestReadOnlyWritesNoEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		k := g.apart(2)
		g.put(k[0], "a")
		o, err := s.Transact(t.Context(), &txn.Request{
			If: []command.TxnCondition{value(k[0], "a")}, Then: []command.TxnOp{get(k[1]), get(k[0])},
		})
		if err != nil || o.ID == "" || len(o.Results) != 2 || o.Results[0].Exists || string(o.Results[1].Value) != "a" {
			t.Fatalf("%+v, %v", o, err)
		}
		if _, err := s.TxnStatus(t.Context(), o.ID); !errors.Is(err, txn.ErrNotFound) {
			t.Errorf("status of a read: %v", err)
		}
		if len(g.applied) != 1 { // the put
			t.Errorf("applied %v", g.applied)
		}
	})
}

// TestReadsOfTooMuch checks that too large results give ErrTooLarge. Conditions return no values, so they may be on large items.
func TestReadsOfTooMuch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		var many, again txn.Request
		exist := txn.Request{Then: []command.TxnOp{get("{one}/0")}}
		for i := range 9 {
			key := fmt.Sprintf("{one}/%d", i)
			g.put(key, strings.Repeat("v", 1<<20))
			many.Then = append(many.Then, get(key))
			again.Then = append(again.Then, get("{one}/0"))
			exist.If = append(exist.If, command.TxnCondition{Test: command.TestExists, Key: []byte(key)})
		}
		for name, r := range map[string]*txn.Request{"nine values": &many, "one value nine times": &again} {
			if _, err := s.Transact(t.Context(), r); !errors.Is(err, txn.ErrTooLarge) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if o, err := s.Transact(t.Context(), &exist); err != nil || o.Decision != command.DecideThen || len(o.Results) != 1 {
			t.Errorf("nine conditions: %+v, %v", o, err)
		}
	})
}

// TestAtRestNothingIsKept checks I13: groups that get no more commands get the watermark too.
func TestAtRestNothingIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		k := g.apart(4)
		for i := range uint64(40) {
			_, err := s.Transact(t.Context(), &txn.Request{Then: []command.TxnOp{put(k[i%4], "x"), put(k[(i+1)%4], "y")}})
			if err != nil {
				t.Fatal(err)
			}
		}
		for _, key := range k {
			g.put(key, "z") // no lock is left
		}
		g.eventually("records are left", func() bool { return g.forgotten(k, command.TxnID{Node: 1, Incarnation: 1, Seq: 40}) })
	})
}

// TestFewCommandsCarryMarks checks that most commands have no watermark, because each costs a write on every replica.
func TestFewCommandsCarryMarks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		k := g.apart(2)
		const transactions = 64
		commands, marks := 0, 0
		g.mu.Lock()
		g.refuse = func(_ ring.PartitionID, c *command.Command) error {
			g.mu.Lock()
			defer g.mu.Unlock()
			if c.Kind != command.KindWatermark {
				commands++
				marks += int(min(c.Txn.Watermark, 1))
			}
			return nil
		}
		g.mu.Unlock()
		for range transactions {
			if _, err := s.Transact(t.Context(), &txn.Request{Then: []command.TxnOp{put(k[0], "x"), put(k[1], "y")}}); err != nil {
				t.Fatal(err)
			}
		}
		g.eventually("records are left", func() bool { return g.forgotten(k, command.TxnID{Node: 1, Incarnation: 1, Seq: transactions}) })
		g.mu.Lock()
		defer g.mu.Unlock()
		if marks == 0 || marks > commands/8 {
			t.Errorf("%d of %d commands carried a mark", marks, commands)
		}
	})
}

var errLost = errors.New("lost")

// TestAnotherNodeFinishes stops a coordinator between its prepares and its commits.
func TestAnotherNodeFinishes(t *testing.T) {
	for name, protocol := range protocols {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGroups(t)
				dying, other := g.start(1, 1), g.start(2, 1)
				defer other.Close()
				k := g.apart(3)
				g.refuse = func(_ ring.PartitionID, c *command.Command) error {
					if c.Txn.ID.Node == 1 && c.Kind != command.KindPrepare && c.Kind != command.KindRefuse && c.Kind != command.KindInquire {
						return errLost
					}
					return nil
				}
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				defer cancel()
				_, _ = dying.Transact(ctx, &txn.Request{Then: []command.TxnOp{put(k[0], "x"), put(k[1], "x"), put(k[2], "x")}, Protocol: protocol})
				open := g.open()
				if len(open) != 3 {
					t.Fatalf("%d groups are in doubt", len(open))
				}
				g.mu.Lock()
				delete(g.nodes, 1)
				g.refuse = nil
				g.mu.Unlock()
				var closing sync.WaitGroup
				closing.Go(dying.Close) // it cannot reach the groups any more
				defer closing.Wait()
				other.ReportInDoubt(open[0])
				g.eventually("still in doubt", func() bool { return len(g.open()) == 0 })
				values := []string{g.get(k[0]), g.get(k[1]), g.get(k[2])}
				if values[0] != values[1] || values[1] != values[2] {
					t.Errorf("half done: %v", values)
				}
				if protocol == command.Auto && values[0] != "x" {
					t.Errorf("three votes are a commit, but %v", values)
				}
			})
		})
	}
}

// TestSameTokenOnce sends one request with an idempotency key to many nodes at the same time.
func TestSameTokenOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := []interface {
			Transact(ctx context.Context, r *txn.Request) (*txn.Outcome, error)
		}{}
		for i := range 3 {
			node := g.start(1+uint32ID(i), 1)
			defer node.Close()
			s = append(s, node)
		}
		k := g.apart(2)
		g.put(k[0], "100")
		token := &command.IdempotencyKey{Hash: [16]byte{1}, BodyHash: [32]byte{2}}
		var wg sync.WaitGroup
		var mu sync.Mutex
		ids := make(map[string]int)
		for i := range 30 {
			wg.Go(func() {
				for {
					o, err := s[i%3].Transact(t.Context(), &txn.Request{Then: []command.TxnOp{add(k[0], -1), add(k[1], 1)}, IdempotencyKey: token})
					if errors.Is(err, txn.ErrInFlight) || errors.Is(err, txn.ErrConflict) {
						time.Sleep(time.Millisecond) // virtual time passes only while all goroutines wait
						continue
					}
					if err != nil {
						t.Errorf("transact: %v", err)
						return
					}
					mu.Lock()
					ids[o.ID+strconv.Quote(string(o.Results[0].Value))]++
					mu.Unlock()
					return
				}
			})
		}
		wg.Wait()
		if len(ids) != 1 {
			t.Errorf("answers %v", ids)
		}
		g.eventually("not applied", func() bool { return g.get(k[0]) == "99" && g.get(k[1]) == "1" })
		_, err := s[0].Transact(t.Context(), &txn.Request{Then: []command.TxnOp{put(k[0], "x")}, IdempotencyKey: &command.IdempotencyKey{Hash: token.Hash, BodyHash: [32]byte{3}}})
		if !errors.Is(err, txn.ErrIdempotencyKeyReused) {
			t.Errorf("another body: %v", err)
		}
	})
}

// TestSweepsDeadIncarnations checks R11, with a transaction in doubt of a dead incarnation.
func TestSweepsDeadIncarnations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		k := g.apart(2)
		g.leave(5, k[0], k[1])
		if len(g.open()) != 1 {
			t.Fatal("nothing is in doubt")
		}
		s := g.start(1, 1)
		defer s.Close()
		g.mu.Lock()
		g.dead = append(g.dead, deadIncarnations(7, 2))
		g.mu.Unlock()
		g.eventually("not swept", func() bool {
			g.mu.Lock()
			defer g.mu.Unlock()
			return len(g.swept) == 1
		})
		if len(g.open()) != 0 || !g.gone(command.TxnID{Node: 7, Incarnation: 1, Seq: 5}) || g.get(k[0]) != "(absent)" {
			t.Errorf("%d in doubt, value %s", len(g.open()), g.get(k[0]))
		}
	})
}

// TestSweepsItsOwnPast removes an earlier incarnation of the same node. Close and Forget must not carry the current watermark.
func TestSweepsItsOwnPast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 3)
		defer s.Close()
		g.mu.Lock()
		g.dead = append(g.dead, deadIncarnations(1, 3))
		g.mu.Unlock()
		g.eventually("not swept", func() bool {
			g.mu.Lock()
			defer g.mu.Unlock()
			return len(g.swept) == 1
		})
	})
}

// TestLostCommandTellsNothing checks that a watermark counts as applied only after a reply.
func TestLostCommandTellsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		k := g.apart(2)
		var mu sync.Mutex
		lost := make(map[ring.PartitionID]bool)
		g.mu.Lock()
		g.refuse = func(p ring.PartitionID, c *command.Command) error {
			mu.Lock()
			defer mu.Unlock()
			if c.Kind == command.KindWatermark && !lost[p] {
				lost[p] = true
				return errLost
			}
			return nil
		}
		g.mu.Unlock()
		if _, err := s.Transact(t.Context(), &txn.Request{Then: []command.TxnOp{put(k[0], "x"), put(k[1], "y")}}); err != nil {
			t.Fatal(err)
		}
		g.eventually("records are left", func() bool { return g.forgotten(k, command.TxnID{Node: 1, Incarnation: 1, Seq: 1}) })
		if mu.Lock(); len(lost) != 2 {
			t.Errorf("%d marks were lost", len(lost))
		}
		mu.Unlock()
	})
}

// TestNoLeaderInTime checks that a transaction that no leader has accepted by its deadline is aborted, not unknown.
func TestNoLeaderInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		g.mu.Lock()
		g.alone = true
		g.mu.Unlock()
		for n := 1; n <= 2; n++ {
			r := &txn.Request{Timeout: 300 * time.Millisecond}
			for _, k := range g.apart(n) {
				r.Then = append(r.Then, put(k, "x"))
			}
			if _, err := s.Transact(t.Context(), r); !errors.Is(err, txn.ErrUnavailable) {
				t.Errorf("%d partitions: %v", n, err)
			}
		}
	})
}
