package service_test

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/service"
)

func list(prefix string, limit uint32) command.TxnOp {
	return command.TxnOp{Kind: command.OpList, Key: []byte(prefix), Range: &command.Range{Limit: limit}}
}

func deleteRange(prefix string, limit uint32) command.TxnOp {
	return command.TxnOp{Kind: command.OpDeleteRange, Key: []byte(prefix), Range: &command.Range{Limit: limit}}
}

func atMost(prefix string, n uint32) command.TxnCondition {
	return command.TxnCondition{Test: command.TestCount, Key: []byte(prefix), Range: &command.Range{Max: n}}
}

// inRangeTest runs a test in virtual time, with two tags of different partitions.
func inRangeTest(t *testing.T, test func(t *testing.T, g *groups, s *service.Service, a, b string)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		k := g.apart(2)
		test(t, g, s, "{"+k[0]+"}", "{"+k[1]+"}")
	})
}

func TestRangesOfSeveralTags(t *testing.T) {
	for name, protocol := range protocols {
		t.Run(name, func(t *testing.T) {
			inRangeTest(t, func(t *testing.T, g *groups, s *service.Service, a, b string) {
				for _, key := range []string{a + "1", a + "2", b + "1", b + "2"} {
					g.put(key, "v")
				}
				r := &txn.Request{
					If: []command.TxnCondition{atMost(a, 2)}, Then: []command.TxnOp{list(b, 1), list(a, 9), deleteRange(b, 1), deleteRange(a, 0)},
					Protocol: protocol, IdempotencyKey: &command.IdempotencyKey{},
				}
				o, err := s.Transact(t.Context(), r)
				if err != nil {
					t.Fatal(err)
				}
				if res := o.Results; len(res[0].Items) != 1 || string(res[0].Items[0].Key) != b+"1" || len(res[1].Items) != 2 ||
					res[2].Deleted != 1 || res[3].Deleted != 2 {
					t.Errorf("results %+v", res)
				}
				<-time.After(time.Second) // until the response is stored
				again, err := s.Transact(t.Context(), r)
				if err != nil || !again.Replayed || !reflect.DeepEqual(again.Results, o.Results) {
					t.Errorf("repeated: %+v, %v", again, err)
				}
				if got := g.get(a+"2") + g.get(b+"1") + g.get(b+"2"); got != "(absent)(absent)v" {
					t.Errorf("left: %s", got)
				}
			})
		})
	}
}

func TestFailuresOfRanges(t *testing.T) {
	inRangeTest(t, func(t *testing.T, g *groups, s *service.Service, a, b string) {
		for i := range command.MaxRangeKeys + 1 {
			g.put(fmt.Sprint(a, i), "")
		}
		o, err := s.Transact(t.Context(), &txn.Request{If: []command.TxnCondition{atMost(b, 0), atMost(a, 2)}})
		if err != nil || len(o.Failed) != 1 || o.Failed[0].Index != 1 || o.Failed[0].Count() != 3 || string(o.Failed[0].Key) != a {
			t.Errorf("count: %+v, %v", o, err)
		}
		if g.applied[command.KindPrepare] != 2 {
			t.Errorf("counts did not use the log (T6): %v", g.applied)
		}
		o, err = s.Transact(t.Context(), &txn.Request{Then: []command.TxnOp{put(b, "v"), deleteRange(a, 0)}})
		want := []txn.Failure{{In: txn.InThen, Index: 1, Key: []byte(a), Range: true, Op: command.OpTooMany}}
		synctest.Wait()
		if err != nil || !reflect.DeepEqual(o.Failed, want) || g.get(b) != "(absent)" || g.get(a+"0") != "" {
			t.Errorf("delete: %+v, %v", o, err)
		}
	})
}

func TestRefusedRanges(t *testing.T) {
	inRangeTest(t, func(t *testing.T, g *groups, s *service.Service, a, b string) {
		_, err := s.Transact(t.Context(), &txn.Request{Then: []command.TxnOp{get(b), put(a+"1", "v"), list(a, 1)}})
		if bad, ok := errors.AsType[*command.RangeError](err); !ok || bad.Where() != "/then/2/prefix" {
			t.Errorf("a range after a write: %v", err)
		}
		_, err = s.Transact(t.Context(), &txn.Request{Then: slices.Repeat([]command.TxnOp{list(a, 1), list(b, 1)}, 9)})
		if !errors.Is(err, txn.ErrTooLarge) || !errors.Is(err, command.ErrTooManyRanges) {
			t.Errorf("18 ranges: %v", err)
		}
		old := g.startWith(2, 1, service.Config{Level: func() feature.Level { return feature.Ranges - 1 }})
		defer old.Close()
		if _, err = old.Transact(t.Context(), &txn.Request{If: []command.TxnCondition{atMost(a, 0)}}); !errors.Is(err, txn.ErrUpgradePending) {
			t.Errorf("before the upgrade: %v", err)
		}
		if len(g.applied) > 0 {
			t.Errorf("applied %v", g.applied)
		}
	})
}

// Both transactions find one range empty and fill the other's. Their prepares are delayed so that they cross.
func TestNoPhantoms(t *testing.T) {
	inRangeTest(t, func(t *testing.T, g *groups, s *service.Service, a, b string) {
		var prepares atomic.Int32
		g.mu.Lock()
		g.refuse = func(_ ring.PartitionID, c *command.Command) error {
			if c.Kind == command.KindPrepare && c.Txn.Prepare.Writes() && prepares.Add(1) <= 4 {
				return errDown
			}
			return nil
		}
		g.mu.Unlock()
		var wins atomic.Int32
		var wg sync.WaitGroup
		for _, tags := range [][2]string{{a, b}, {b, a}} {
			wg.Go(func() {
				o, err := s.Transact(t.Context(), &txn.Request{If: []command.TxnCondition{atMost(tags[0], 0)}, Then: []command.TxnOp{put(tags[1]+"1", "v")}})
				if err != nil {
					t.Error(err)
				} else if o.Decision == command.DecideThen {
					wins.Add(1)
				}
			})
		}
		wg.Wait()
		if wins.Load() != 1 {
			t.Errorf("%d transactions have written", wins.Load())
		}
	})
}

func TestListsAreBounded(t *testing.T) {
	inRangeTest(t, func(t *testing.T, g *groups, s *service.Service, a, b string) {
		for i := range 10 {
			g.put(fmt.Sprint(a, i), strings.Repeat("x", 1<<20))
		}
		// The aborted first run keeps its idempotency key for a while.
		var aborts atomic.Int32
		g.mu.Lock()
		g.refuse = func(_ ring.PartitionID, c *command.Command) error {
			if c.Kind == command.KindAbort && aborts.Add(1) <= 6 {
				return errDown
			}
			return nil
		}
		g.mu.Unlock()
		for i, c := range []struct {
			room       int64
			limit      uint32
			want       error
			takenAbove int64
		}{
			{64 << 20, 3, nil, 6 << 20}, {64 << 20, 1, nil, -1}, {8 << 20, 3, budget.ErrTooLarge, -1}, {64 << 20, 1000, txn.ErrTooLarge, -1},
		} {
			key := &command.IdempotencyKey{Hash: [16]byte{byte(i)}}
			for g.ring.Partition(key.Hash[:]) == g.ring.Partition([]byte(a)) {
				key.Hash[1]++
			}
			ctx, mark := budget.NewContext(t.Context(), budget.NewPool(c.room)), fmt.Sprint(b, i)
			o, err := s.Transact(ctx, &txn.Request{Then: []command.TxnOp{list(a, c.limit), put(mark, "v")}, IdempotencyKey: key})
			<-time.After(10 * time.Second)
			if !errors.Is(err, c.want) || errors.Is(err, budget.ErrTooLarge) != errors.Is(c.want, budget.ErrTooLarge) || (g.get(mark) == "v") != (err == nil) {
				t.Errorf("%+v: %v, and %s was written", c, err, g.get(mark))
			}
			if err == nil && (len(o.Results[0].Items) != int(c.limit) || ctx.Claim.Bytes() <= c.takenAbove) {
				t.Errorf("%+v: %d items, %d bytes taken", c, len(o.Results[0].Items), ctx.Claim.Bytes())
			}
		}
	})
}
