package systemtest

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestVacuumDuringAnUpgrade erases what the latest release has written and deleted, while one node still runs that release.
func TestVacuumDuringAnUpgrade(t *testing.T) {
	tier.Search(t)
	old, today := fleet.Released(t), fleet.Binary(t)
	f := fleet.New(t, 3)
	f.Extra = []string{"--partitions", "4"}
	f.Use(old, 0, 1, 2)
	e := &erasure{Fleet: f, client: f.StartAll()}
	f.Ringkv("put", "other", keptValue.text())
	f.Ringkv("put", "person/"+keyName.text(), plainValue.text())
	f.Ringkv("put", "person/photo", strings.Repeat(longValue.text(), 600))
	e.awaitIn("the tables", []marker{keyName, plainValue, longValue}, e.dirs(datadir.Engine)...)
	f.Ringkv("delete", "--prefix", "person/", "--yes")

	replaceBuild(f, 0, today)
	replaceBuild(f, 1, today)
	f.Settled(e.client, len(f.Nodes))
	f.Ringkv("vacuum")
	for _, node := range f.Nodes {
		e.wantErased(node.Dir)
	}
	e.awaitIn("the tables", []marker{keptValue}, e.dirs(datadir.Engine)...)
}
