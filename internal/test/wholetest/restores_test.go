//go:build unix

package wholetest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backups"
)

// backupOfKeys fills a cluster with keys, and returns its backup and the only node of a new, empty cluster.
func (w *world) backupOfKeys(keys int) (file []byte, empty *node) {
	old := w.nodes[0]
	for i := 0; i < keys; {
		txn := client.NewTxn()
		for end := min(i+1000, keys); i < end; i++ {
			txn.Put(fmt.Sprintf("k/%06d", i), []byte("v"))
		}
		_, err := old.admin.Transact(w.within(patience), txn)
		w.must(err)
	}
	stream, err := old.admin.Backup(w.within(time.Minute), "")
	w.must(err)
	defer stream.Close()
	file, err = io.ReadAll(stream)
	w.must(err)
	return file, w.emptyCluster()
}

// emptyCluster starts a new cluster, and returns its only node.
func (w *world) emptyCluster() *node {
	n := w.addNode()
	w.start(n)
	w.must(w.await(func() error { return w.checkReady(n) }))
	return n
}

func restoreScript(t *testing.T, partitions int, play func(*world)) {
	playScript(t, shape{
		seed: 1, nodes: 1, replicas: 1, partitions: partitions, threads: 1, tls: true,
		deadAfter: time.Hour, scrubInterval: 24 * time.Hour, latency: 100 * time.Microsecond, fsync: 5 * time.Millisecond,
	}, play)
}

// An undo begins shortly before a restore ends. The restore must fail, and leave neither keys nor access tokens.
func TestUndoExcludesRunningRestore(t *testing.T) {
	restoreScript(t, 2, func(w *world) {
		w.addToken(w.nodes[0])
		file, n := w.backupOfKeys(20_000)
		body, feed := io.Pipe()
		restored, undone, ctx := make(chan error, 1), make(chan error, 1), w.within(time.Minute)
		go func() {
			_, err := n.admin.Restore(ctx, body)
			restored <- err
		}()
		last := len(file) - 10
		_, _ = feed.Write(file[:last])
		w.pass(3 * time.Second)
		go func() { undone <- n.admin.GiveUpRestore(ctx) }()
		w.pass(200 * time.Millisecond)
		_, _ = feed.Write(file[last:])
		_ = feed.Close()
		restoreErr, undoErr := <-restored, <-undone
		if err := errors.Join(undoErr, w.checkEmpty(n)); err != nil || !errors.Is(restoreErr, api.ErrNotEmpty) {
			w.fail("the restore: %v; the undo: %v", restoreErr, err)
		}
	})
}

// The undo comes at each moment of a restore in turn, until it is too late. It must leave all of the backup, or nothing.
func TestUndoAtEveryStepOfARestore(t *testing.T) {
	restoreScript(t, 4, func(w *world) {
		w.addToken(w.nodes[0])
		file, n := w.backupOfKeys(10)
		for delay := time.Duration(0); !w.failed(); delay += w.shape.fsync / 2 {
			undone, ctx := make(chan error, 1), w.within(time.Minute)
			begun := false
			time.AfterFunc(delay, func() {
				begun = n.process.node.Load().Restoring()
				undone <- n.admin.GiveUpRestore(ctx)
			})
			_, restoreErr := n.admin.Restore(ctx, bytes.NewReader(file))
			undoErr := <-undone
			w.event("the restore: %v; the undo after %v: %v", restoreErr, delay, undoErr)
			if restoreErr == nil {
				tokens, err := n.process.node.Load().AccessTokens().List(time.Now())
				w.must(err)
				found := 0
				for _, err := range n.admin.List(ctx, client.ListOptions{Prefix: "k/"}) {
					w.must(err)
					found++
				}
				tooEarly := !begun && undoErr == nil // an undo before the first step of the restore finds nothing to do
				if found != 10 || len(tokens) != 1 || !tooEarly && !errors.Is(undoErr, api.ErrNotEmpty) {
					w.fail("%d keys and %d tokens are restored, and the undo says %v", found, len(tokens), undoErr)
				}
				if !tooEarly {
					return
				}
				n = w.emptyCluster()
				continue
			}
			if err := errors.Join(undoErr, w.checkEmpty(n)); err != nil {
				w.fail("after the undo: %v", err)
			}
		}
	})
}

// A restore is interrupted when it can no longer be undone, and its keys have filled the disk. Until it ends, clients cannot even delete.
func TestSealedRestoreEndsOnALowDisk(t *testing.T) {
	restoreScript(t, 2, func(w *world) {
		w.addToken(w.nodes[0])
		file, n := w.backupOfKeys(10)
		for limit := w.shape.fsync; !w.failed(); limit += w.shape.fsync / 2 {
			if _, err := n.process.node.Load().Restores().Restore(w.within(limit), bytes.NewReader(file), backups.RestoreOptions{}); err == nil {
				w.fail("no interruption came after the seal")
			}
			w.pass(time.Second)
			if errors.Is(n.admin.GiveUpRestore(w.within(patience)), api.ErrNotEmpty) {
				break
			}
		}
		n.disk.free.Store(minFreeBytes * 3 / 4)
		w.pass(5 * time.Second)
		if _, err := n.admin.Restore(w.within(time.Minute), bytes.NewReader(file)); err != nil {
			w.fail("the restore cannot be undone, and not be finished: %v", err)
			return
		}
		for i := range 10 {
			_, err := n.admin.Get(w.within(patience), fmt.Sprintf("k/%06d", i))
			w.must(err)
		}
	})
}

// A cluster with keys refuses a restore. Its watchers must not notice.
func TestRefusedRestoreKeepsChangeLogs(t *testing.T) {
	restoreScript(t, 2, func(w *world) {
		file, _ := w.backupOfKeys(10)
		old := w.nodes[0]
		cursor := w.cursorOf(old)
		_, err := old.admin.Put(w.within(patience), "after", nil)
		w.must(err)
		if _, err := old.admin.Restore(w.within(patience), bytes.NewReader(file)); !errors.Is(err, api.ErrNotEmpty) {
			w.fail("the restore: %v", err)
		}
		w.resumesWith(old, cursor, "after")
	})
}

// cursorOf returns the cursor of a watch of all keys that begins now.
func (w *world) cursorOf(n *node) string {
	watcher, err := n.admin.Watch(w.within(patience), "")
	w.must(err)
	defer watcher.Close()
	return watcher.Cursor()
}

// resumesWith requires that the first change after a cursor is one of key.
func (w *world) resumesWith(n *node, cursor, key string) {
	var e client.Event
	watcher, err := n.admin.Watch(w.within(patience), "", client.WatchFrom(cursor))
	if err == nil {
		defer watcher.Close()
		e, err = watcher.Next(w.within(patience))
	}
	if err != nil || e.Key != key {
		w.fail("a watch from before the restore gets %q, %v; want %q", e.Key, err, key)
	}
}

// A client writes its first key after a restore has found that partition empty. The restore is refused, and the cluster must go on.
func TestRefusedRestoreLeavesClusterUsable(t *testing.T) {
	restoreScript(t, 64, func(w *world) {
		file, n := w.backupOfKeys(10)
		key, cursor, ctx := w.probeKeys()[1], w.cursorOf(n), w.within(time.Minute)
		written := make(chan error, 1)
		go func() {
			time.Sleep(10 * time.Millisecond)
			_, err := n.admin.Put(ctx, key, []byte("v"))
			written <- err
		}()
		_, restoreErr := n.admin.Restore(ctx, bytes.NewReader(file))
		putErr := <-written
		w.event("put: %v; restore: %v", putErr, restoreErr)
		if _, err := n.admin.Get(w.within(patience), key); putErr != nil || !errors.Is(restoreErr, api.ErrNotEmpty) || err != nil {
			w.fail("the put: %v; the restore: %v; a get: %v", putErr, restoreErr, err)
		} else if !strings.Contains(restoreErr.Error(), "partition 1 has got a key") {
			w.fail("the put came before the restore had looked: %v", restoreErr)
		}
		w.resumesWith(n, cursor, key)
	})
}
