package snapshot

import (
	"fmt"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// PendingInstall returns the name of the snapshot file of an unfinished install. Before the partition can be opened, the
// install must be repeated or the partition deleted.
func PendingInstall(r engine.Reader, id ring.PartitionID) (file string, ok bool, err error) {
	m, err := layout.ReadMarker(r, id)
	if err != nil {
		return "", false, fmt.Errorf("pending install: %w", err)
	}
	return m.File, m.Kind == layout.InstallMarker, nil
}
