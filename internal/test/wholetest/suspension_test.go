//go:build unix

package wholetest

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/archive/target"
	"github.com/ringkv/ringkv/internal/routine"
)

func suspensionShape(nodes, replicas, partitions int) shape {
	return shape{
		seed: 1, nodes: nodes, replicas: replicas, partitions: partitions, expect: true, threads: 1,
		deadAfter: time.Hour, scrubInterval: 24 * time.Hour, latency: time.Millisecond, fsync: 5 * time.Millisecond,
	}
}

func (w *world) suspend() string {
	s, err := w.nodes[0].admin.Suspend(w.within(time.Minute))
	w.must(err)
	return s.ID
}

// checkSuspended returns an error unless a node refuses every kind of request for keys and locks.
func (w *world) checkSuspended(n *node) error {
	c, ctx, keys := n.admin, w.within(time.Minute), w.probeKeys()
	second := func(_ any, err error) error { return err }
	list := func(o client.ListOptions) error {
		for _, err := range c.List(ctx, o) {
			return err
		}
		return nil
	}
	for what, err := range map[string]error{
		"get":         second(c.Get(ctx, keys[0])),
		"stale get":   second(c.Get(ctx, keys[0], client.Stale())),
		"put":         second(c.Put(ctx, keys[0], nil)),
		"delete":      c.Delete(ctx, keys[0]),
		"transaction": second(c.Transact(ctx, client.NewTxn().Put(keys[0], nil).Put(keys[1], nil))),
		"reads":       second(c.Transact(ctx, client.NewTxn().Get(keys[0]).Get(keys[1]))),
		"listing":     list(client.ListOptions{}),
		"lock":        second(c.TryLock(ctx, "free")),
		"lock state":  second(c.LockState(ctx, "free")),
	} {
		if !errors.Is(err, client.ErrSuspended) || errors.Is(err, client.ErrUnknownOutcome) {
			return fmt.Errorf("%s at %v: %w, want suspended", what, n, err)
		}
	}
	conn, err := w.desk.Dial(ctx, n.addr(redisPort))
	if err != nil {
		return err
	}
	defer conn.Close()
	replies := bufio.NewReader(conn)
	for _, command := range []string{"GET k", "SET k v", "MGET k l", "SCAN 0"} {
		args := strings.Fields(command)
		_, _ = fmt.Fprintf(conn, "*%d\r\n", len(args))
		for _, arg := range args {
			_, _ = fmt.Fprintf(conn, "$%d\r\n%s\r\n", len(arg), arg)
		}
		if reply, _ := replies.ReadString('\n'); !strings.HasPrefix(reply, "-ABORTED") || !strings.Contains(reply, "suspended") {
			return fmt.Errorf("%s at %v: %q, want suspended", command, n, reply)
		}
	}
	return nil
}

// One of the three nodes has no replica, so only other nodes can tell it of the suspension.
func TestSuspendedClusterRefusesEverything(t *testing.T) {
	playScript(t, suspensionShape(3, 1, 2), func(w *world) {
		held, err := w.nodes[0].admin.Lock(w.within(patience), "held", client.LockTTL(3*time.Second))
		w.must(err)
		waited := make(chan error, len(w.nodes))
		for _, n := range w.nodes {
			watcher, err := n.admin.Watch(w.t.Context(), "")
			w.must(err)
			defer watcher.Close()
			ctx := w.within(time.Minute)
			go func() {
				_, err := n.admin.Lock(ctx, "held")
				waited <- err
			}()
		}
		w.pass(time.Second)
		w.suspend()
		w.pass(10 * time.Second)
		select {
		case <-held.Lost():
		default:
			w.fail("a lock is still renewed")
		}
		for _, n := range w.nodes {
			w.must(w.checkSuspended(n))
			if err := <-waited; !errors.Is(err, client.ErrSuspended) {
				w.fail("a waiter for a lock gets %v", err)
			}
			if watchers := n.process.node.Load().WatchStats().Watchers; watchers > 0 {
				w.fail("%v still serves %d watches", n, watchers)
			}
		}
		w.must(w.nodes[1].admin.EndSuspension(w.within(patience)))
		w.makeWhole()
	})
}

func TestSuspensionOutlastsRestartsAndSnapshots(t *testing.T) {
	playScript(t, suspensionShape(3, 3, 2), func(w *world) {
		id := w.suspend()
		for _, n := range w.nodes {
			w.kill(n, true)
		}
		w.giveEmptyDisk(w.nodes[2])
		for _, n := range w.nodes {
			w.start(n)
		}
		w.must(w.await(func() error {
			if n := w.nodes[2].process.node.Load(); n == nil || !n.Suspended() {
				return errors.New("the new disk has no suspended replica")
			}
			return errors.Join(w.checkSuspended(w.nodes[0]), w.checkSuspended(w.nodes[2]))
		}))
		if again := w.suspend(); again != id {
			w.fail("the ID was %s, and is %s now", id, again)
		}
		w.must(w.nodes[2].admin.EndSuspension(w.within(time.Minute)))
		w.makeWhole()
	})
}

// The partitions of an old site that returns in part stop serving too.
func TestSuspensionWithoutSomePartitions(t *testing.T) {
	playScript(t, suspensionShape(3, 1, 8), func(w *world) {
		w.kill(w.nodes[2], false)
		if _, err := w.nodes[0].admin.Suspend(w.within(time.Minute)); !errors.Is(err, api.ErrUnknownOutcome) {
			w.fail("got %v, want an unknown outcome", err)
		}
		for _, n := range w.nodes[:2] {
			if !n.process.node.Load().Suspended() {
				w.fail("%v is not suspended", n)
			}
		}
	})
}

// The first file with the ID comes within two intervals, and has every acknowledged transfer. That holds for an idle cluster too, whose
// files the archiver otherwise delays.
func TestArchiveOfASuspendedCluster(t *testing.T) {
	playScript(t, suspensionShape(3, 3, 4), func(w *world) {
		path := filepath.Join(w.scratch, "archive")
		dir, err := target.Parse(path, nil)
		w.must(err)
		c := w.newClient(w.desk, client.Config{Nodes: []string{w.nodes[0].http()}})
		cfg := archive.Config{Settings: archive.DefaultSettings(), Cluster: c, Target: dir, Logger: slog.New(slog.DiscardHandler), Now: time.Now}
		defer routine.Start(w.t.Context(), func(ctx context.Context) { w.must(archive.Run(ctx, cfg)) })()
		w.pass(2 * cfg.Interval)
		var commits atomic.Int64
		for _, clients := range []int{4, 0} {
			stop := w.transferInPairs("acct/", clients, clients, &commits)
			w.pass(300 * time.Millisecond)
			id := w.suspend()
			w.pass(2 * cfg.Interval)
			stop()
			number := w.firstFileWith(path, id)
			if sum := w.archivedTransfers(dir, number); sum != commits.Load() || sum == 0 {
				w.fail("the archive has %d transfers, and %d were acknowledged", sum, commits.Load())
			}
			w.must(c.EndSuspension(w.within(patience)))
		}
	})
}

// firstFileWith returns the number of the first file of changes that has the ID of a suspension.
func (w *world) firstFileWith(dir, id string) uint64 {
	names, err := filepath.Glob(filepath.Join(dir, "*", "*.changes"))
	w.must(err)
	for _, name := range names {
		b, err := os.ReadFile(name)
		w.must(err)
		file, err := backupfile.NewArchiveReader(bytes.NewReader(b))
		w.must(err)
		file.Close()
		if file.Header.Suspension == id {
			return file.Header.Number
		}
	}
	w.fail("none of %d files has the ID %s", len(names), id)
	return 0
}

// archivedTransfers sums up what transferInPairs had moved at a restore point.
func (w *world) archivedTransfers(dir archive.Target, number uint64) (sum int64) {
	a, err := archive.Open(w.within(time.Minute), dir, nil)
	w.must(err)
	moment, err := a.Moment(archive.Number(number))
	w.must(err)
	var backup bytes.Buffer
	_, err = moment.Write(w.within(time.Minute), &backup, "", func(int) {})
	w.must(err)
	for item, err := range archive.Items(&backup, "acct/b", "acct/b") {
		w.must(err)
		n, err := strconv.ParseInt(string(item.Value), 10, 64)
		w.must(err)
		sum += n
	}
	return sum
}
