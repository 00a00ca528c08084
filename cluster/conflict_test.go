package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// n1 acknowledges writes together with n3, and is then put back to an old image of its disk. It forms a majority with n2, which was
// behind. n3 returns with the only copy of those writes.
func TestNodeWithConflictingLogStops(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		r := newRoster(t, 3)
		r.found(r.firstState(3))
		write := func(via int, value string, n int) {
			t.Helper()
			r.awaitLeaders(via)
			for i := range n {
				r.wait("a write", func() bool {
					_, _, err := r.running[via].Write(t.Context(), keys.Write{Key: fmt.Append(nil, "k", i), Value: []byte(value)})
					return err == nil
				})
			}
		}
		r.start(1, 2, 3)
		write(1, "first", 1)
		r.stop(1, 2, 3)
		disk, image := r.configs[1].DataDir, filepath.Join(t.TempDir(), "image")
		r.must("take the image", os.CopyFS(image, os.DirFS(disk)))
		r.start(1, 3)
		write(3, "lost", 20)
		r.stop(1, 3)
		r.must("put the image back", errors.Join(os.RemoveAll(disk), os.Rename(image, disk)))
		r.start(1, 2)
		write(1, "kept", 10)

		r.start(3)
		back := r.running[3]
		r.wait("the end of n3", func() bool {
			if item, err := back.Get(t.Context(), []byte("k0"), false); err == nil && string(item.Value) != "kept" {
				t.Fatalf("n3 has answered a linearizable read with %q", item.Value)
			}
			return back.Err() != nil
		})
		r.stop(3)
		_, again := Start(r.configs[3])
		for _, err := range []error{back.Err(), again} {
			if !errors.Is(err, local.ErrConflictingLog) || !strings.Contains(err.Error(), "its leader, node") || !strings.Contains(err.Error(), "ringkv salvage "+back.cfg.DataDir) {
				t.Errorf("n3 has stopped with: %v", err)
			}
		}
		write(2, "later", 10)

		r.stop(1, 2) // the operator decides for n3's data
		r.must("remove the note", os.Remove(datadir.Conflict(back.cfg.DataDir)))
		r.start(3)
		for i := range 10 {
			r.wait("n3's own value", func() bool {
				item, err := r.running[3].Get(t.Context(), fmt.Append(nil, "k", i), true)
				return err == nil && string(item.Value) == "lost"
			})
		}
	})
}
