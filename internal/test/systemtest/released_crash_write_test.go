package systemtest

import (
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/repair/offline"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
)

const (
	// firstCrashPort is above the ports of localcluster.FreeAddrs, and below those of outgoing connections. A node dials the addresses
	// that its data directory has stored, so no node of another test may listen there.
	firstCrashPort = 32_100
	// crashAttempts is how many clusters are killed at most until one is in the wanted state.
	crashAttempts = 5
	maxCrashFile  = 400_000 // bytes
	tellers       = 24
)

// TestWriteReleasedCrashes writes the crashes with the released build. It is not a test.
func TestWriteReleasedCrashes(t *testing.T) {
	for crash, write := range map[string]func(t *testing.T, dir string) bool{
		crashInDoubt: writeDoubt, crashInSnapshot: writeHalfSnapshot, crashInRestore: writeInterruptedRestore,
	} {
		t.Run(crash, func(t *testing.T) {
			if crash == crashInRestore && fleet.ReleasedFlag() == release.First {
				t.Skip("the first release has no backups")
			}
			dir := dirToRecord(t, filepath.Join("crashes", crash))
			for range crashAttempts {
				if write(t, dir) {
					return
				}
			}
			t.Fatalf("none of %d killed clusters was in that state", crashAttempts)
		})
	}
}

// newCrashWriter returns a writer with three nodes of the released build, which are not started yet.
func newCrashWriter(t *testing.T, partitions string) *writer {
	f := fleet.New(t, 3)
	f.Use(fleet.Released(t), 0, 1, 2)
	f.Extra = []string{"--partitions", partitions}
	for i, p := range f.Nodes {
		addr := func(n int) string { return fmt.Sprintf("127.0.0.1:%d", firstCrashPort+3*i+n) }
		p.HTTP, p.Peer, p.Gossip = addr(0), addr(1), addr(2)
		if i > 0 {
			p.Join = f.Nodes[0].Gossip
		}
	}
	return &writer{t: t, f: f, record: record{Versions: make(map[string]int64)}}
}

// killAll kills the nodes at nearly the same time.
func (w *writer) killAll() {
	for _, p := range w.f.Nodes {
		p.Signal(syscall.SIGKILL)
	}
	for _, p := range w.f.Nodes {
		p.Kill()
	}
}

// saveCrash packs the data directories into dir, beside the record.
func (w *writer) saveCrash(dir string, r *crashRecord) {
	w.t.Helper()
	for _, p := range w.f.Nodes {
		file := filepath.Join(dir, p.Name+".tar.gz")
		pack(w.t, p.Dir, file)
		if info, err := os.Stat(file); err != nil || info.Size() > maxCrashFile {
			w.t.Fatalf("%s is missing, or has more than %d bytes: %v", file, maxCrashFile, err)
		}
	}
	writeJSON(w.t, filepath.Join(dir, "record.json"), r)
}

// writeDoubt kills a cluster while tellers send transactions. It reports whether one of each protocol is in doubt, and only then saves it.
func writeDoubt(t *testing.T, dir string) bool {
	w := newCrashWriter(t, "4")
	w.f.StartAll()
	for i := range 20 {
		w.put(fmt.Sprintf("plain/%02d", i), "", "text/plain", fmt.Sprint("value ", i))
	}
	r := crashRecord{Keys: describeValues(w.f), Transfers: make([]int, tellers)}
	var running sync.WaitGroup
	var underWay atomic.Int64 // tellers with three acknowledged transactions
	for teller := range tellers {
		c := w.f.ClientOf(teller / 3 % 3) // so each node coordinates each protocol
		running.Go(func() {
			for {
				if _, err := c.Transact(t.Context(), tellerTxn(teller)); err != nil {
					return // the nodes were killed
				}
				r.Transfers[teller]++
				if r.Transfers[teller] == 3 {
					underWay.Add(1)
				}
			}
		})
	}
	w.f.Eventually("all tellers are under way", func() bool { return underWay.Load() == tellers })
	w.killAll()
	running.Wait()

	r.InDoubt = tellersInDoubt(w.f)
	protocols := make(map[api.TxnProtocol]bool)
	for _, teller := range r.InDoubt {
		protocols[tellerProtocol(teller)] = true
	}
	t.Logf("the transactions of tellers %v are in doubt", r.InDoubt)
	if len(protocols) < 3 {
		return false
	}
	w.saveCrash(dir, &r)
	return true
}

// tellersInDoubt reads the raft logs of a killed cluster. A transaction is in doubt if a majority of a partition's replicas has logged
// its prepare, and none of them its commit or abort.
func tellersInDoubt(f *fleet.Fleet) []int {
	type participant struct {
		partition raftlog.GroupID
		txn       command.TxnID
	}
	prepares, ended, tellerOf := make(map[participant]int), make(map[participant]bool), make(map[participant]int)
	for _, p := range f.Nodes {
		n := openStopped(f.T, p.Dir)
		for _, g := range n.Log.Groups() {
			for _, e := range loggedEntries(f.T, n, g) {
				c, err := command.Decode(e.Data)
				if err != nil || c.Txn == nil { // raft's own entries are no commands
					continue
				}
				at := participant{g, c.Txn.ID}
				ended[at] = ended[at] || c.Kind == command.KindCommit || c.Kind == command.KindAbort
				if _, key, ok := strings.Cut(string(e.Data), tellerPrefix); ok && c.Kind == command.KindPrepare {
					var teller int
					if _, err := fmt.Sscanf(key, "%d/", &teller); err != nil {
						f.T.Fatal(err)
					}
					prepares[at]++
					tellerOf[at] = teller
				}
			}
		}
		_ = n.Close() // it was only read
	}
	inDoubt, unfinished := make(map[int]bool), 0
	for at, replicas := range prepares {
		if replicas > len(f.Nodes)/2 && !ended[at] {
			inDoubt[tellerOf[at]] = true
			unfinished++
		}
	}
	f.T.Logf("%d of %d prepares have no end", unfinished, len(prepares))
	return slices.Sorted(maps.Keys(inDoubt))
}

func loggedEntries(t *testing.T, n *offline.Node, g raftlog.GroupID) []raftlog.Entry {
	t.Helper()
	entries, err := n.Log.Entries(g, n.Log.FirstIndex(g), n.Log.LastIndex(g)+1, math.MaxUint64)
	if err != nil {
		t.Fatal(err)
	}
	return entries
}

func (w *writer) bulk() {
	w.t.Helper()
	for i := range bulkKeys {
		w.put(bulkKey(i), "", api.TypeOctetStream, string(bulkValue(i)))
	}
}

// writeHalfSnapshot lets n3 join, and kills the cluster when n3 has a part of the raft snapshot on its disk. It reports whether it
// has met that moment, and only then saves the cluster.
func writeHalfSnapshot(t *testing.T, dir string) bool {
	w := newCrashWriter(t, "1")
	defer w.killAll()
	w.f.Extra = append(w.f.Extra, "--log-level", "debug")
	w.f.StartReady(0)
	w.f.StartReady(1)
	w.f.Settled(connect(w.f, client.Config{}), 2)
	w.bulk()
	r := crashRecord{Keys: describeValues(w.f)}

	receiver := w.f.Nodes[2]
	w.f.Start(2)
	logged := func(message string) bool { return strings.Contains(receiver.Log.String(), message+`" partition=0 `) }
	for deadline := time.Now().Add(fleet.Patience); !logged("snapshot installed"); {
		if time.Now().After(deadline) {
			t.Fatal("n3 installs no snapshot")
		}
		// The installation takes milliseconds, and the engine syncs once a second. So n3 runs in short slices, and its clock goes on.
		receiver.Signal(syscall.SIGCONT)
		w.f.Pause(500 * time.Microsecond)
		receiver.Signal(syscall.SIGSTOP)
		w.f.Pause(2 * time.Millisecond)
		if !logged("installing snapshot") {
			continue
		}
		w.f.Pause(100 * time.Millisecond)
		if isHalfInstalled(t, receiver.Dir) {
			break
		}
	}
	w.killAll()
	if !isHalfInstalled(t, receiver.Dir) {
		return false
	}
	w.saveCrash(dir, &r)
	return true
}

// isHalfInstalled reports whether a data directory has the marker of an installation, its file, and some but not all of its keys.
// The node may be paused.
func isHalfInstalled(t *testing.T, dir string) bool {
	t.Helper()
	unlocked := filepath.Join(t.TempDir(), "copy")
	defer os.RemoveAll(unlocked)
	if err := os.CopyFS(unlocked, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	n := openStopped(t, unlocked)
	defer n.Close()
	view := n.Engine.View()
	defer view.Close()
	marker, err := layout.ReadMarker(view, 0)
	file, pending := marker.File, marker.Kind == layout.InstallMarker
	if err != nil {
		t.Fatal(err)
	}
	chunks, all := storedChunks(t, n, 1)
	t.Logf("installation pending: %t, with %d of %d bytes", pending, chunks, all)
	_, err = os.Stat(filepath.Join(datadir.Snapshots(dir), file))
	return pending && err == nil && chunks > 0 && chunks < all
}

// storedChunks returns how many bytes of the bulk's values the engine of a node has, and how many there are. Values of that length
// are stored in chunks.
func storedChunks(t *testing.T, n *offline.Node, partitions ring.PartitionID) (stored, all int) {
	t.Helper()
	view := n.Engine.View()
	defer view.Close()
	for p := range partitions {
		start, end := layout.BucketRange(p, layout.BucketItemChunk)
		err := view.Scan(start, end, false, func(_, chunk []byte) (bool, error) {
			stored += len(chunk)
			return true, nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return stored, bulkKeys * len(bulkValue(0))
}

// writeInterruptedRestore sends a cluster two thirds of a backup, and kills it while it waits for the rest. It reports whether each
// node has some but not all of the keys, and only then saves the cluster.
func writeInterruptedRestore(t *testing.T, dir string) bool {
	source, file := newWriter(t, "2"), filepath.Join(dir, restoredFile)
	source.f.StartReady(0)
	source.bulk()
	r := crashRecord{Keys: describeValues(source.f)}
	source.backup(file)
	source.killAll()
	backup, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}

	w := newCrashWriter(t, "4")
	w.f.StartAll()
	c := w.f.ClientOf(0)
	body, sender := io.Pipe()
	var running sync.WaitGroup
	running.Go(func() { _, _ = c.Restore(t.Context(), body) })           // it fails when the nodes are killed
	running.Go(func() { _, _ = sender.Write(backup[:len(backup)*2/3]) }) // the check of the directories shows what has arrived
	w.f.Eventually("the restore has begun", func() bool {
		a := (&exchange{Method: http.MethodGet, Path: keyPath(bulkKey(0))}).send(t, w.f)
		return a.Status == http.StatusServiceUnavailable && strings.Contains(a.Body, `"restoring"`)
	})
	w.f.Pause(4 * time.Second) // the engines sync once a second
	w.killAll()
	_ = sender.Close() // it returns no error
	running.Wait()
	for _, p := range w.f.Nodes {
		n := openStopped(t, p.Dir)
		stored, all := storedChunks(t, n, 4)
		_ = n.Close() // it was only read
		t.Logf("%s has %d of %d bytes", p.Name, stored, all)
		if stored == 0 || stored >= all {
			return false
		}
	}
	w.saveCrash(dir, &r)
	return true
}
