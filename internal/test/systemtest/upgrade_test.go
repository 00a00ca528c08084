package systemtest

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// TestUpgrade replaces each released build by today's build on one node at a time, goes back, upgrades again, and raises the feature
// level. The workload runs through all of that, with the parts that the level allows. Every answer must be right, no request may fail, and
// all replicas must be the same. An index that is built beside the load must have all keys, whichever build has written them. Then the
// released build must not start any more.
//
// Only a build up to 0.8.0 may leave the outcome of a request unknown: while it stops, and while it forwards to a node that stops. It
// neither says nor understands a goodbye.
//
// Each subtest has the name of its commit, but that of the latest release is "latest".
func TestUpgrade(t *testing.T) {
	tier.Long(t)
	for _, commit := range releases(t) {
		name := commit
		if commit == release.Latest {
			name = "latest"
		}
		t.Run(name, func(t *testing.T) {
			if commit != release.Latest {
				tier.Search(t)
			}
			t.Parallel() // with each other only
			if strings.HasPrefix(commit, release.First) {
				upgradeFrom(t, commit)
				return
			}
			fleet.InWay(t, func(t *testing.T) { upgradeFrom(t, commit) }, fleet.Secured, fleet.Today)
		})
	}
}

// upgradeSuccesses is how often each kind of request of the bank succeeds between two restarts, in the upgrades from 0.4.0 and 0.6.0,
// from the latest release and from -released. That makes over 100 transfers beside an older node, enough to find a bug in every tenth.
const upgradeSuccesses = 6

func upgradeFrom(t *testing.T, commit string) {
	old, today := fleet.BuildOf(t, commit), fleet.Binary(t)
	f := fleet.New(t, 3)
	f.OpenRedisPorts()
	f.Use(old, 0, 1, 2)
	c := f.StartAll()
	level := levelOf(f, c)
	if fleet.ReleasedFlag() == "" && (level > release.LatestLevel || commit == release.Latest && level != release.LatestLevel) {
		t.Errorf("%s is at level %d: update package release", commit, level)
	}
	pause, successes := calmPause, 0
	if commit == release.V040 || commit == release.V060 || commit == cmp.Or(fleet.ReleasedFlag(), release.Latest) {
		pause, successes = briskPause, upgradeSuccesses
	}
	storeParcels(f, c)
	stopParcels := moveParcels(f, c)
	l := startLoad(f, workload.Config{Strict: true, Pause: pause, LargestValue: 70 << 10, ArchiveDir: t.TempDir()})
	for _, path := range []string{today, old, today} {
		for i, p := range f.Nodes {
			transfers := l.Progress(workload.Bank, successes)
			l.goOn()
			if i > 0 { // the builds are mixed
				l.require(transfers)
				checkMixedRedisPorts(f, level)
			}
			if i == 1 && level < feature.Ledgers {
				wantLedgersRefused(f)
			}
			l.Rush()
			replace := func() { replaceBuild(f, i, path) }
			switch forwarders := addrsOfBuild(f, old); {
			case p.Binary == old:
				l.Excuse(replace)
			case len(forwarders) > 0:
				l.Excuse(replace, forwarders...)
			default:
				replace()
			}
		}
	}
	if level < feature.FieldIndexes {
		wantIndexesRefused(f)
	}
	if level < feature.Newest {
		finishUpgrade(l, c, level)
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
	if level >= release.V040Level && l.trace.Counts()[workload.CountOrders] == 0 {
		t.Error("no order of a crowd was acknowledged")
	}
	sameReplicas(f)
	if level < feature.Newest {
		cannotGoBack(t, f, old, level)
	}
}

// finishUpgrade raises the feature level beside the load, when all nodes have today's build.
func finishUpgrade(l *load, c *client.Client, from feature.Level) {
	f := l.f
	f.T.Helper()
	if from < feature.Ledgers {
		wantLedgersRefused(f)
	}
	l.Rush()
	raiseLevel(f, c)
	l.Raise(feature.Newest)
	f.Eventually("a node takes a sorted set", func() bool { return strings.HasPrefix(redisReply(f, f.Nodes[0].Redis, addScore), ":") })
	if from < feature.Ledgers {
		wantLedgersWork(f, c)
	}
}

// addrsOfBuild returns the HTTP addresses of the nodes that run a build.
func addrsOfBuild(f *fleet.Fleet, path string) (addrs []string) {
	for _, p := range f.Nodes {
		if p.Binary == path {
			addrs = append(addrs, p.HTTP)
		}
	}
	return addrs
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

// engineLevel is the last feature level that has changed the format of the engine.
const engineLevel = feature.NarrowLosses

// cannotGoBack checks that a released build refuses a directory above its feature level, and that today's build starts on it afterwards.
// A build that does not know the engine's format must leave the engine as it is. A later one opens the engine, and refuses the raft log.
func cannotGoBack(t *testing.T, f *fleet.Fleet, old string, level feature.Level) {
	t.Helper()
	last := f.Nodes[2]
	if err := last.Stop(); err != nil {
		t.Fatal(err)
	}
	before := engineFiles(t, last.Dir)
	f.Use(old, 2)
	f.Start(2)
	select {
	case <-last.Exited():
	case <-time.After(fleet.Patience):
		t.Fatal("the released build serves in a cluster of a higher feature level")
	}
	knowsEngine := level >= engineLevel
	reason := `STATE.*unknown phase`
	if knowsEngine {
		reason = `this build reads versions up to \d+; start a newer build`
	}
	if log := last.Log.String(); !regexp.MustCompile(reason).MatchString(log) {
		t.Errorf("the released build does not say why it refuses to start:\n%s", fleet.Tail(log, 5))
	}
	if after := engineFiles(t, last.Dir); !knowsEngine && !maps.Equal(before, after) {
		t.Errorf("the released build has changed the engine's files from %v to %v", slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(after)))
	}
	f.Use(fleet.Binary(t), 2)
	f.Start(2)
	f.Ready(2)
}

// engineFiles returns the contents of the files of a node's engine, by their names.
func engineFiles(t *testing.T, dataDir string) map[string]string {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(datadir.Engine(dataDir), "*"))
	if len(paths) == 0 {
		t.Fatalf("%s has no engine", dataDir)
	}
	files := make(map[string]string)
	for _, path := range paths {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		files[filepath.Base(path)] = string(b)
	}
	return files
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
	t.Parallel()
	f := fleet.New(t, 2)
	f.Use(fleet.Binary(t), 0)
	f.Use(fleet.BuildOf(t, cmp.Or(fleet.ReleasedFlag(), release.First)), 1)
	f.Start(0)
	f.Ready(0)
	f.Start(1)
	f.Eventually("the released build says why it is not admitted", func() bool {
		return strings.Contains(f.Nodes[1].Log.String(), "start a newer build of ringkv")
	})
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

// releases returns the commit of -released, or else all released commits.
func releases(t *testing.T) (commits []string) {
	t.Helper()
	if fleet.ReleasedFlag() != "" {
		return []string{fleet.ReleasedFlag()}
	}
	entries, err := os.ReadDir(releasedDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.IsDir() {
			commits = append(commits, e.Name())
		}
	}
	return commits
}
