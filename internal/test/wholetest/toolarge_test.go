//go:build unix

package wholetest

import (
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// The work of the refusal is counted in bytes that the three nodes allocate.
func TestRepeatedGetsOfLargeValueAreRefusedCheaply(t *testing.T) {
	playScript(t, distantShape(3, 4, time.Millisecond), func(w *world) {
		const mib = 1 << 20
		app := w.nodes[0].admin
		_, err := app.Put(w.within(patience), "{a}large", make([]byte, mib))
		w.must(err)
		w.pass(time.Second)
		for _, written := range []string{"{a}small", "b", "c", "d"} {
			txn := client.NewTxn().Put(written, nil)
			for range 1000 {
				txn.Get("{a}large")
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, err := app.Transact(w.within(patience), txn)
			w.pass(100 * time.Millisecond)
			runtime.ReadMemStats(&after)
			used := (after.TotalAlloc - before.TotalAlloc) / mib
			if t.Logf("with a put of %s: %d MiB", written, used); !errors.Is(err, client.ErrTooLarge) || used > 24 {
				t.Errorf("with a put of %s the nodes allocate %d MiB, and answer %v", written, used, err)
			}
		}
	})
}
