package systemtest

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/datadir"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/layout"
)

// TestAlteredDirectory changes a value of each partition in the data directory of a stopped node, with valid checksums. The node must
// get the right values back from the others. To save time, the test waits only for the first partition.
func TestAlteredDirectory(t *testing.T) {
	t.Parallel()
	inTurn(t, testAlteredDirectory, today, secured)
}

func testAlteredDirectory(t *testing.T) {
	f := newFleet(t, 3)
	f.extra = []string{"--scrub-interval", "10s"} // the shortest; replicas are compared as often
	for i := range 3 {
		f.start(i)
	}
	f.ready(0, 1, 2)
	c := f.client()
	defer c.Close()
	f.settled(c, 3)
	keys := keyOfEachPartition(t, 64)
	for _, k := range keys {
		if _, err := c.Put(t.Context(), k, []byte("right")); err != nil {
			t.Fatal(err)
		}
	}
	last := f.nodes[2]
	if err := last.stop(); err != nil {
		t.Fatal(err)
	}
	if err := alterDirectory(last.dir, keys); err != nil {
		t.Fatal(err)
	}
	f.start(2)
	f.ready(2)

	replaced := regexp.MustCompile(`msg="a replica that differed from the others was replaced.*" partition=(\d+) `)
	var found []string
	f.eventually("a replica is replaced", func() bool {
		found = replaced.FindStringSubmatch(last.log.String())
		return found != nil
	})
	p, err := strconv.Atoi(found[1])
	if err != nil {
		t.Fatal(err)
	}
	direct, err := last.connect(client.Config{Direct: true})
	if err != nil {
		t.Fatal(err)
	}
	defer direct.Close()
	it, err := direct.Get(t.Context(), keys[p], client.Stale())
	if err != nil || string(it.Value) != "right" {
		t.Errorf("partition %d: %s, %v", p, it.Value, err)
	}
	if kept, err := filepath.Glob(filepath.Join(datadir.Replaced(last.dir), fmt.Sprintf("partition-%d.snap", p))); len(kept) != 1 {
		t.Errorf("the former state of partition %d is not kept: %v", p, err)
	}
	checkPrivate(t, last.dir)
}

func keyOfEachPartition(t *testing.T, partitions int) []string {
	t.Helper()
	r, err := ring.New(partitions)
	if err != nil {
		t.Fatal(err)
	}
	keys := make([]string, partitions)
	for i, missing := 0, partitions; missing > 0; i++ {
		key := fmt.Sprintf("key/%d", i)
		if p := r.Partition([]byte(key)); keys[p] == "" {
			keys[p] = key
			missing--
		}
	}
	return keys
}

func alterDirectory(dir string, keys []string) error {
	e, err := badgerdb.Open(badgerdb.Config{Dir: datadir.Engine(dir)})
	if err != nil {
		return err
	}
	b := e.Batch()
	for p, key := range keys {
		k := layout.AppendItemKey(nil, ring.PartitionID(p), []byte(key))
		old, err := b.Get(k)
		if err != nil {
			return errors.Join(err, e.Close())
		}
		rec, err := layout.DecodeItem(old)
		rec.Inline = []byte("wrong")
		if err := errors.Join(err, b.Set(k, layout.AppendItem(nil, &rec))); err != nil {
			return errors.Join(err, e.Close())
		}
	}
	return errors.Join(b.Commit(), e.Sync(), e.Close())
}
