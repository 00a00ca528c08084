package systemtest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// TestUpgrade replaces the latest release by today's build on one node at a time, goes back, upgrades again, and raises the feature
// level. The workload runs through all of that. Every answer must be right, no request may fail, and all replicas must be the same.
// An index that is built beside the load must have all keys, whichever build has written them. Then the released build must not start
// any more.
func TestUpgrade(t *testing.T) {
	tier.Long(t)
	fleet.InWay(t, testUpgrade, fleet.Secured, fleet.Today)
}

// upgradeSuccesses is how often each kind of request of the bank succeeds between two restarts. That makes over 100 transfers beside an
// older node, enough to find a bug in every tenth.
const upgradeSuccesses = 6

func testUpgrade(t *testing.T) {
	old, today := fleet.Released(t), fleet.Binary(t)
	f := fleet.New(t, 3)
	f.OpenRedisPorts()
	f.Use(old, 0, 1, 2)
	c := f.StartAll()
	level := levelOf(f, c)
	if fleet.ReleasedFlag() == "" && level != release.LatestLevel {
		t.Errorf("the latest release is at level %d: update package release", level)
	}
	storeParcels(f, c)
	stopParcels := moveParcels(f, c)
	l := startLoad(f, workload.Config{Strict: true, Pause: briskPause, LargestValue: 70 << 10, ArchiveDir: t.TempDir()})
	for _, path := range []string{today, old, today} {
		for i := range f.Nodes {
			transfers := l.Progress(workload.Bank, upgradeSuccesses)
			l.goOn()
			if i > 0 { // the builds are mixed
				l.require(transfers)
				wantRedisTTLs(f)
				wantSharedSortedSet(f)
			}
			l.Rush()
			replaceBuild(f, i, path)
		}
	}
	if level < feature.Newest {
		l.Rush()
		raiseLevel(f, c)
		l.Raise(feature.Newest)
	}
	l.Rush()
	if err := c.CreateIndex(t.Context(), allByDepot); err != nil {
		t.Fatal(err)
	}
	l.require(l.Progress(workload.All, 2))
	l.finish(f.Nodes...)
	stopParcels()
	if keys := wantAllByDepot(f, c); keys <= storedParcels+usualAccounts {
		t.Errorf("the index has only %d keys, so it lacks those of the workload", keys)
	}
	if l.trace.Counts()[workload.CountOrders] == 0 {
		t.Error("no order of a crowd was acknowledged")
	}
	sameReplicas(f)
	if level < feature.Newest {
		cannotGoBack(t, f, old)
	}
}

// replaceBuild stops a node, and starts another build in its place.
func replaceBuild(f *fleet.Fleet, i int, path string) {
	f.T.Helper()
	if err := f.Nodes[i].Stop(); err != nil {
		f.T.Fatal(err)
	}
	f.Use(path, i)
	f.Start(i)
	f.Ready(i)
}

// sameReplicas compares the replicas of the bank's keys. Each of the three nodes has a replica of every partition.
func sameReplicas(f *fleet.Fleet) {
	t, clients := f.T, clientsOfEach(f, f.Nodes)
	t.Helper()
	compared := 0
	for want, err := range clients[0].List(t.Context(), client.ListOptions{Prefix: workload.BankPrefix}) {
		if err != nil {
			t.Fatal(err)
		}
		for i, c := range clients {
			var got client.Item
			f.Eventually(fmt.Sprintf("%s has version %d of %s", f.Nodes[i].Name, want.Version, want.Key), func() bool {
				got, err = c.Get(t.Context(), want.Key, client.Stale())
				return err == nil && got.Version >= want.Version
			})
			if string(got.Value) != string(want.Value) || got.Version != want.Version {
				t.Fatalf("%s: %s has %s at version %d, the leader has %s at version %d",
					want.Key, f.Nodes[i].Name, got.Value, got.Version, want.Value, want.Version)
			}
		}
		compared++
	}
	if compared != usualAccounts+1 {
		t.Errorf("%d keys were compared, want %d accounts and the counter", compared, usualAccounts)
	}
}

// raiseLevel finishes the upgrade right after the last node is ready.
func raiseLevel(f *fleet.Fleet, c *client.Client) {
	f.T.Helper()
	if err := c.FinishUpgrade(f.T.Context()); err != nil {
		f.T.Fatal(err)
	}
	f.Eventually("every node is at the newest feature level", func() bool { return atLevel(f, uint32(feature.Newest)) })
	for _, p := range f.Nodes {
		f.Eventually("the node has built its key index", func() bool { return metricLine(p.Metrics(), "ringkv_key_index_complete") == "1" })
	}
}

// cannotGoBack checks that a released build refuses a directory above its feature level, and that today's build starts on it afterwards.
func cannotGoBack(t *testing.T, f *fleet.Fleet, old string) {
	t.Helper()
	last := f.Nodes[2]
	if err := last.Stop(); err != nil {
		t.Fatal(err)
	}
	f.Use(old, 2)
	f.Start(2)
	select {
	case <-last.Exited():
	case <-time.After(fleet.Patience):
		t.Fatal("the released build serves in a cluster of a higher feature level")
	}
	const reason = `this build reads versions up to \d+; start a newer build`
	if log := last.Log.String(); !regexp.MustCompile(reason).MatchString(log) {
		t.Errorf("the released build does not say why it refuses to start:\n%s", fleet.Tail(log, 5))
	}
	f.Use(fleet.Binary(t), 2)
	f.Start(2)
	f.Ready(2)
}

func atLevel(f *fleet.Fleet, level uint32) bool {
	for _, p := range f.Nodes {
		c, err := p.Connect(client.Config{})
		if err != nil {
			f.T.Fatal(err)
		}
		cluster, err := c.Cluster(f.T.Context())
		_ = c.Close()
		if err != nil || cluster.Upgrade == nil || cluster.Upgrade.Level != level {
			return false
		}
	}
	return true
}

// TestReleasedBuildCannotJoinANewCluster shows that a node of the released build cannot join a cluster with a higher
// feature level.
func TestReleasedBuildCannotJoinANewCluster(t *testing.T) {
	tier.Search(t)
	if feature.Newest == release.LatestLevel {
		t.Skip("today's build has no higher feature level than the latest release")
	}
	t.Parallel()
	f := fleet.New(t, 2)
	f.Use(fleet.Binary(t), 0)
	f.Use(fleet.Released(t), 1)
	f.Start(0)
	f.Ready(0)
	f.Start(1)
	reason := fmt.Sprintf("understands only %d: start a newer build", release.LatestLevel)
	f.Eventually("the released build says why it is not admitted", func() bool { return strings.Contains(f.Nodes[1].Log.String(), reason) })
	c := f.Client()
	defer c.Close()
	cluster, err := c.Cluster(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if len(cluster.Nodes) != 1 || cluster.Nodes[0].State != api.NodeActive {
		t.Errorf("members: %+v", cluster.Nodes)
	}
}
