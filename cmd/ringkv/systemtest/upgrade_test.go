package systemtest

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/datadir"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/tier"
)

// TestUpgrade replaces each released build by today's build on one node at a time, goes back, and upgrades again,
// while clients transfer money. It shows that every request gets a response, that no money is lost, and that all
// replicas are the same. Only a node of a released build may stop without a response, and only for requests without
// an idempotency key: such a node closes an idle connection without a word, while a request may be on its way.
// If today's build has a higher feature level, that rises at the end. Then the released build must not start any more.
func TestUpgrade(t *testing.T) {
	tier.Long(t)
	for _, commit := range releases(t) {
		t.Run(commit, func(t *testing.T) {
			t.Parallel() // with each other only
			if strings.HasPrefix(commit, fleet.FirstRelease) {
				upgradeFrom(t, fleet.Released(t))
				return
			}
			fleet.InWay(t, func(t *testing.T) { upgradeFrom(t, fleet.BuildOf(t, commit)) }, fleet.Secured, fleet.Today)
		})
	}
}

func upgradeFrom(t *testing.T, old string) {
	f := fleet.New(t, 3)
	f.Use(old, 0, 1, 2)
	f.Start(0)
	f.Ready(0)
	f.Start(1)
	f.Start(2)
	f.Ready(0, 1, 2)
	rises := !atLevel(f, uint32(feature.Newest))
	b := newBank(f)
	b.open(t)

	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for id := range 8 {
		wg.Go(func() { b.work(ctx, id) })
	}
	wg.Go(func() { b.audit(ctx) })
	for _, path := range []string{fleet.Binary(t), old, fleet.Binary(t)} {
		for i := range f.Nodes {
			b.releasedStops.Store(f.Nodes[i].Binary == old)
			replaceBuild(f, i, path)
		}
	}
	stop()
	wg.Wait()
	b.finalAudit(t)
	select {
	case err := <-b.failure:
		t.Error(err)
	default:
	}
	t.Logf("%d transfers, %d refused, %d cut off by the released build; %d snapshots",
		b.moved.Load(), b.refused.Load(), b.cut.Load(), b.reads.Load())
	if b.lost.Load() > 0 || len(b.errs) > 0 {
		t.Errorf("requests failed: %v", b.errs)
	}
	if b.moved.Load() < 100 {
		t.Error("too few transfers to show anything")
	}
	sameReplicas(t, f)
	if rises {
		finishUpgrade(t, f, old)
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

// sameReplicas compares the replicas of all accounts. Each of the three nodes has a replica of every partition.
func sameReplicas(t *testing.T, f *fleet.Fleet) {
	t.Helper()
	var clients []*client.Client
	for _, p := range f.Nodes {
		c, err := p.Connect(client.Config{Direct: true})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		clients = append(clients, c)
	}
	for i := range bankAccounts {
		want, err := clients[0].Get(t.Context(), account(i), client.Stale())
		if err != nil {
			t.Fatal(err)
		}
		for n, c := range clients[1:] {
			got, err := c.Get(t.Context(), account(i), client.Stale())
			if err != nil || string(got.Value) != string(want.Value) || got.Version != want.Version {
				t.Fatalf("%s: %s has %s at version %d, n1 has %s at version %d (%v)",
					account(i), f.Nodes[n+1].Name, got.Value, got.Version, want.Value, want.Version, err)
			}
		}
	}
}

// finishUpgrade raises the feature level, and checks that a node cannot go back afterwards.
func finishUpgrade(t *testing.T, f *fleet.Fleet, old string) {
	t.Helper()
	c := f.Client()
	defer c.Close()
	if err := c.FinishUpgrade(t.Context()); err != nil { // right after the last node is ready
		t.Fatal(err)
	}
	f.Eventually("every node is at the newest feature level", func() bool { return atLevel(f, uint32(feature.Newest)) })
	if _, err := c.Put(t.Context(), "after", []byte("1")); err != nil {
		t.Fatal(err)
	}
	for _, p := range f.Nodes {
		f.Eventually("the node has built its key index", func() bool { return metricLine(p.Metrics(), "ringkv_key_index_complete") == "1" })
	}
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
	if log := last.Log.String(); !strings.Contains(log, "STATE") || !strings.Contains(log, "unknown phase") {
		t.Errorf("the released build does not say why it refuses to start:\n%s", fleet.Tail(log, 5))
	}
	if after := engineFiles(t, last.Dir); !maps.Equal(before, after) {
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
	tier.Long(t)
	t.Parallel()
	f := fleet.New(t, 2)
	f.Use(fleet.Binary(t), 0)
	f.Use(fleet.Released(t), 1)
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
