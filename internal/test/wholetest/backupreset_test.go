//go:build unix

package wholetest

import (
	"bytes"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/seed"
)

// The connections of another node break once, and are back at once. Its view is still open, so the backup can go on.
func TestBackupSurvivesBrokenConnection(t *testing.T) {
	script(t, func(w *world) {
		rng := seed.Rand(t)
		for i := range 160 {
			_, err := w.nodes[0].admin.Put(w.within(patience), fmt.Sprint("k", i), rot.Noise(rng, 64<<10))
			w.must(err)
		}
		leader := w.leaders(w.nodes[0])[0]
		at, other := w.any(func(n *node) bool { return n.name != leader }), w.any(func(n *node) bool { return n.name == leader })
		stream, err := at.admin.Backup(w.within(time.Minute), "")
		w.must(err)
		defer stream.Close()
		head := make([]byte, 1<<20)
		_, err = io.ReadFull(stream, head)
		w.must(err)
		w.setLinks([]*node{other}, []*node{at}, memnet.Link{Delay: 100 * time.Millisecond}) // so that a read is under way
		time.AfterFunc(300*time.Millisecond, func() { w.net.Reset(other.ip) })
		if _, _, err := backupfile.Verify(io.MultiReader(bytes.NewReader(head), stream), func(*backupfile.Header, int) {}); err != nil {
			w.fail("the backup: %v", err)
		}
	})
}
