package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// prepared is a transaction that put its key in one partition and has not been decided.
type prepared struct {
	t *testing.T
	n *Node
	p ring.PartitionID
	c command.Txn
}

// prepare has key's partition vote for a put of value, or a delete if value is empty.
func prepare(t *testing.T, n *Node, seq uint64, key, value string) prepared {
	t.Helper()
	p := n.Ring().Partition([]byte(key))
	op := command.TxnOp{Kind: command.OpPut, Key: []byte(key), Value: []byte(value)}
	if value == "" {
		op = command.TxnOp{Kind: command.OpDelete, Key: []byte(key)}
	}
	c := command.Txn{ID: command.TxnID{Node: n.ID(), Incarnation: 1, Seq: seq}, Attempt: 1, Primary: p}
	pr := prepared{t, n, p, c}
	c.Prepare = &command.Prepare{Protocol: command.Auto, Participants: []ring.PartitionID{p}, Partitions: 8, Then: []command.TxnOp{op}}
	if reply := pr.send(command.KindPrepare, c); reply.Kind != command.ReplyYes {
		t.Fatalf("prepare: %+v", reply)
	}
	return pr
}

func (p prepared) send(kind command.Kind, c command.Txn) *command.TxnReply {
	p.t.Helper()
	res, err := p.n.txns.Transact(p.t.Context(), p.p, command.Append(nil, &command.Command{Kind: kind, Txn: &c}))
	if err != nil || res.Txn == nil {
		p.t.Fatalf("transact: %+v, %v", res, err)
	}
	return res.Txn
}

func (p prepared) commit() {
	p.t.Helper()
	p.c.Decision = command.DecideThen
	if reply := p.send(command.KindCommit, p.c); reply.Kind != command.ReplyAck {
		p.t.Fatalf("commit: %+v", reply)
	}
}

func (p prepared) state(n *Node) command.TxnStatus {
	p.t.Helper()
	st, err := n.txns.TxnState(p.t.Context(), p.p, p.c.ID)
	if err != nil {
		p.t.Fatal(err)
	}
	return st
}

// soon is a context that ends after a while; its last eighth is left for the answer.
func soon(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// No request at any node reads or changes a key that a transaction holds. Afterwards all see what it wrote.
func TestLockedKeys(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := pair(t)
		for i, n := range nodes {
			key := fmt.Sprintf("k%d", i)
			put(t, n, key, "old")
			p := prepare(t, n, uint64(i+1), key, "new")
			if st := p.state(nodes[1-i]); st.State != command.TxnYes || st.InDoubt == nil || st.InDoubt.ID != p.c.ID {
				t.Fatalf("state %+v", st)
			}
			refused(t, nodes, key, p.p)
			p.commit()
			if st := p.state(nodes[1-i]); st.State != command.TxnCommitted || st.Decision != command.DecideThen {
				t.Fatalf("state %+v", st)
			}
			for _, n := range nodes {
				if it, err := n.Get(t.Context(), []byte(key), false); err != nil || string(it.Value) != "new" {
					t.Errorf("get: %q, %v", it.Value, err)
				}
			}
		}
	})
}

// refused sends every request that a locked key blocks to each node, all at once, since each waits until its deadline.
func refused(t *testing.T, nodes []*Node, key string, p ring.PartitionID) {
	t.Helper()
	var wg sync.WaitGroup
	locked := func(what string, try func() error) {
		wg.Go(func() {
			if err := try(); !errors.Is(err, worker.ErrLocked) || errors.Is(err, router.ErrUnknownOutcome) {
				t.Errorf("%s: %v", what, err)
			}
		})
	}
	for _, n := range nodes {
		locked("get", func() error {
			_, err := n.Get(soon(t), []byte(key), false)
			return err
		})
		locked("put", func() error {
			_, _, err := n.Write(soon(t), keys.Write{Key: []byte(key), Value: []byte("mine")})
			return err
		})
		locked("read keys", func() error {
			_, err := n.txns.ReadKeys(soon(t), p, [][]byte{[]byte("other"), []byte(key)}, nil)
			return err
		})
		locked("list", func() error {
			_, err := n.List(soon(t), listing.List{Start: []byte(key), Limit: 9, MaxBytes: 1 << 20})
			return err
		})
	}
	wg.Wait()
	for _, n := range nodes { // now: a follower hears a little later of what is committed
		if it, err := n.Get(t.Context(), []byte(key), true); err != nil || string(it.Value) != "old" {
			t.Errorf("stale get: %q, %v", it.Value, err)
		}
	}
}

// waiting waits until at least so many requests wait for locks.
func waiting(t *testing.T, nodes []*Node, want int) {
	t.Helper()
	eventually(t, func() error {
		got := 0
		for _, n := range nodes {
			for _, g := range n.Stats(t.Context()).Groups {
				got += g.KeyLockWaiters
			}
		}
		if got < want {
			return fmt.Errorf("%d requests wait, want %d", got, want)
		}
		return nil
	})
}

func TestWaitersGoOn(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := pair(t)
		p := prepare(t, nodes[0], 1, "k", "txn")
		type answer struct {
			value string
			err   error
		}
		got, written := make(chan answer, 2), make(chan error, 1)
		for _, n := range nodes {
			go func() {
				it, err := n.Get(t.Context(), []byte("k"), false)
				got <- answer{string(it.Value), err}
			}()
		}
		waiting(t, nodes, 2)
		go func() {
			_, _, err := nodes[1].Write(t.Context(), keys.Write{Key: []byte("k"), Cond: command.Condition{IfMatchAny: true}, Value: []byte("put")})
			written <- err
		}()
		waiting(t, nodes, 3)
		p.commit()
		for range nodes {
			if a := <-got; a.err != nil || a.value != "txn" && a.value != "put" {
				t.Errorf("%q, %v", a.value, a.err)
			}
		}
		if err := <-written; err != nil {
			t.Error(err)
		}
	})
}

// A listing is a GET of each item: it waits for keys that transactions hold, whether those create, change or delete them.
func TestListWaitsForLockedKeys(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := pair(t)
		want := make(map[string]string)
		var open []prepared
		for i := range 30 {
			key := fmt.Sprintf("k%02d", i)
			if i%3 > 0 { // 0: absent before
				put(t, nodes[0], key, "old")
				want[key] = "old"
			}
			switch i % 6 {
			case 0, 1:
				open = append(open, prepare(t, nodes[i/15], uint64(i+1), key, "new"))
				want[key] = "new"
			case 2:
				open = append(open, prepare(t, nodes[i/15], uint64(i+1), key, ""))
				delete(want, key)
			}
		}
		pages := make(chan listing.Page, 2)
		for i, n := range nodes {
			go func() {
				page, err := n.List(t.Context(), listing.List{Start: []byte("k"), Limit: 100, MaxBytes: 1 << 20, KeysOnly: i == 1})
				if err != nil {
					t.Error(err)
				}
				pages <- page
			}()
		}
		waiting(t, nodes, 2)
		for _, p := range open {
			p.commit()
		}
		for range nodes {
			page := <-pages
			got := make(map[string]string)
			for _, it := range page.Items {
				got[string(it.Key)] = string(it.Value)
			}
			for key, value := range want {
				if v, ok := got[key]; !ok || v != value && v != "" {
					t.Errorf("%s is %q, listed %v", key, v, ok)
				}
			}
			if len(got) != len(want) {
				t.Errorf("%d items, want %d", len(got), len(want))
			}
		}
	})
}

// A page whose items are all deleted during the listing does not end it.
func TestListGoesOnBehindDeletedItems(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyCluster(t).config("n1")
		c.Partitions = 1
		n := start(t, c)
		ready(t, n)
		var open []prepared
		for i := range 6 {
			key := fmt.Sprintf("k%d", i)
			put(t, n, key, "v")
			if i < 4 {
				op := command.TxnOp{Kind: command.OpDelete, Key: []byte(key)}
				cmd := command.Txn{ID: command.TxnID{Node: 1, Incarnation: 1, Seq: uint64(i + 1)}, Attempt: 1}
				p := prepared{t, n, 0, cmd}
				cmd.Prepare = &command.Prepare{Protocol: command.Auto, Participants: []ring.PartitionID{0}, Partitions: 1, Then: []command.TxnOp{op}}
				if reply := p.send(command.KindPrepare, cmd); reply.Kind != command.ReplyYes {
					t.Fatalf("%+v", reply)
				}
				open = append(open, p)
			}
		}
		pages := make(chan listing.Page)
		go func() {
			page, err := n.List(t.Context(), listing.List{Start: []byte("k"), Limit: 2, MaxBytes: 1 << 20})
			if err != nil {
				t.Error(err)
			}
			pages <- page
		}()
		waiting(t, []*Node{n}, 2)
		for _, p := range open {
			p.commit()
		}
		if page := <-pages; len(page.Items) != 2 || string(page.Items[0].Key) != "k4" || page.Next != nil {
			t.Errorf("%d items, next %q", len(page.Items), page.Next)
		}
	})
}

func TestOnStuckReachesTheNode(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		reported := make(chan command.InDoubtTxn, 100)
		nodes := pair(t, func(c *Config) {
			c.OnStuck = func(_ ring.PartitionID, o command.InDoubtTxn) {
				select {
				case reported <- o:
				default:
				}
			}
		})
		p := prepare(t, nodes[0], 1, "k", "v")
		if o := <-reported; o.ID != p.c.ID || o.Attempt != 1 {
			t.Errorf("reported %+v", o)
		}
		p.commit()
	})
}
