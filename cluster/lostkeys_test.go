package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/repair/lostkeys"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// loseRanges has the engines of running nodes lose ranges. All have lost theirs before the first one notices.
func (c *testCluster) loseRanges(byNode ...[]engine.KeyRange) {
	c.t.Helper()
	for i, ranges := range byNode {
		for _, r := range ranges {
			c.must("lose keys", c.nodes[i].tables.RecordLost(r))
		}
		c.flush(i)
	}
	for i := range byNode {
		c.must("mark", c.nodes[i].executor.Wait(c.t.Context(), (*worker.Worker).MarkLosses))
	}
}

// ledgerItems returns a range for each of these keys.
func ledgerItems(p ring.PartitionID, keys ...int) (ranges []engine.KeyRange) {
	for _, k := range keys {
		ranges = append(ranges, engine.KeyRange{Start: layout.AppendItemKey(nil, p, ledgerKey(k)), End: layout.AppendItemKey(nil, p, ledgerKey(k+1))})
	}
	return ranges
}

// loss waits until the preview of node i has a loss of p whose refusal contains a text, or that has none.
func (c *testCluster) loss(i int, p ring.PartitionID, refusal string) (loss lostkeys.Loss) {
	c.t.Helper()
	c.wait("a loss with the refusal "+refusal, func() bool {
		losses, err := c.nodes[i].lost.Preview(c.t.Context())
		at := slices.IndexFunc(losses, func(l lostkeys.Loss) bool { return l.Partition == p })
		if err != nil || at < 0 {
			return false
		}
		if losses[at].Refusal != loss.Refusal {
			c.t.Log(losses[at].Refusal)
		}
		loss = losses[at]
		return strings.Contains(loss.Refusal, refusal) && (refusal == "") == (loss.Refusal == "")
	})
	return loss
}

func (c *testCluster) giveUp(i int, p ring.PartitionID) lostkeys.Loss {
	c.t.Helper()
	shown := c.loss(i, p, "")
	done, err := c.nodes[i].lost.GiveUp(c.t.Context(), shown.ID)
	if c.must("give up", err); done.ID != shown.ID {
		c.t.Errorf("shown: %+v; given up: %+v", shown, done)
	}
	return done
}

// wantEqual waits until all nodes are whole and have a right key index, and compares their replicas of p.
func (c *testCluster) wantEqual(p ring.PartitionID) {
	c.t.Helper()
	for i, n := range c.nodes {
		c.whole(i)
		c.wait("a complete key index", func() bool {
			v := n.engine.View()
			defer v.Close()
			state, err := layout.ReadIndexState(v)
			if err != nil || state.Phase < layout.IndexComplete {
				return false
			}
			_, err = storage.VerifyIndex(v, nil)
			c.must("key index", err)
			return len(n.tables.Lost()) == 0
		})
	}
	c.wait("equal replicas", func() bool {
		hashes := make(map[storage.StateHash]bool)
		for _, n := range c.nodes {
			v := n.engine.View()
			hash, err := storage.Hash(v, p)
			v.Close()
			c.must("hash", err)
			hashes[hash] = true
		}
		return len(hashes) == 1
	})
}

// wantLedgerWithout expects that these keys are absent, and that the others have their new values.
func (c *testCluster) wantLedgerWithout(gone ...int) {
	c.t.Helper()
	for _, n := range c.nodes {
		for k := range ledgerKeys {
			it, err := n.Get(c.t.Context(), ledgerKey(k), true)
			if absent := slices.Contains(gone, k); absent != errors.Is(err, engine.ErrNotFound) || !absent && !bytes.Equal(it.Value, ledgerValue(k, "new")) {
				c.t.Errorf("%s, key %d: %.12q, %v", n.cfg.Name, k, it.Value, err)
			}
		}
	}
	page, err := c.nodes[0].List(c.t.Context(), listing.List{Start: ledgerKey(0), End: ledgerKey(ledgerKeys), Limit: 100, MaxBytes: 1 << 20})
	if err != nil || len(page.Items) != ledgerKeys-len(gone) {
		c.t.Errorf("listing: %d keys, %v", len(page.Items), err)
	}
}

// All replicas have lost key 5, whose old value is still in their tables. Of three, each has lost other keys too, which another can read.
func TestGiveUpLostKeys(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, lost := range [][][]int{{{5}}, {{1, 2, 5}, {2, 3, 5}, {1, 3, 5}}} {
		t.Run(fmt.Sprint(len(lost), " replicas"), func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) {
				c := newTestCluster(t, len(lost))
				last := c.nodes[len(lost)-1]
				p := c.writeLedger()
				lock, err := last.AcquireLock(t.Context(), keys.LockRequest{Name: []byte("{ledger}/lock"), Owner: "first", TTL: time.Hour})
				c.must("lock", err)
				watcher, err := last.OpenWatch(t.Context(), watch.Request{Prefix: []byte("{ledger}/")})
				c.must("watch", err)
				defer watcher.Close()
				cursor := watcher.Cursor()
				var ranges [][]engine.KeyRange
				for i, keys := range lost {
					c.wait("the lock", func() bool { return c.hasLock(i, p) })
					c.flush(i)
					start, end := layout.BucketRange(p, layout.BucketLease)
					ranges = append(ranges, append(ledgerItems(p, keys...), engine.KeyRange{Start: start, End: end}))
				}
				c.loseRanges(ranges...)

				shown := c.loss(0, p, "")
				if shown.Keys != 1 || shown.KeptKeys != ledgerKeys-1 || len(shown.Ranges) != 1 || !bytes.Equal(shown.Ranges[0].Start, ledgerKey(5)) ||
					!shown.Locks || shown.Transactions || shown.IdempotencyKeys {
					t.Errorf("shown: %+v", shown)
				}
				for _, id := range []string{fmt.Sprint(p, "-000000000000"), "4-0", "x"} {
					if _, err := last.lost.GiveUp(t.Context(), id); !errors.Is(err, lostkeys.ErrRefused) {
						t.Errorf("give up %s: %v", id, err)
					}
				}
				if err := c.get(0, string(ledgerKey(5)), false); !errors.Is(err, engine.ErrCorrupt) {
					t.Errorf("after a preview and refusals: %v", err)
				}
				stop := c.createKeys("{ledger}~")
				c.giveUp(len(lost)-1, p)
				created := stop()
				c.wantEqual(p)
				for _, key := range created {
					c.must("get of a key that was created meanwhile", c.get(0, key, false))
				}
				c.wantLedgerWithout(5)

				if _, err := watcher.Next(t.Context(), time.Minute); !errors.Is(err, watch.ErrLagged) && !errors.Is(err, watch.ErrTooOld) {
					t.Errorf("the watcher: %v", err)
				}
				for _, n := range c.nodes {
					if w, err := n.OpenWatch(t.Context(), watch.Request{Prefix: []byte("{ledger}/"), Cursor: cursor}); !errors.Is(err, watch.ErrTooOld) {
						t.Errorf("resuming at %s: %v, %v", n.cfg.Name, w, err)
					}
				}
				next, err := last.AcquireLock(t.Context(), keys.LockRequest{Name: lock.Name, Owner: "second", TTL: time.Hour})
				if err != nil || next.Token <= lock.Token {
					t.Errorf("fencing token %d after %d: %v", next.Token, lock.Token, err)
				}
				c.must("backup", last.backups.Write(t.Context(), nil, func() io.Writer { return io.Discard }))
				if _, err := last.lost.GiveUp(t.Context(), shown.ID); !errors.Is(err, lostkeys.ErrRefused) {
					t.Errorf("giving up again: %v", err)
				}
				c.restartAfter(0, func() {})
				c.wait("a put of the key", func() bool { return c.put(0, string(ledgerKey(5))) == nil })
			})
		})
	}
}

// createKeys creates one key after the other until stop is called, which returns those that were acknowledged. The first is there at the return.
func (c *testCluster) createKeys(prefix string) (stop func() []string) {
	c.must("put", c.put(0, prefix))
	created := []string{prefix}
	var stopped atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		for i, pace := 0, time.Tick(2*time.Millisecond); !stopped.Load() && c.t.Context().Err() == nil; i++ {
			if key := fmt.Sprint(prefix, i); c.put(0, key) == nil {
				created = append(created, key)
			}
			<-pace
		}
	})
	return func() []string {
		stopped.Store(true)
		writer.Wait()
		return created
	}
}

func (c *testCluster) hasLock(i int, p ring.PartitionID) bool {
	v := c.nodes[i].engine.View()
	defer v.Close()
	_, err := v.Get(layout.LeaseKey(p, []byte("{ledger}/lock")))
	return err == nil
}

// A node that is down may have the keys. Only its removal says that it does not return.
func TestGiveUpWaitsForAReplicaThatIsDown(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		p := c.writeLedger()
		c.loseRanges(ledgerItems(p, 3, 5), ledgerItems(p, 3, 5), ledgerItems(p, 5))
		shown, down := c.loss(0, p, ""), c.nodes[2]
		c.close(2, down)
		c.nodes = c.nodes[:2]
		c.loss(0, p, "no answer from n3")
		if _, err := c.nodes[0].lost.GiveUp(t.Context(), shown.ID); !errors.Is(err, lostkeys.ErrRefused) {
			t.Fatalf("while a replica is down: %v", err)
		}
		c.wait("the removal", func() bool { _, err := c.nodes[0].members.Remove(t.Context(), down.ID()); return err == nil })
		if loss := c.giveUp(0, p); shown.Keys != 1 || loss.Keys != 2 || !slices.Equal(loss.Outdated, []string{"n3"}) {
			t.Errorf("%d keys are lost with the third replica; without it: %+v", shown.Keys, loss)
		}
		c.wantEqual(p)
		c.wantLedgerWithout(3, 5)
	})
}

// The follower halts at a write of key 1. Then the leader overwrites key 2, deletes key 3, and loses both and key 4.
func TestGiveUpTakesOnlyCurrentKeysOfAHaltedReplica(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 2, func(cfg *Config) { cfg.Replicas = 2 })
		p := c.writeLedger()
		c.loseRanges(ledgerItems(p, 7, 9), ledgerItems(p, 8, 9))
		c.wait("a write", func() bool { return c.put(0, "{ledger}/other") == nil })
		leader := c.leaderIndex(p)
		only := func(i int, keys ...int) {
			ranges := make([][]engine.KeyRange, 2)
			ranges[i] = ledgerItems(p, keys...)
			c.flush(i)
			c.loseRanges(ranges...)
		}
		only(1-leader, 1)
		_, _, err := c.nodes[leader].Write(t.Context(), keys.Write{Key: ledgerKey(1), Value: ledgerValue(1, "new")})
		c.must("writes", errors.Join(err, c.put(leader, string(ledgerKey(2))), c.delete(leader, string(ledgerKey(3)))))
		only(leader, 2, 3, 4)
		if loss := c.giveUp(1-leader, p); loss.Keys != 2 || len(loss.Outdated) > 0 {
			t.Errorf("given up: %+v", loss)
		}
		c.wantEqual(p)
		c.wantLedgerWithout(2, 3, 9)
	})
}

// Each replica has lost half of the items, which take several pages, and the chunks of the other half. Together they have everything.
func TestGiveUpJoinsReplicasThatHaveLostDifferentKeys(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 2, func(cfg *Config) { cfg.Replicas, cfg.Partitions = 2, 1 })
		const count = 90
		key := func(i int) []byte { return fmt.Appendf(nil, "k%02d", i) }
		value := func(i int) []byte {
			if i%10 == 0 {
				return bytes.Repeat(key(i), 30_000)
			}
			return bytes.Repeat(key(i), 10_000)
		}
		for i := range count {
			_, _, err := c.nodes[0].Write(t.Context(), keys.Write{Key: key(i), Value: value(i)})
			c.must("put", err)
		}
		c.wantEqual(0)
		half := func(b layout.Bucket, n int) engine.KeyRange {
			prefix := layout.AppendPrefix(nil, 0, b)
			return engine.KeyRange{Start: slices.Concat(prefix, key(n*count/2)), End: slices.Concat(prefix, key((n+1)*count/2))}
		}
		c.flush(0)
		c.flush(1)
		c.loseRanges(
			[]engine.KeyRange{half(layout.BucketItem, 0), half(layout.BucketItemChunk, 1)},
			[]engine.KeyRange{half(layout.BucketItem, 1), half(layout.BucketItemChunk, 0)})
		if loss := c.giveUp(0, 0); loss.Keys != 0 || loss.KeptKeys != count {
			t.Errorf("given up: %+v", loss)
		}
		c.wantEqual(0)
		for i := range count {
			if it, err := c.nodes[0].Get(t.Context(), key(i), false); err != nil || !bytes.Equal(it.Value, value(i)) {
				t.Errorf("key %d: %d bytes, %v", i, len(it.Value), err)
			}
		}
	})
}

// A command has stopped the partition and has then failed. Its repetition also applies an entry that had halted the replica before.
func TestGiveUpCanBeRepeated(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		p := c.writeLedger()
		c.loseRanges(ledgerItems(p, 5))
		put := command.Append(nil, &command.Command{Kind: command.KindPut, Key: ledgerKey(6), Value: []byte("committed")})
		c.must("propose", c.nodes[0].executor.Wait(t.Context(), func(w *worker.Worker) {
			w.Submit(&worker.Op{Kind: worker.Write, Group: p, Data: put, Done: func(*worker.Op) {}})
			_ = c.nodes[0].tables.RecordLost(ledgerItems(p, 6)[0]) // after the leader has verified the key
			c.nodes[0].engine.ResetCache()
			w.ProposeGiveUp(p)
		}))
		c.wait("the halt", func() bool { return errors.Is(c.get(0, string(ledgerKey(0)), false), engine.ErrCorrupt) })
		c.restartAfter(0, func() {})
		c.giveUp(0, p)
		c.wantEqual(p)
		if it, err := c.nodes[0].Get(t.Context(), ledgerKey(6), false); err != nil || string(it.Value) != "committed" {
			t.Errorf("the committed put: %.12q, %v", it.Value, err)
		}
	})
}
