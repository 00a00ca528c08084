package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

// listedCluster is a cluster with 16 partitions whose indexes are complete, and the keys that a test has written.
type listedCluster struct {
	*testCluster
	stored map[string]string
}

func newListedCluster(t *testing.T, nodes, replicas int, changes ...func(*Config)) *listedCluster {
	changes = append(changes, func(cfg *Config) { cfg.Partitions, cfg.Replicas = 16, replicas })
	c := &listedCluster{newTestCluster(t, nodes, changes...), make(map[string]string)}
	for _, n := range c.nodes {
		c.wait("the index", func() bool {
			v := n.engine.View()
			defer v.Close()
			return storage.IndexComplete(v)
		})
	}
	return c
}

func (c *listedCluster) store(key, value string) {
	c.t.Helper()
	_, _, err := c.nodes[0].Write(c.t.Context(), keys.Write{Key: []byte(key), Value: []byte(value), TTL: time.Hour})
	c.must("put "+key, err)
	c.stored[key] = value
}

// fill stores keys with and without a tag. Some values are too large for a node to send them unasked.
func (c *listedCluster) fill() {
	for i := range 40 {
		value := strconv.Itoa(i)
		if i%10 == 3 {
			value = strings.Repeat(value, 300<<10/len(value))
		}
		c.store(fmt.Sprintf("%s/%02d", []string{"a", "b", "b/{t}"}[i%3], i), value)
	}
}

func prefixList(prefix string, limit int) listing.List {
	return listing.List{Prefix: []byte(prefix), Start: []byte(prefix), End: storage.PastFolder([]byte(prefix), false), Limit: limit, MaxBytes: 512 << 10}
}

// check reads all pages of a listing and compares them with the stored keys. afterFirst may change keys that the listing must not show.
func (c *listedCluster) check(n *Node, l listing.List, afterFirst func()) {
	c.t.Helper()
	stored, name := maps.Clone(c.stored), fmt.Sprintf("%+v", l)
	want := slices.DeleteFunc(slices.Sorted(maps.Keys(stored)), func(k string) bool { return !strings.HasPrefix(k, string(l.Prefix)) })
	if l.Reverse {
		slices.Reverse(want)
	}
	var got []string
	for more := true; more; afterFirst = nil {
		page, err := n.List(c.t.Context(), l)
		c.must(name, err)
		size := 0
		for _, it := range page.Items {
			value := stored[string(it.Key)]
			if l.KeysOnly && it.Size != len(value) || !l.KeysOnly && string(it.Value) != value || it.TTL < time.Minute || it.TTL > 2*time.Hour {
				c.t.Fatalf("%s: %s has %d bytes, size %d, TTL %v", name, it.Key, len(it.Value), it.Size, it.TTL)
			}
			got, size = append(got, string(it.Key)), size+len(it.Key)+len(it.Value)
		}
		more = page.Next != nil
		if len(page.Items) > l.Limit || more && l.Snapshot && l.Stream == nil && len(page.Items) < l.Limit && size < l.MaxBytes {
			c.t.Fatalf("%s: a page of %d items and %d bytes", name, len(page.Items), size)
		}
		if l.Reverse {
			l.End = page.Next
		} else {
			l.Start = page.Next
		}
		if l.Continued = l.Continued || l.Stream != nil; afterFirst != nil {
			afterFirst()
		}
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("%s: %q, want %q", name, got, want)
	}
}

// checkAll checks listings with all combinations of options.
func (c *listedCluster) checkAll() {
	c.t.Helper()
	for i := range 48 {
		l := prefixList([]string{"", "b/", "b/{t}"}[i%3], []int{7, 100}[i/3%2])
		l.Reverse, l.KeysOnly = i/6%2 == 1, i%5 == 0
		if l.Continued, l.Snapshot = i/12 == 1, i/12 >= 2; i/12 == 3 {
			l.Stream = new(listing.SnapshotStream)
		}
		if c.check(c.nodes[i%len(c.nodes)], l, nil); l.Stream != nil {
			l.Stream.Close()
		}
	}
}

func TestListingsWithMoreNodesThanReplicas(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newListedCluster(t, 3, 2)
		c.fill()
		c.checkAll()

		l := prefixList("", 3)
		l.Snapshot, l.Stream = true, new(listing.SnapshotStream)
		defer l.Stream.Close()
		c.check(c.nodes[0], l, func() { // the stream keeps its moment, also at a node that has lost its replicas
			c.store("b/13", "small")
			c.store("c", "new")
			c.must("delete", c.delete(1, "b/37"))
			delete(c.stored, "b/37")
			c.drain(2)
		})
		c.checkAll()
	})
}

// drain moves all replicas off a node.
func (c *listedCluster) drain(i int) {
	_, err := c.nodes[0].members.Drain(c.t.Context(), c.nodes[i].ID())
	c.must("drain", err)
	c.wait("the moves", func() bool {
		moves, err := c.nodes[0].members.Moves(c.t.Context())
		return err == nil && len(moves) == 0 && c.settled()
	})
}

// The listings run while the worker stands still: they need no turn of it, and it cannot build the index again.
func TestListingsReadTheIndexOnlyIfItIsComplete(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newListedCluster(t, 1, 1)
		c.fill()
		n := c.nodes[0]
		stopWorker := func(change func(*worker.Worker)) (resume func()) {
			changed, resumed := make(chan struct{}), make(chan struct{})
			n.executor.Do(func(w *worker.Worker) {
				change(w)
				close(changed)
				<-resumed
			})
			<-changed
			resume = sync.OnceFunc(func() { close(resumed) })
			t.Cleanup(resume)
			return resume
		}
		resume := stopWorker(func(*worker.Worker) {
			b := n.engine.Batch()
			if err := errors.Join(b.Delete(layout.AppendItemKey(nil, layout.IndexPartition, []byte("a/00"))), b.Commit()); err != nil {
				t.Error(err)
			}
		})
		if page, err := n.List(t.Context(), prefixList("a/00", 1)); err != nil || len(page.Items) > 0 {
			t.Errorf("finds %d keys that the index lacks: %v", len(page.Items), err)
		}
		resume()
		defer stopWorker((*worker.Worker).RebuildIndex)()
		c.checkAll()
	})
}

func TestSnapshotAndLocks(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newListedCluster(t, 2, 2)
		c.store("a", "1")
		c.store("b", "2")
		c.store("{t}1", "3")
		for seq, op := range []command.TxnOp{
			{Kind: command.OpPut, Key: []byte("c"), Value: []byte("4")},
			{Kind: command.OpDeleteRange, Key: []byte("{t}"), Range: &command.Range{}},
		} {
			n, p := c.nodes[seq], c.nodes[0].Ring().Partition(op.Key)
			txn := command.Txn{ID: command.TxnID{Node: n.ID(), Incarnation: 1, Seq: uint64(seq + 1)}, Attempt: 1, Primary: p}
			send := func(kind command.Kind, txn command.Txn) {
				_, err := n.txns.Transact(t.Context(), p, command.Append(nil, &command.Command{Kind: kind, Txn: &txn}))
				c.must("transact", err)
			}
			prepare := txn
			prepare.Prepare = &command.Prepare{Protocol: command.Auto, Participants: []ring.PartitionID{p}, Partitions: 16, Then: []command.TxnOp{op}}
			send(command.KindPrepare, prepare)

			l := prefixList("", 1)
			l.Snapshot, l.KeysOnly = true, true
			if page, err := n.List(t.Context(), l); err != nil || len(page.Items) != 1 {
				t.Fatalf("a page before the lock: %d items, %v", len(page.Items), err)
			}
			l.Limit = 100
			failed := make(chan error)
			ctx, cancel := context.WithCancel(t.Context())
			go func() {
				_, err := n.List(ctx, l)
				failed <- err
			}()
			time.Sleep(time.Second) // the listing goes on to a cut, which waits for the decision
			if cancel(); !errors.Is(<-failed, rangeread.ErrNoMoment) {
				t.Error("a locked range has a moment")
			}
			txn.Decision = command.DecideThen
			send(command.KindCommit, txn)
			if page, err := n.List(t.Context(), l); err != nil || len(page.Items) != 4-seq {
				t.Fatalf("after the commit: %d items, %v", len(page.Items), err)
			}
		}
	})
}

// A writer raises counters in descending order of their keys. So at any moment they ascend, by 1 at most.
func TestSnapshotsWhileLeadersAndReplicasMove(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		const counters = 6
		c := newListedCluster(t, 4, 3)
		value := func(i, count int) []byte { return fmt.Appendf(nil, "%d%s", count, strings.Repeat(" ", i/5*300<<10)) }
		for i := range counters {
			c.store(fmt.Sprint("n", i), string(value(i, 0)))
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() {
			for step := counters; ctx.Err() == nil; {
				i := counters - 1 - step%counters
				key := fmt.Append(nil, "n", i)
				it, err := c.nodes[1].Get(ctx, key, false)
				if err == nil { // the condition keeps a write of unknown outcome from coming late
					_, _, err = c.nodes[1].Write(ctx, keys.Write{Key: key, Value: value(i, step/counters), Cond: command.Condition{IfMatch: []command.Version{it.Version}}})
				}
				if err == nil {
					step++
				}
			}
		})
		read := func(round int) {
			l := prefixList("n", 100)
			if l.Snapshot = true; round%2 == 1 {
				l.Stream = new(listing.SnapshotStream)
				defer l.Stream.Close()
			}
			var counts []int
			for l.Start != nil {
				page, err := c.nodes[round%4].List(t.Context(), l)
				c.must("snapshot", err)
				for _, it := range page.Items {
					count, _ := strconv.Atoi(string(bytes.TrimSpace(it.Value)))
					counts = append(counts, count)
				}
				l.Start = page.Next
			}
			if len(counts) != counters || !slices.IsSorted(counts) || counts[counters-1] > counts[0]+1 {
				t.Fatalf("round %d: %v", round, counts)
			}
			if page, err := c.nodes[round%4].List(t.Context(), prefixList("n", 100)); err != nil || len(page.Items) != counters && page.Next == nil {
				t.Fatalf("round %d: a plain page has %d keys: %v", round, len(page.Items), err)
			}
		}
		for round := range 40 {
			if round%5 == 0 {
				c.nodes[round%4].executor.Do(func(w *worker.Worker) {
					for p := range ring.PartitionID(w.State().Partitions) {
						w.TransferLeadership(p)
					}
					w.TransferLeadership(ring.MetaPartition)
				})
			}
			read(round)
		}
		_, err := c.nodes[0].members.Drain(t.Context(), c.nodes[3].ID())
		c.must("drain", err)
		round := 0
		c.wait("the moves", func() bool {
			round++
			read(round)
			moves, err := c.nodes[0].members.Moves(t.Context())
			return err == nil && len(moves) == 0
		})
	})
}
