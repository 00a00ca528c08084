package measure

import (
	"crypto/rand"
	"flag"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/fleet"
)

var spaceValueKiB = flag.Int("space-value-kib", 0, "size of the values with which TestDeletedSpaceComesBack writes 300 MiB; 0: it does not run")

// TestDeletedSpaceComesBack deletes 300 MiB on three nodes with default settings. Without further requests, each data directory must
// shrink to a fifth within two minutes. internal/test/wholetest has a smaller version in virtual time.
func TestDeletedSpaceComesBack(t *testing.T) {
	if *spaceValueKiB == 0 {
		t.Skip("needs -space-value-kib")
	}
	f, c := fleet.StartCluster(t, 3)
	value := make([]byte, *spaceValueKiB<<10)
	_, _ = rand.Read(value)
	forEachKey := func(do func(key string) error) {
		var wg sync.WaitGroup
		clients := max(2, 256 / *spaceValueKiB)
		for first := range clients {
			wg.Go(func() {
				for i := first; i < 300<<20/len(value) && !t.Failed(); i += clients {
					if err := do(fmt.Sprint("space/", i)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		if wg.Wait(); t.Failed() {
			t.FailNow()
		}
	}
	forEachKey(func(key string) error {
		_, err := c.Put(t.Context(), key, value)
		return err
	})
	var before []int64
	for _, p := range f.Nodes {
		before = append(before, bytesIn(p.Dir))
	}
	forEachKey(func(key string) error { return c.Delete(t.Context(), key) })
	deleted, poll := time.Now(), time.Tick(time.Second)
	for i, p := range f.Nodes {
		for bytesIn(p.Dir) > before[i]/5 && time.Since(deleted) < 2*time.Minute {
			<-poll
		}
		in := func(dir string) int64 { return bytesIn(filepath.Join(p.Dir, dir)) >> 20 }
		after := bytesIn(p.Dir)
		t.Logf("%s: %d MiB, and %d MiB after %.0f s: engine %d, raft log %d, change log %d", p.Name, before[i]>>20, after>>20,
			time.Since(deleted).Seconds(), in("data"), in("log"), in("changes"))
		if after > before[i]/5 {
			t.Errorf("%s: more than a fifth is left", p.Name)
		}
	}
}

// bytesIn returns the size of the files below a directory. It ignores those that are removed meanwhile.
func bytesIn(dir string) (sum int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			sum += info.Size()
		}
		return nil
	})
	return sum
}
