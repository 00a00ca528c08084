package migration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

// CheckOthersFollow keeps a converted node from stopping members that have gone back to their old build since. It returns an error if one
// of them answers below feature.Oldest. It asks only until the cluster has stored that level, so other starts do not wait for it.
//
// v is a view of the node's engine, and peers says how to dial. The node must not listen yet, or two such nodes would wait for each other.
func CheckOthersFollow(ctx context.Context, v engine.View, peers transport.Config) error {
	state, err := membership.StoredState(v)
	if err != nil || state == nil || !storesOldLevel(v) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	members := state.Present()
	old := make([]string, len(members))
	router.FanOut(len(members), func(i int) {
		if found, err := transport.Probe(ctx, peers, members[i].Peer); err == nil && isOldMember(found, state.ClusterID, members) {
			old[i] = members[i].Name
		}
	})
	if old = slices.DeleteFunc(old, func(name string) bool { return name == "" }); len(old) == 0 {
		return nil
	}
	return fmt.Errorf("this node's data directory is migrated, but %s still run below feature level %d, and its start would stop them: "+
		"stop them, start them with this build and --migrate, and then start this node; or leave it stopped, and remove it from their cluster",
		strings.Join(old, ", "), feature.Oldest)
}

// storesOldLevel reports whether the metadata group, as this node has it, has never been at feature.Oldest. The first data of a new
// cluster names a low level too, but no build.
func storesOldLevel(v engine.View) bool {
	item, err := storage.Get(v, ring.MetaPartition, []byte(meta.UpgradeKey))
	if err != nil {
		return errors.Is(err, engine.ErrNotFound) // the first release stores no level
	}
	stored, err := meta.DecodeUpgrade(item.Value)
	return err == nil && stored.Level < feature.Oldest && len(stored.Builds) > 0
}
