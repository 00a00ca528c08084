package systemtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/tier"
)

// TestChangeReplicas takes five nodes from 1 replica to 3, 5 and 3 while money moves. It kills a node during each change, and afterwards
// as many as the new number tolerates. It shows that the total holds, and that no acknowledged write is lost.
func TestChangeReplicas(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f := newFleet(t, 5)
	f.extra = []string{"--replicas", "1", "--partitions", "16"}
	f.start(0)
	f.ready(0)
	f.extra = nil
	f.startReady(1, 2, 3)
	f.extra = []string{"--partitions", "8"}
	f.startReady(4)
	f.extra = []string{"--replicas", "1", "--partitions", "16"}
	c := f.client()
	defer c.Close()
	f.settled(c, 5)
	b := newBank(f)
	b.open(t)
	f.prints("1 replica of each partition", "replicas")
	f.prints("32 replicas, ", "plan", "--replicas", "3")
	f.refuses("the cluster has 5. Start 1 more", "replicas", "6")
	f.refuses("want 1 to 9", "replicas", "0")

	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer func() { cancel(); wg.Wait() }()
	for id := range 8 {
		wg.Go(func() { b.work(ctx, id) })
	}
	wg.Go(func() { b.audit(ctx) })
	var receipts []string
	wg.Go(func() { receipts = writeReceipts(ctx, f, c) })
	for _, n := range []int{3, 5, 3} {
		changeReplicasWithKill(f, c, n)
		b.survives((n - 1) / 2)
	}
	cancel()
	wg.Wait()

	b.snapshotThroughEachNode(t)
	select {
	case err := <-b.failure:
		t.Error(err)
	default:
	}
	for _, key := range receipts {
		if _, err := c.Get(t.Context(), key); err != nil {
			t.Fatalf("the acknowledged key %s: %v", key, err)
		}
	}
	t.Logf("%d transfers, %d of unknown outcome; %d snapshots of all accounts; %d receipts", b.moved.Load(), b.lost.Load(), b.reads.Load(), len(receipts))
	if len(receipts) == 0 {
		t.Error("no receipt was acknowledged")
	}
	f.prints("set to 3 replicas already", "replicas", "3")
	checkIgnoredFlags(f)
}

func (f *fleet) startReady(nodes ...int) {
	f.t.Helper()
	for _, i := range nodes {
		f.start(i)
	}
	f.ready(nodes...)
}

// try runs a client command with all nodes, and returns its output.
func (f *fleet) try(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), patience)
	defer cancel()
	out, err := f.command(ctx, f.nodes, args...).CombinedOutput()
	return string(out), err
}

// prints repeats a command until it succeeds, since a busy node may count as down, and requires want in its output.
func (f *fleet) prints(want string, args ...string) {
	f.t.Helper()
	f.eventually(fmt.Sprint("success of ringkv ", args), func() bool {
		out, err := f.try(args...)
		f.t.Logf("ringkv %v: %s", args, out)
		if err == nil && !strings.Contains(out, want) {
			f.t.Fatalf("want %q", want)
		}
		return err == nil
	})
}

func (f *fleet) refuses(want string, args ...string) {
	f.t.Helper()
	if out, err := f.try(args...); err == nil || !strings.Contains(out, want) {
		f.t.Fatalf("ringkv %v: %v: %s; want a refusal with %q", args, err, out, want)
	}
}

// writeReceipts writes new keys until ctx ends, and returns those that were acknowledged. The bank's total would not show a lost transfer.
func writeReceipts(ctx context.Context, f *fleet, c *client.Client) (acked []string) {
	for i := 0; ctx.Err() == nil; i++ {
		key := fmt.Sprint("receipt/", i)
		if _, err := c.Put(ctx, key, nil); err == nil {
			acked = append(acked, key)
		}
		f.pause(10 * time.Millisecond)
	}
	return acked
}

// changeReplicasWithKill begins a change, kills a node while replicas move, and waits for the end.
func changeReplicasWithKill(f *fleet, c *client.Client, n int) {
	f.t.Helper()
	f.prints("the cluster is ", "replicas", strconv.Itoa(n), "--no-wait")
	f.pause(rand.N(700 * time.Millisecond))
	victim := rand.IntN(len(f.nodes))
	f.nodes[victim].kill()
	f.t.Logf("killed %s", f.nodes[victim].name)
	f.pause(time.Second)
	f.startReady(victim)
	f.prints(fmt.Sprintf("to %d replicas", n), "replicas", strconv.Itoa(n))
	f.eventually(fmt.Sprintf("every partition has %d replicas", n), func() bool {
		r, err := c.Ring(f.t.Context())
		for _, p := range r.Partitions {
			if len(p.Replicas) != n {
				return false
			}
		}
		return err == nil
	})
}

// survives kills the first nodes, and requires that the accounts and the metadata group stay available. n1 began as the only voter of that.
func (b *bank) survives(kills int) {
	f := b.f
	f.t.Helper()
	dead := []int{0, 1}[:kills]
	for _, i := range dead {
		f.nodes[i].kill()
	}
	moved, reads := b.moved.Load(), b.reads.Load()
	f.eventually("transfers and snapshots succeed", func() bool { return b.moved.Load() > moved+50 && b.reads.Load() > reads+1 })
	f.eventually("a change is refused because n1 is down", func() bool { // that takes a read of the metadata group
		out, _ := f.try("plan", "--replicas", "4")
		return strings.Contains(out, "down or do not answer: n1")
	})
	f.startReady(dead...)
}

// checkIgnoredFlags requires warnings of the flags that differed from the cluster's values, and of no others.
func checkIgnoredFlags(f *fleet) {
	f.t.Helper()
	f.eventually("n1 warns of --replicas, and n5 of --partitions", func() bool {
		return strings.Contains(f.nodes[0].log.String(), "given=1 cluster=5") && strings.Contains(f.nodes[4].log.String(), "given=8 cluster=16")
	})
	for _, p := range f.nodes {
		if log := p.log.String(); strings.Contains(log, "given=3") || strings.Contains(log, "given=64") || strings.Contains(log, "given=16") {
			f.t.Errorf("%s warns of a default, or of the cluster's own value", p.name)
		}
	}
}
