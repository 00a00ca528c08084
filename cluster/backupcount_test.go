package cluster

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// losing is a view whose scans miss one record.
type losing struct {
	engine.View
	lost string
}

// Scan implements engine.Reader.
func (v losing) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	return v.View.Scan(start, end, keysOnly, func(key, value []byte) (bool, error) {
		if string(key) == v.lost {
			return true, nil
		}
		return fn(key, value)
	})
}

func TestBackupFailsIfAKeyIsMissing(t *testing.T) {
	c := newTestCluster(t, 1, func(c *Config) { c.Partitions = 1 })
	n := c.nodes[0]
	for i := range 5 { // three blocks
		_, _, err := n.Write(t.Context(), Write{Key: fmt.Appendf(nil, "k%d", i), Value: make([]byte, backupfile.BlockBytes/2)})
		c.must("put", err)
	}
	_, _, err := n.Write(t.Context(), Write{Key: []byte("expired"), Value: []byte("stored, but not counted"), TTL: time.Millisecond})
	c.must("put", err)
	c.wait("the key has expired", func() bool { return errors.Is(c.get(0, "expired", false), ErrNotFound) })
	view := n.engine.View()
	defer view.Close()
	zstd, err := backupfile.NewCompressor()
	c.must("compressor", err)
	for lost, want := range map[string]error{"none": nil, "k0": engine.ErrCorrupt, "k4": engine.ErrCorrupt} {
		v := &backupView{
			view: losing{view, string(layout.AppendItemKey(nil, 0, []byte(lost)))},
			led:  []worker.Led{{}}, zstd: zstd, settled: make(map[ring.PartitionID]engine.Reader),
		}
		var r backupRequest
		for more := true; more; more = err == nil && r.From.Key != nil {
			var answer []byte
			answer, err = n.backupViews.read(t.Context(), v, &r)
			block, _ := decodeBackupBlock(answer)
			r.From.Key = block.next
		}
		if !errors.Is(err, want) {
			t.Errorf("without %s: %v, want %v", lost, err, want)
		}
	}
}
