package cluster

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/test/tier"
)

func TestBackupsAndImportsAtOnceAreLimited(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, func(c *Config) { c.MemoryBytes = budget.MinBytes })
		n, file := c.nodes[0], c.backup("")
		backUp := func(stall func()) error {
			return n.backups.Write(t.Context(), nil, func() io.Writer { stall(); return io.Discard })
		}
		importFile := func(stall func()) error {
			_, err := n.restores.Import(t.Context(), io.MultiReader(emptyReader(stall), bytes.NewReader(file)), backups.ImportOptions{Into: []byte("new/")})
			return err
		}
		for limit, run := range map[int]func(stall func()) error{n.memory.Backups: backUp, n.memory.Restores: importFile} {
			var wg sync.WaitGroup
			proceed := make(chan struct{})
			for range limit {
				stalled := make(chan struct{}, 2)
				wg.Go(func() {
					if err := run(func() { stalled <- struct{}{}; <-proceed }); err != nil {
						t.Error(err)
						stalled <- struct{}{}
					}
				})
				<-stalled
			}
			if err := run(func() {}); !errors.Is(err, router.ErrOverloaded) {
				t.Errorf("one more than %d: %v", limit, err)
			}
			close(proceed)
			wg.Wait()
			c.must("run after the others", run(func() {}))
		}
	})
}

// emptyReader calls its function when it is read.
type emptyReader func()

func (r emptyReader) Read([]byte) (int, error) {
	r()
	return 0, io.EOF
}
