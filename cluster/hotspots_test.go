package cluster

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/status/monitor"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// hotAt waits until a node reports hot spots that satisfy is.
func hotAt(t *testing.T, n *Node, is func(*monitor.Hot) bool) monitor.Hot {
	t.Helper()
	var h monitor.Hot
	eventually(t, func() (err error) {
		if h, err = n.monitor.Hot(t.Context()); err == nil && !is(&h) {
			err = fmt.Errorf("hot spots: %+v", h)
		}
		return err
	})
	return h
}

func TestHotSpots(t *testing.T) {
	tier.Long(t)
	inVirtualTime(t, func(t *testing.T) {
		nodes := pair(t)
		testHotKeys(t, nodes)
		testWaitingTransaction(t, nodes)
		testHeldLocks(t, nodes)
	})
}

// Both nodes name the key that gets most of the requests, whichever of them leads its partition.
func testHotKeys(t *testing.T, nodes []*Node) {
	t.Helper()
	for _, key := range []string{"hot1", "hot2", "hot3"} { // in several partitions
		put(t, nodes[0], key, "v")
		for i := range 2000 {
			if _, err := nodes[i%2].Get(t.Context(), []byte(key), false); err != nil {
				t.Fatal(err)
			}
			if i%20 == 0 {
				put(t, nodes[i%2], fmt.Sprint("cold", i), "v")
			}
		}
		for _, n := range nodes {
			h := hotAt(t, n, func(h *monitor.Hot) bool { return len(h.Keys) > 0 })
			found := false
			for _, k := range h.Keys {
				found = found || string(k.Key) == key && k.RequestsPerSecond > 20 && k.ConflictsPerMinute == 0
			}
			if !found {
				t.Errorf("%s is not among %+v", key, h.Keys)
			}
		}
	}
}

// Both nodes name a transaction that waits for a key, the key, and the transaction that holds it. Afterwards they know of the wait.
func testWaitingTransaction(t *testing.T, nodes []*Node) {
	t.Helper()
	holder := prepare(t, nodes[0], 2, "acct", "v")
	waiter := command.Txn{ID: command.TxnID{Node: nodes[1].ID(), Incarnation: 1, Seq: 1}, Attempt: 1, Primary: holder.p}
	waiter.Prepare = &command.Prepare{
		Protocol: command.Auto, Participants: []ring.PartitionID{holder.p}, Partitions: 8, Ordered: true,
		Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte("acct"), Value: []byte("w")}},
	}
	done := make(chan error, 1)
	go func() {
		cmd := command.Append(nil, &command.Command{Kind: command.KindPrepare, Txn: &waiter})
		_, err := nodes[1].txns.Transact(t.Context(), holder.p, cmd)
		done <- err
	}()
	find := func(h *monitor.Hot, id command.TxnID) *monitor.OpenTxn {
		for i := range h.Transactions {
			if h.Transactions[i].ID == id {
				return &h.Transactions[i]
			}
		}
		return nil
	}
	for _, n := range nodes {
		h := hotAt(t, n, func(h *monitor.Hot) bool { return find(h, waiter.ID) != nil && find(h, holder.c.ID) != nil })
		if w := find(&h, waiter.ID); string(w.WaitsFor) != "acct" || w.Holder != holder.c.ID || w.HolderPrimary != holder.p || w.Millis < 1000 {
			t.Errorf("the waiting transaction: %+v", w)
		}
		if o := find(&h, holder.c.ID); o.WaitsFor != nil || !o.Holder.IsZero() {
			t.Errorf("the holder: %+v", o)
		}
	}
	holder.commit()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		h := hotAt(t, n, func(h *monitor.Hot) bool { return len(h.Keys) > 0 })
		if k := h.Keys[0]; string(k.Key) != "acct" || k.ConflictsPerMinute < 1 || k.WaitP99 < time.Second {
			t.Errorf("the contended key: %+v", k)
		}
	}
	prepared{t, nodes[1], holder.p, waiter}.commit()
}

// Both nodes name all client locks that are held, those with waiting clients first.
func testHeldLocks(t *testing.T, nodes []*Node) {
	t.Helper()
	for _, name := range []string{"idle1", "idle2", "nightly"} {
		if _, err := nodes[0].AcquireLock(t.Context(), keys.LockRequest{Name: []byte(name), Owner: "o", TTL: time.Minute}); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	gone := make(chan error, 1)
	go func() {
		_, err := nodes[1].AcquireLock(ctx, keys.LockRequest{Name: []byte("nightly"), Owner: "p", TTL: time.Minute, Wait: time.Minute})
		gone <- err
	}()
	for _, n := range nodes {
		h := hotAt(t, n, func(h *monitor.Hot) bool { return len(h.Locks) == 3 && h.Locks[0].Waiters > 0 })
		got := map[string]int{}
		for _, l := range h.Locks {
			got[string(l.Name)] = l.Waiters
		}
		if string(h.Locks[0].Name) != "nightly" || len(got) != 3 || got["nightly"] != 1 || got["idle1"]+got["idle2"] != 0 {
			t.Errorf("locks %v", got)
		}
	}
	cancel()
	if <-gone == nil {
		t.Error("the client that has gone got the lock")
	}
}
