package backups

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// memoryCluster is a restoreTarget whose partitions have one replica each, in memory. It applies commands at once.
type memoryCluster struct {
	t     *testing.T
	rg    *ring.Ring
	level feature.Level

	mu      sync.Mutex // guards what follows
	engine  *countingEngine
	parts   []*storage.Partition
	clock   command.Millis
	entries int
	meta    map[string]string
}

func newMemoryCluster(t *testing.T, partitions int) *memoryCluster {
	t.Helper()
	c := &memoryCluster{t: t, level: feature.Newest, meta: make(map[string]string)}
	e, err := memdb.NewDisk().Open(memdb.Options{MaxBatchBytes: 16 << 20}) // as in a node, a storage.Batch reaches its own limit first
	c.must(err)
	c.engine = &countingEngine{Engine: e}
	c.rg, err = ring.New(partitions)
	c.must(err)
	c.parts = make([]*storage.Partition, partitions)
	for p := range ring.PartitionID(partitions) {
		c.reopen(p)
	}
	return c
}

func (c *memoryCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// node returns the Standby of a node that reaches the cluster through target.
func (c *memoryCluster) node(target restoreTarget) *Standby {
	cfg := Config{Level: func() feature.Level { return c.level }, Memory: &budget.Budget{Restores: 2}, Logger: slog.New(slog.DiscardHandler)}
	cfg.Indexes = new(scriptedRegistry)
	return NewStandby(&Restorer{cfg: cfg, cluster: target})
}

// reopen reads a partition from the engine again, as after a restart.
func (c *memoryCluster) reopen(p ring.PartitionID) {
	v := c.engine.View()
	defer v.Close()
	var err error
	c.parts[p], err = storage.OpenPartition(v, p)
	c.must(err)
}

func (c *memoryCluster) partitions() int  { return len(c.parts) }
func (c *memoryCluster) id() string       { return "standby" }
func (c *memoryCluster) ring() *ring.Ring { return c.rg }

func (c *memoryCluster) apply(_ context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	cmd = bytes.Clone(cmd)
	command.SetClock(cmd, c.clock)
	c.entries++
	b := storage.NewBatch(c.engine)
	defer b.Discard()
	res, err := b.Apply(c.parts[p], c.parts[p].Meta().Applied+1, 1, cmd)
	if err == nil {
		err = b.Commit()
	}
	if err != nil {
		return res, err
	}
	return command.DecodeResult(command.AppendResult(nil, res)) // as from another node
}

func (c *memoryCluster) writeMeta(_ context.Context, w keys.Write) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.meta[string(w.Key)] = string(w.Value)
	return nil
}

// run applies a command of a client, or of a leader's maintenance.
func (c *memoryCluster) run(p ring.PartitionID, cmd *command.Command) command.Result {
	c.t.Helper()
	res, err := c.apply(c.t.Context(), p, command.Append(nil, cmd))
	c.must(err)
	return res
}

func (c *memoryCluster) put(key string) command.Result {
	c.t.Helper()
	return c.run(c.rg.Partition([]byte(key)), &command.Command{Kind: command.KindPut, Key: []byte(key)})
}

// contents reads all partitions. Versions and values are those of the keys; a TTL is 1 if the key has one.
func (c *memoryCluster) contents() *sourcePoint {
	c.t.Helper()
	v := c.engine.View()
	defer v.Close()
	has := newSourcePoint()
	for p := range ring.PartitionID(len(c.parts)) {
		items, _, err := storage.Scan(v, p, storage.ScanOptions{})
		c.must(err)
		for _, it := range items {
			has.keys[string(it.Key)] = sourceKey{string(it.Value), it.Version, min(it.ExpiresAt, 1)}
		}
		responses, _, err := storage.ScanResponses(v, p, nil, 1<<30)
		c.must(err)
		for _, r := range responses {
			has.responses[r.Hash[0]] = sourceResponse{r.BodyHash[0], string(r.Response)}
		}
	}
	return has
}

// countingEngine counts what its batches read and write.
type countingEngine struct {
	engine.Engine
	work int
}

func (e *countingEngine) Batch() engine.Batch { return countingBatch{e.Engine.Batch(), e} }

type countingBatch struct {
	engine.Batch
	e *countingEngine
}

func (b countingBatch) Get(key []byte) ([]byte, error) {
	b.e.work++
	return b.Batch.Get(key)
}

func (b countingBatch) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	return b.Batch.Scan(start, end, keysOnly, func(key, value []byte) (bool, error) {
		b.e.work++
		return fn(key, value)
	})
}

func (b countingBatch) Set(key, value []byte) error {
	b.e.work++
	return b.Batch.Set(key, value)
}

// sourcePoint is a restore point of the cluster that a standby follows.
type sourcePoint struct {
	standby.Point
	keys      map[string]sourceKey
	responses map[byte]sourceResponse // by the first byte of the idempotency key
	highest   command.Version
}

type sourceKey struct {
	value   string
	version command.Version
	ttl     command.Millis // 0 or 1
}

type sourceResponse struct {
	body     byte
	response string
}

func newSourcePoint() *sourcePoint {
	return &sourcePoint{keys: make(map[string]sourceKey), responses: make(map[byte]sourceResponse)}
}

// next returns a later restore point with the same contents.
func (p *sourcePoint) next(cursor string) *sourcePoint {
	return &sourcePoint{standby.Point{Cursor: cursor, Time: time.Now().UTC()}, maps.Clone(p.keys), maps.Clone(p.responses), p.highest}
}

func (p *sourcePoint) put(key, value string, ttl command.Millis) {
	p.highest++
	p.keys[key] = sourceKey{value, p.highest, ttl}
}

// difference names a key in which p differs from want, "" if there is none.
func (p *sourcePoint) difference(want *sourcePoint) string {
	for _, key := range slices.Concat(slices.Sorted(maps.Keys(p.keys)), slices.Sorted(maps.Keys(want.keys))) {
		if got, w := p.keys[key], want.keys[key]; got != w {
			return fmt.Sprintf("key %.20s has version %d and %d bytes, want %d and %d", key, got.version, len(got.value), w.version, len(w.value))
		}
	}
	if !maps.Equal(p.responses, want.responses) {
		return "its idempotency keys differ"
	}
	return ""
}

func (p *sourcePoint) promotion() *standby.Promotion {
	promotion := &standby.Promotion{At: p.Cursor, Keys: uint64(len(p.keys)), HighestVersion: uint64(p.highest), Created: p.Time}
	for key, k := range p.keys {
		promotion.Bytes += uint64(len(key) + len(k.value))
	}
	return promotion
}

// rawFrame returns records as a zstd frame without compression. A Compressor would cost more than the rest of a test.
func rawFrame(records []byte) []byte {
	const maxBlock = 128 << 10
	frame := binary.LittleEndian.AppendUint32([]byte("\x28\xb5\x2f\xfd\xa0"), uint32(len(records)))
	for len(records) > 0 {
		n := min(len(records), maxBlock)
		head := n << 3
		if n == len(records) {
			head |= 1 // the last block
		}
		frame = append(append(frame, byte(head), byte(head>>8), byte(head>>16)), records[:n]...)
		records = records[n:]
	}
	return frame
}

// step returns the body of the step from an earlier restore point to p. With gap it has the unchanged keys too. Without an earlier
// one, it is a backup.
func (p *sourcePoint) step(earlier *sourcePoint, gap bool) *bytes.Buffer {
	newWriter := backupfile.NewChangesWriter
	if earlier.Cursor == "" {
		newWriter = backupfile.NewWriter
	}
	var file bytes.Buffer
	w, _ := newWriter(&file, backupfile.Header{ID: 1 + uint64(p.highest), Cluster: "source", Created: p.Time}) // a Buffer has no errors
	write := func(keys uint64, records []byte) {
		_ = w.Write(&backupfile.Records{Keys: keys, Compressed: rawFrame(records)})
	}
	for _, key := range slices.Sorted(maps.Keys(p.keys)) {
		if k := p.keys[key]; gap || k != earlier.keys[key] {
			write(1, command.AppendRestoredItem(nil, &command.RestoredItem{Key: []byte(key), Value: []byte(k.value), Version: k.version, TTL: k.ttl}))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(earlier.keys)) {
		if _, ok := p.keys[key]; !ok {
			write(0, command.AppendDeletedKey(nil, []byte(key)))
		}
	}
	for _, hash := range slices.Sorted(maps.Keys(p.responses)) {
		if r := p.responses[hash]; gap || r != earlier.responses[hash] {
			key := command.IdempotencyKey{Hash: [16]byte{hash}, BodyHash: [32]byte{r.body}}
			write(0, command.AppendRestoredResponse(nil, &command.RestoredResponse{IdempotencyKey: key, TTL: storage.IdempotencyTTL, Response: []byte(r.response)}))
		}
	}
	_ = w.Close(uint64(p.highest), nil)
	return &file
}
