package systemtest

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestVacuumAfterAnUpgrade erases what 0.8.0 has written and deleted. Until the upgrade is finished, the vacuum is refused.
func TestVacuumAfterAnUpgrade(t *testing.T) {
	tier.Search(t)
	old, today := fleet.BuildOf(t, release.V080), fleet.Binary(t)
	f := fleet.New(t, 3)
	f.Extra = []string{"--partitions", "4"}
	f.Use(old, 0, 1, 2)
	e := &erasure{Fleet: f, client: f.StartAll()}
	f.Ringkv("put", "other", keptValue.text())
	f.Ringkv("put", "person/"+keyName.text(), plainValue.text())
	f.Ringkv("put", "person/photo", strings.Repeat(longValue.text(), 600))
	e.awaitIn("the tables", []marker{keyName, plainValue, longValue}, e.dirs(datadir.Engine)...)
	f.Ringkv("delete", "--prefix", "person/", "--yes")

	awaitRefusal := func(cause string) {
		f.Eventually("the vacuum is refused with "+cause, func() bool {
			_, err := clientsOfEach(f, f.Nodes[:1])[0].StartVacuum(t.Context(), api.VacuumRequest{})
			if err == nil {
				t.Fatal("a vacuum has started during the upgrade")
			}
			return strings.Contains(err.Error(), cause)
		})
	}
	replaceBuild(f, 0, today)
	replaceBuild(f, 1, today)
	awaitRefusal("the build of n3 is too old")
	replaceBuild(f, 2, today)
	awaitRefusal("ringkv upgrade finish")
	raiseLevel(f, e.client)

	f.Ringkv("vacuum")
	for _, node := range f.Nodes {
		e.wantErased(node.Dir)
	}
	e.awaitIn("the tables", []marker{keptValue}, e.dirs(datadir.Engine)...)
}
