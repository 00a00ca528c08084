package cluster

import (
	"bytes"
	"io"
	"testing"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// Nodes that form a cluster together have its feature level as soon as they are ready.
func TestRestoreAsSoonAsANewClusterIsReady(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		tc := emptyCluster(t)
		old := start(t, tc.config("old"))
		ready(t, old)
		put(t, old, "k", "v")
		var file bytes.Buffer
		if err := old.backups.Write(t.Context(), nil, func() io.Writer { return &file }); err != nil {
			t.Fatal(err)
		}
		configs := tc.together(3, 3)
		first := start(t, configs[0])
		sameCluster(t, first, start(t, configs[1]), start(t, configs[2]))
		if got, err := first.restores.Restore(t.Context(), &file, backups.RestoreOptions{}); err != nil || got.Keys != 1 {
			t.Errorf("restored %+v, %v; want 1 key", got, err)
		}
	})
}
