package systemtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// TestChangeReplicas takes five nodes from 1 replica to 3, 5 and 3 beside the workload. It kills a node during each change, and afterwards
// as many as the new number tolerates. It shows that every answer is right, and that no acknowledged write is lost.
func TestChangeReplicas(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f := fleet.New(t, 5)
	f.Extra = []string{"--replicas", "1", "--partitions", "16"}
	f.Start(0)
	f.Ready(0)
	f.Extra = nil
	f.StartReady(1, 2, 3)
	f.Extra = []string{"--partitions", "8"}
	f.StartReady(4)
	f.Extra = []string{"--replicas", "1", "--partitions", "16"}
	c := f.Client()
	defer c.Close()
	f.Settled(c, 5)
	prints(f, "1 replica of each partition", "replicas")
	prints(f, "32 replicas, ", "plan", "--replicas", "3")
	refuses(f, "the cluster has 5. Start 1 more", "replicas", "6")
	refuses(f, "want 1 to 9", "replicas", "0")

	l := startLoad(f, workload.Config{Pause: calmPause, Accounts: manyAccounts})
	for _, n := range []int{3, 5, 3} {
		changeReplicasWithKill(f, l.faults, c, n)
		survives(l, (n-1)/2)
	}
	l.finish(f.Nodes...)
	prints(f, "set to 3 replicas already", "replicas", "3")
	checkIgnoredFlags(f)
}

// tryCommand runs a client command with all nodes, and returns its output.
func tryCommand(f *fleet.Fleet, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(f.T.Context(), fleet.Patience)
	defer cancel()
	out, err := f.Command(ctx, f.Nodes, args...).CombinedOutput()
	return string(out), err
}

// prints repeats a command until it succeeds, since a busy node may count as down, and requires want in its output.
func prints(f *fleet.Fleet, want string, args ...string) {
	f.T.Helper()
	f.Eventually(fmt.Sprint("success of ringkv ", args), func() bool {
		out, err := tryCommand(f, args...)
		f.T.Logf("ringkv %v: %s", args, out)
		if err == nil && !strings.Contains(out, want) {
			f.T.Fatalf("want %q", want)
		}
		return err == nil
	})
}

func refuses(f *fleet.Fleet, want string, args ...string) {
	f.T.Helper()
	if out, err := tryCommand(f, args...); err == nil || !strings.Contains(out, want) {
		f.T.Fatalf("ringkv %v: %v: %s; want a refusal with %q", args, err, out, want)
	}
}

// changeReplicasWithKill begins a change, kills a node while replicas move, and waits for the end.
func changeReplicasWithKill(f *fleet.Fleet, rng *rand.Rand, c *client.Client, n int) {
	f.T.Helper()
	prints(f, "the cluster is ", "replicas", strconv.Itoa(n), "--no-wait")
	f.Pause(seed.N(rng, 700*time.Millisecond))
	victim := rng.IntN(len(f.Nodes))
	f.Nodes[victim].Kill()
	f.T.Logf("killed %s", f.Nodes[victim].Name)
	f.Pause(time.Second)
	f.StartReady(victim)
	prints(f, fmt.Sprintf("to %d replicas", n), "replicas", strconv.Itoa(n))
	f.Eventually(fmt.Sprintf("every partition has %d replicas", n), func() bool {
		r, err := c.Ring(f.T.Context())
		for _, p := range r.Partitions {
			if len(p.Replicas) != n {
				return false
			}
		}
		return err == nil
	})
}

// survives kills the first nodes, and requires that the keys and the metadata group stay available. n1 began as the only voter of that.
func survives(l *load, kills int) {
	f := l.f
	f.T.Helper()
	dead := []int{0, 1}[:kills]
	for _, i := range dead {
		f.Nodes[i].Kill()
	}
	l.goOn()                                                             // its audit reads all partitions
	f.Eventually("a change is refused because n1 is down", func() bool { // that takes a read of the metadata group
		out, _ := tryCommand(f, "plan", "--replicas", "4")
		return strings.Contains(out, "down or do not answer: n1")
	})
	f.StartReady(dead...)
}

// checkIgnoredFlags requires warnings of the flags that differed from the cluster's values, and of no others.
func checkIgnoredFlags(f *fleet.Fleet) {
	f.T.Helper()
	f.Eventually("n1 warns of --replicas, and n5 of --partitions", func() bool {
		return strings.Contains(f.Nodes[0].Log.String(), "given=1 cluster=5") && strings.Contains(f.Nodes[4].Log.String(), "given=8 cluster=16")
	})
	for _, p := range f.Nodes {
		if log := p.Log.String(); strings.Contains(log, "given=3") || strings.Contains(log, "given=64") || strings.Contains(log, "given=16") {
			f.T.Errorf("%s warns of a default, or of the cluster's own value", p.Name)
		}
	}
}
