//go:build unix

package wholetest

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// Deleted and expired values leave the engine and the change log within two minutes, without further requests. The node restarts before it
// has freed anything. The raft log is in memory here; cluster/replication/worker tests it.
func TestDeletedSpaceComesBack(t *testing.T) {
	tier.Long(t)
	const values, valueBytes = 800, 60 << 10 // short enough for the change log
	s := shape{nodes: 1, replicas: 1, partitions: 2, threads: 1, deadAfter: 5 * time.Minute, scrubInterval: 24 * time.Hour}
	runScript(t, s, func(w *world) {
		if w.form(); !w.makeWhole() {
			return
		}
		n, value := w.nodes[0], make([]byte, valueBytes)
		for i := range values {
			_, err := n.admin.Put(w.within(time.Minute), fmt.Sprint(i), value, client.TTL(20*time.Second))
			w.must(err)
		}
		w.pass(2 * time.Second)
		engine, changes := w.bytesIn(datadir.Engine(n.disk.dir)), w.bytesIn(datadir.Changes(n.disk.dir))
		for i := range values / 2 {
			w.must(n.admin.Delete(w.within(time.Minute), fmt.Sprint(i)))
		}
		w.kill(n, false)
		w.start(n)
		w.pass(2 * time.Minute)
		if left := w.bytesIn(datadir.Engine(n.disk.dir)); engine < values*valueBytes || left > engine/5 {
			w.t.Errorf("the engine had %d bytes, and has %d", engine, left)
		}
		if left := w.bytesIn(datadir.Changes(n.disk.dir)); changes < values*valueBytes || left > 32<<20 {
			w.t.Errorf("the change log had %d bytes, and has %d", changes, left)
		}
	})
}

// bytesIn returns the size of the files in a directory.
func (w *world) bytesIn(dir string) (sum int64) {
	entries, err := os.ReadDir(dir)
	w.must(err)
	for _, e := range entries {
		if info, err := e.Info(); err == nil { // a merge may have removed it
			sum += info.Size()
		}
	}
	return sum
}
