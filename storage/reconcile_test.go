package storage_test

import (
	"bytes"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// meteredEngine counts the bytes of the batches that are committed.
type meteredEngine struct {
	engine.Engine
	written int
}

type meteredBatch struct {
	engine.Batch
	written *int
}

func (e *meteredEngine) Batch() engine.Batch { return meteredBatch{e.Engine.Batch(), &e.written} }

func (b meteredBatch) Commit() error {
	*b.written += b.Size()
	return b.Batch.Commit()
}

// The repair of one record must not write a large partition again.
func TestInstallWritesOnlyWhatDiffers(t *testing.T) {
	value := make([]byte, 10<<10)
	e := &meteredEngine{Engine: memdb.New()}
	source, damaged := filledWith(t, 5, memdb.New(), 100, value), filledWith(t, 5, e, 100, value)
	damaged.apply(&command.Command{Kind: command.KindDelete, Key: []byte("key 50")})
	e.written = 0
	damaged.must(damaged.install(source.snapshot()))
	if e.written > 2*len(value) || !bytes.Equal(damaged.snapshot(), source.snapshot()) {
		t.Errorf("%d bytes were written for one value of %d, or the replicas differ", e.written, len(value))
	}
}

// Whatever a replica has had, it equals the snapshot afterwards. The values are large enough for several steps.
func TestInstallOverAnyState(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		draw := func(label string) *replica {
			r := newReplica(t, 5)
			for _, key := range rapid.SliceOfN(rapid.IntRange(0, 20), 1, 20).Draw(t, label) {
				size := rapid.SampledFrom([]int{0, 1, 30 << 10, 70 << 10}).Draw(t, "size")
				r.apply(&command.Command{Kind: command.KindPut, Key: fmt.Append(nil, key), Value: make([]byte, size)})
			}
			return r
		}
		source, target := draw("source"), draw("target")
		target.must(target.install(source.snapshot()))
		target.verify()
		if !bytes.Equal(target.snapshot(), source.snapshot()) {
			t.Fatal("the replicas differ")
		}
	})
}
