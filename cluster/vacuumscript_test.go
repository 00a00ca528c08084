package cluster

import (
	"bytes"
	"context"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/network"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// The two forms of a vacuum.
const (
	withWait = false
	withNow  = true
)

// vacuumScript is a cluster with the steps of the tests of vacuums. Its requests go to the first node.
type vacuumScript struct{ *testCluster }

// runVacuumScript runs a script in virtual time.
func runVacuumScript(t *testing.T, nodes int, script func(c vacuumScript), changes ...func(*Config)) {
	t.Helper()
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		slow := func(c *Config) { c.Tick = 100 * time.Millisecond }
		c := vacuumScript{newTestCluster(t, nodes, append([]func(*Config){slow}, changes...)...)}
		c.awaitPlacement()
		script(c)
	})
}

// awaitPlacement waits until no replica moves.
func (c vacuumScript) awaitPlacement() {
	c.t.Helper()
	c.wait("the end of all moves", func() bool {
		moves, err := c.nodes[0].members.Moves(c.t.Context())
		return err == nil && len(moves) == 0
	})
}

// apart puts a round trip between all nodes of one cluster.
func apart(roundTrip time.Duration) func(*Config) {
	var shared network.Sockets
	return func(c *Config) {
		if c.Name == "n1" {
			shared = memnet.New(1, roundTrip/2).Host(netip.MustParseAddr("127.0.0.1"))
		}
		c.Network = shared
		c.dial = network.Dialer(shared, net.Dialer{})
	}
}

func (c vacuumScript) tryStart(now bool) (v vacuumstatus.Vacuum, resumed bool, err error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
	defer cancel()
	return c.nodes[0].Vacuums().Start(ctx, now)
}

// start starts a new vacuum.
func (c vacuumScript) start(now bool) vacuumstatus.Vacuum {
	c.t.Helper()
	v, resumed, err := c.tryStart(now)
	if err != nil || resumed {
		c.t.Fatalf("start: resumed %t, %v", resumed, err)
	}
	return v
}

// resume repeats the command that has started first.
func (c vacuumScript) resume(first vacuumstatus.Vacuum) vacuumstatus.Vacuum {
	c.t.Helper()
	v, resumed, err := c.tryStart(withWait)
	if err != nil || !resumed || v.Number != first.Number || !v.Started.Equal(first.Started) {
		c.t.Fatalf("resume %+v: got %+v, resumed %t, %v", first, v, resumed, err)
	}
	return v
}

// await returns an attempt of a vacuum once it has a property. That must be within two minutes.
func (c vacuumScript) await(v vacuumstatus.Vacuum, what string, has func(*vacuumstatus.Vacuum) bool) vacuumstatus.Vacuum {
	c.t.Helper()
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		all, err := c.nodes[0].Vacuums().List(c.t.Context())
		i := slices.IndexFunc(all, func(x vacuumstatus.Vacuum) bool { return x.Number == v.Number && x.Attempt == v.Attempt })
		if i >= 0 && has(&all[i]) {
			return all[i]
		}
		if i >= 0 && all[i].State != vacuumstatus.Running || time.Since(began) > 2*time.Minute {
			c.t.Fatalf("after %v, want %s: %+v, %v", time.Since(began), what, all, err)
		}
	}
}

func (c vacuumScript) completes(v vacuumstatus.Vacuum) vacuumstatus.Vacuum {
	c.t.Helper()
	return c.await(v, "its completion", func(v *vacuumstatus.Vacuum) bool { return v.State == vacuumstatus.Completed })
}

func (c vacuumScript) fails(v vacuumstatus.Vacuum, cause string) {
	c.t.Helper()
	c.await(v, "the failure: "+cause, func(v *vacuumstatus.Vacuum) bool {
		return v.State == vacuumstatus.Failed && strings.Contains(v.Cause, cause)
	})
}

func (c vacuumScript) shows(v vacuumstatus.Vacuum, text string) vacuumstatus.Vacuum {
	c.t.Helper()
	return c.await(v, "the progress: "+text, func(v *vacuumstatus.Vacuum) bool { return strings.Contains(v.Progress, text) })
}

// waitsFor returns when a vacuum has shown a text, and still shows it after longer than any obstacle may last.
func (c vacuumScript) waitsFor(v vacuumstatus.Vacuum, text string) vacuumstatus.Vacuum {
	c.t.Helper()
	c.shows(v, text)
	time.Sleep(12 * time.Second)
	return c.shows(v, text)
}

// sleeps returns for how long a vacuum expects to wait for stored responses.
func (c vacuumScript) sleeps(v vacuumstatus.Vacuum) time.Duration {
	c.t.Helper()
	v = c.await(v, "a wait for responses", func(v *vacuumstatus.Vacuum) bool { return v.WaitLeft() > 0 })
	return v.WaitLeft()
}

// driver returns the index of the node that leads the metadata group.
func (c vacuumScript) driver() (i int) {
	c.t.Helper()
	c.wait("a leader of the metadata group", func() bool {
		i = c.leaderIndex(ring.MetaPartition)
		return i >= 0
	})
	return i
}

// bystander returns the index of a node that neither gets the script's requests nor drives the vacuum.
func (c vacuumScript) bystander() int {
	if last := len(c.nodes) - 1; c.driver() != last {
		return last
	}
	return 1
}

// putAndDelete leaves a mark in all kinds of files, as a key and as a value.
func (c vacuumScript) putAndDelete(mark string) {
	c.t.Helper()
	_, _, err := c.nodes[0].Write(c.t.Context(), keys.Write{Key: []byte(mark), Value: []byte(mark)})
	c.must("put", err)
	for i := range c.nodes {
		c.flush(i)
	}
	c.must("delete", c.delete(0, mark))
	c.wantStored(mark)
}

// filesWith returns the files of all nodes that contain a mark. Tables as small as these are not compressed.
func (c vacuumScript) filesWith(mark string) (files []string) {
	for _, n := range c.nodes {
		c.must("search", filepath.WalkDir(n.cfg.DataDir, func(path string, _ fs.DirEntry, _ error) error {
			if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(mark)) { // a file may be gone by now
				files = append(files, path)
			}
			return nil
		}))
	}
	return files
}

func (c vacuumScript) wantStored(mark string) {
	c.t.Helper()
	if len(c.filesWith(mark)) == 0 {
		c.t.Fatalf("no file has %q", mark)
	}
}

func (c vacuumScript) wantErased(mark string) {
	c.t.Helper()
	if files := c.filesWith(mark); len(files) > 0 {
		c.t.Fatalf("%q is still in %v", mark, files)
	}
}

// holdView keeps node i from compacting its tables until release is called.
func (c vacuumScript) holdView(i int) (release func()) {
	release = sync.OnceFunc(c.nodes[i].tables.View().Close)
	c.t.Cleanup(release)
	return release
}

// backupWithResponse returns a backup with an index and a stored response that expires soon. That saves a day of virtual time.
func (c vacuumScript) backupWithResponse(response string, ttl time.Duration) *bytes.Buffer {
	c.t.Helper()
	var file bytes.Buffer
	w, err := backupfile.NewWriter(&file, backupfile.Header{
		ID: 1, Cluster: "other", Created: time.Now(), Indexes: []fieldindex.Definition{depotIndex("depots", "parcels/")},
	})
	c.must("begin a backup", err)
	compressor, err := backupfile.NewCompressor()
	c.must("compressor", err)
	records := command.AppendRestoredResponse(nil, &command.RestoredResponse{
		IdempotencyKey: command.IdempotencyKey{Hash: [16]byte{1}, BodyHash: [32]byte{1}},
		TTL:            command.Millis(ttl.Milliseconds()), Response: []byte(response),
	})
	c.must("write a block", w.Write(&backupfile.Records{Responses: 1, Compressed: compressor.Compress(records)}))
	c.must("end a backup", w.Close(0, nil))
	return &file
}

// storeResponse restores a stored response into an empty cluster.
func (c vacuumScript) storeResponse(response string, ttl time.Duration) {
	c.t.Helper()
	_, err := c.nodes[0].restores.Restore(c.t.Context(), c.backupWithResponse(response, ttl), backups.RestoreOptions{})
	c.must("restore", err)
}

// becomeStandby loads a first restore point with a stored response into an empty cluster.
func (c vacuumScript) becomeStandby(response string, ttl time.Duration) standby.Point {
	c.t.Helper()
	to := standby.Point{Cursor: "first", Time: time.Now().UTC().Truncate(time.Second)}
	_, err := c.nodes[0].Standby().Load(c.t.Context(), "", to, c.backupWithResponse(response, ttl))
	c.must("load", err)
	return to
}
