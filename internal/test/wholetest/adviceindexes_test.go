//go:build unix

package wholetest

import (
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

func adviceAboutIndexes() []adviceCase {
	return []adviceCase{
		{name: "a first build has no space", zones: "---", replicas: 3, codes: []string{"index_stalled"}, cause: stallFirstBuild},
		{
			name: "a first build cannot get space", zones: "---", replicas: 3, codes: []string{"index_stalled", "disk_space"}, cause: stallFirstBuild,
			skips: []string{"Free space on the disk of n3, or enlarge it. A build"},
		},
		{name: "the only replica lacks an index", zones: "---", replicas: 1, codes: []string{"index_unavailable"}, cause: missCreateWithoutSpace},
		{name: "only one replica has an index", zones: "---", replicas: 3, codes: []string{"index_at_risk"}, cause: loseEntriesTwice},
	}
}

// indexWrites creates an index of the keys that the adviser writes.
func (a *adviser) indexWrites() {
	d := fieldindex.Definition{Name: "written", Prefix: []byte("written/"), Fields: []fieldindex.Field{{Pointer: "/at", Type: fieldindex.Text}}}
	indexes := a.nodes[0].process.node.Load().Indexes()
	a.must(a.await(func() error {
		_, err := indexes.Create(a.within(patience), d)
		return err
	}))
	a.remedies["If you can do without the index"] = func() { a.must(indexes.Drop(a.within(patience), d.Name)) }
}

func stallFirstBuild(a *adviser) {
	a.nodes[2].disk.free.Store(minFreeBytes - 1<<20)
	a.pass(time.Second)
	a.indexWrites()
	a.pass(5 * time.Minute)
}

// loseEntriesTwice has n2 build slowly, and n3 not at all.
func loseEntriesTwice(a *adviser) {
	a.createIndex(byRank("written/"))
	a.nodes[2].disk.free.Store(minFreeBytes - 1<<20)
	a.pass(5 * time.Second)
	a.onWorker(a.nodes[2], (*worker.Worker).RebuildFieldIndexes)
	a.run(a.discardEntries(a.nodes[1]))
}

// missCreateWithoutSpace has n3 return with a nearly full disk, after the other nodes have built an index.
func missCreateWithoutSpace(a *adviser) {
	powerOff("n3", 10*time.Second)(a)
	a.indexWrites()
	a.must(a.await(func() error {
		if !a.nodes[0].process.node.Load().Indexes().Statuses(a.within(patience))[0].HasBeenReady {
			return errors.New("the first build has not ended")
		}
		return nil
	}))
	a.nodes[2].disk.free.Store(minFreeBytes - 1<<20)
	a.start(a.nodes[2])
}
