package systemtest

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/members/migration"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/freeport"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// oldCluster is three nodes below feature.Oldest, whose client has written some keys.
type oldCluster struct {
	*fleet.Fleet
	c    *client.Client
	keys int
}

// startOldCluster starts a cluster of a release. Its fleet has a fourth node, which is not started.
func startOldCluster(t *testing.T, commit string) *oldCluster {
	f := fleet.New(t, 4)
	f.Use(fleet.BuildOf(t, commit), 0, 1, 2)
	f.Extra = []string{"--partitions", "8"}
	for i := range 3 {
		f.StartReady(i)
	}
	o := &oldCluster{Fleet: f, c: f.ClientOf(0)}
	t.Cleanup(func() { o.c.Close() })
	f.Settled(o.c, 3)
	o.write()
	return o
}

// write shows that the cluster serves.
func (o *oldCluster) write() {
	o.T.Helper()
	for range 20 {
		key := fmt.Sprint("k", o.keys)
		o.Eventually("a put of "+key, func() bool {
			_, err := o.c.Put(o.T.Context(), key, []byte(key))
			return err == nil
		})
		o.keys++
	}
}

func (o *oldCluster) checkKeys() {
	o.T.Helper()
	for i := range o.keys {
		key := fmt.Sprint("k", i)
		if item, err := o.c.Get(o.T.Context(), key); err != nil || string(item.Value) != key {
			o.T.Fatalf("%s: %+v, %v", key, item, err)
		}
	}
}

// checkRunning fails if one of these nodes has exited.
func (o *oldCluster) checkRunning(nodes ...int) {
	o.T.Helper()
	for _, i := range nodes {
		select {
		case <-o.Nodes[i].Exited():
			o.T.Fatalf("%s has exited", o.Nodes[i].Name)
		default:
		}
	}
}

func (o *oldCluster) stop(i int) {
	o.T.Helper()
	if err := o.Nodes[i].Stop(); err != nil {
		o.T.Fatal(err)
	}
}

// startToday starts a node with today's build, and waits until it has logged all of these texts.
func (o *oldCluster) startToday(i int, flags []string, texts ...string) {
	o.T.Helper()
	p, usual := o.Nodes[i], o.Extra
	from := len(p.Log.String())
	o.Use(fleet.Binary(o.T), i)
	o.Extra = append(flags, usual...)
	o.Start(i)
	o.Extra = usual
	for _, text := range texts {
		o.Eventually(p.Name+" logs "+text, func() bool { return strings.Contains(p.Log.String()[from:], text) })
	}
}

// checkRefused starts a node with today's build and without --migrate.
func (o *oldCluster) checkRefused(i int) {
	o.T.Helper()
	o.Use(fleet.Binary(o.T), i)
	out, err := o.Nodes[i].Serve().CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != cli.ExitUsage {
		o.T.Fatalf("got %v, want exit code %d:\n%s", err, cli.ExitUsage, out)
	}
	rest, found := string(out), false
	for _, step := range []string{"is at feature level", "ringkv upgrade finish", "backup", "Stop all nodes", "--migrate"} {
		if _, rest, found = strings.Cut(rest, step); !found {
			o.T.Fatalf("the refusal lacks %q, or has it too early:\n%s", step, out)
		}
	}
}

// watchFiles returns a function that fails if anything in dir has changed.
func watchFiles(t *testing.T, dir string) (checkUnchanged func(by string)) {
	before := fingerprints(t, dir)
	return func(by string) {
		t.Helper()
		if after := fingerprints(t, dir); !maps.Equal(after, before) {
			t.Fatalf("%s has changed the directory from\n%v\nto\n%v", by, before, after)
		}
	}
}

func fingerprints(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := make(map[string]string)
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil || d.IsDir() {
			all[path] = "directory"
			return err
		}
		content, err := os.ReadFile(path)
		all[path] = fmt.Sprintf("%v %v %.8x", info.Mode(), info.ModTime(), sha256.Sum256(content))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

var migrateFlag = []string{"--migrate"}

// An operator who restarts the nodes of 0.8.0 one by one with today's build harms nothing, with --migrate or without it.
func TestMigrate(t *testing.T) {
	tier.Long(t)
	fleet.InWay(t, func(t *testing.T) { testMigrate(t, release.V080) }, fleet.Secured, fleet.Today)
}

// The first release names no feature level, and its engine has Badger's logs.
func TestMigrateFromTheFirstRelease(t *testing.T) {
	tier.Search(t)
	testMigrate(t, release.First)
}

func testMigrate(t *testing.T, commit string) {
	o := startOldCluster(t, commit)
	o.startToday(3, migrateFlag, "still not admitted", "and this build needs level")
	o.stop(3)
	o.Settled(o.c, 3)

	o.Nodes[2].Kill()
	checkUnchanged := watchFiles(t, o.Nodes[2].Dir)
	o.checkRefused(2)
	checkUnchanged("a start without --migrate")

	o.startToday(2, migrateFlag, "waiting to migrate", "n1 at "+o.Nodes[0].Peer, "n2 at "+o.Nodes[1].Peer)
	o.write()
	o.stop(2)
	checkUnchanged("a start with --migrate")
	o.checkRunning(0, 1)

	o.Use(fleet.BuildOf(t, commit), 2)
	o.StartReady(2)
	o.write()

	for i := range 3 {
		o.checkRunning(i)
		o.Nodes[i].Kill()
		if i < 2 {
			o.startToday(i, migrateFlag, "waiting to migrate")
		}
	}
	o.startToday(2, migrateFlag, "migrated the data directory")
	o.Ready(0, 1, 2)
	o.checkKeys()
	o.write()

	o.stop(1)
	o.startToday(1, migrateFlag) // on newer data
	o.startToday(3, migrateFlag) // on none
	o.Ready(1, 3)
	o.checkKeys()
}

// A member that is frozen would stop when it wakes. A node without a cluster state must find the members by gossip.
func TestMigrateWaitsForHiddenMembers(t *testing.T) {
	tier.Search(t)
	o := startOldCluster(t, release.V080)
	o.stop(2)
	o.Nodes[1].Signal(syscall.SIGSTOP)
	o.startToday(2, migrateFlag, "n2 at "+o.Nodes[1].Peer+" accepts connections, but does not answer")
	o.Nodes[1].Signal(syscall.SIGCONT)
	o.stop(2)
	o.Eventually("gossip has n2 again", func() bool { // it passes on no member that it takes for dead
		cluster, err := o.c.Cluster(t.Context())
		return err == nil && cluster.Nodes[1].Alive
	})

	tables := datadir.Engine(o.Nodes[2].Dir)
	if err := errors.Join(os.RemoveAll(tables), os.Mkdir(tables, 0o700)); err != nil {
		t.Fatal(err)
	}
	o.startToday(2, migrateFlag, "n1 at "+o.Nodes[0].Peer, "n2 at "+o.Nodes[1].Peer)
	o.write()
	o.checkRunning(0, 1)
}

// The stored state of a node lacks the members that have joined or moved while it was down, or while it waits.
func TestMigrateWaitsForMovedMembers(t *testing.T) {
	tier.Search(t)
	o := startOldCluster(t, release.V080)
	o.stop(2)
	o.Use(fleet.BuildOf(t, release.V080), 3)
	o.StartReady(3)
	addrs := freeport.Addrs(t, 2)
	o.stop(1)
	o.Nodes[1].Peer = addrs[0]
	o.StartReady(1)

	checkUnchanged := watchFiles(t, o.Nodes[2].Dir)
	o.startToday(2, migrateFlag, "waiting to migrate")
	for _, i := range []int{1, 3} {
		if want := o.Nodes[i].Name + " at " + o.Nodes[i].Peer; !strings.Contains(o.Nodes[2].Log.String(), want) {
			t.Fatalf("the node does not wait for %s", want)
		}
	}

	o.stop(1)
	o.Nodes[1].Peer = addrs[1]
	o.StartReady(1)
	o.stop(0)
	o.stop(3)
	o.Eventually("n3 waits for n2 at its third address", func() bool { return strings.Contains(o.Nodes[2].Log.String(), "n2 at "+addrs[1]) })
	checkUnchanged("a start with --migrate")
	o.checkRunning(1)
}

// An operator converts one node, and goes back to the old build with the others. A later start of that node must not stop them.
func TestMigratedNodeSparesOldMembers(t *testing.T) {
	tier.Search(t)
	for _, commit := range []string{release.First, release.V080} {
		o := startOldCluster(t, commit)
		for i := range 3 {
			o.stop(i)
		}
		o.startToday(2, migrateFlag, "node is up")
		o.stop(2)
		o.StartReady(0, 1)
		for _, flags := range [][]string{nil, migrateFlag} {
			o.startToday(2, flags, "n1, n2 still run below feature level")
			<-o.Nodes[2].Exited()
			o.write()
			o.checkRunning(0, 1)
		}
	}
}

// A cluster of 0.9.0 that is held below its level needs no stop. After "upgrade finish", a node that has missed the rise goes on.
func TestMigrateBesideAHeldCluster(t *testing.T) {
	tier.Search(t)
	o := startOldCluster(t, release.V080)
	run := func(args ...string) {
		if out, err := o.Command(t.Context(), o.Nodes[:1], args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	run("upgrade", "hold")
	for i := range 3 {
		o.stop(i)
		o.Use(fleet.BuildOf(t, release.Latest), i)
		o.StartReady(i)
	}
	o.Eventually("all nodes have recorded their builds", func() bool {
		out, _ := o.Command(t.Context(), o.Nodes[:1], "upgrade").Output()
		return strings.Count(string(out), "  "+feature.OldestRelease) == 3
	})
	o.stop(2)
	o.checkRefused(2)
	o.startToday(2, migrateFlag, fmt.Sprint("runs at feature level ", feature.Oldest-1))
	run("upgrade", "finish")
	o.Ready(2)
	o.checkRunning(0, 1)
	o.checkKeys()
}

// The steps that come before the wait change no directory of any release, although an open would convert or repair it.
func TestMigrationReadsReleasedDataUnchanged(t *testing.T) {
	tier.Long(t)
	for _, name := range []string{"stopped", "killed", "damaged"} {
		archives, err := filepath.Glob(filepath.Join(releasedDir, "*", name+".tar.gz"))
		if err != nil || len(archives) == 0 {
			t.Fatalf("no directory is %s: %v", name, err)
		}
		for _, archive := range archives {
			commit, dir := filepath.Base(filepath.Dir(archive)), filepath.Join(t.TempDir(), "data")
			unpack(t, archive, dir)
			checkUnchanged := watchFiles(t, dir)
			err := migration.Check(raftlog.OS(), dir)
			if _, needed := errors.AsType[*migration.NeededError](err); needed != (commit != release.Latest) || !needed && err != nil {
				t.Errorf("%s: Check returns %v", archive, err)
			}
			err = badgerdb.Peek(datadir.Engine(dir), datadir.Scratch(dir), func(v engine.View) error {
				state, err := membership.StoredState(v)
				if err == nil && state == nil && name == "stopped" {
					return errors.New("no cluster state")
				}
				return err
			})
			if err != nil {
				t.Errorf("%s: %v", archive, err)
			}
			checkUnchanged("reading " + archive)
		}
	}
}
