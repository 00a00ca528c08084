package scrub_test

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/repair/scrub"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/writeback"
)

const (
	mib  = 1 << 20
	rate = 8 * mib // bytes a second, by the manual
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// disk is a real engine that counts what checks read from its files.
type disk struct {
	*badgerdb.Engine
	dir        string
	partitions ring.PartitionID
	above      *writeback.Engine
	scrubbed   atomic.Int64
}

func (d *disk) bytesRead() int64 { return d.scrubbed.Load() + d.BackgroundBytes() }

// Scrub counts all tables at its end, whether or not the engine has called wait for them.
func (d *disk) Scrub(ctx context.Context, wait func(bytes int) error) error {
	defer d.scrubbed.Add(d.DiskBytes())
	return d.Engine.Scrub(ctx, wait)
}

// load returns the commands for record n, counted from 1.
type load func(n uint64, noise func(bytes int) []byte) []*command.Command

// newDisk applies a load to each partition, and leaves all of it in tables.
func newDisk(t *testing.T, partitions ring.PartitionID, records uint64, commands load) *disk {
	t.Helper()
	d := &disk{dir: t.TempDir(), partitions: partitions}
	var err error
	d.Engine, err = badgerdb.Open(badgerdb.Config{Dir: d.dir, Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	d.above = writeback.New(d.Engine)
	t.Cleanup(func() { must(t, d.above.Close()) })
	must(t, errors.Join(d.Raise(feature.Newest), storage.CreateIndex(d.above)))
	random := rand.NewChaCha8([32]byte{})
	noise := func(bytes int) []byte {
		b := make([]byte, bytes)
		_, _ = random.Read(b)
		return b
	}
	for id := range partitions {
		v := d.above.View()
		p, err := storage.OpenPartition(v, id)
		v.Close()
		must(t, err)
		for n := range records {
			b := d.above.Batch()
			for _, c := range commands(n+1, noise) {
				res, err := p.Apply(b, p.Meta().Applied+1, 1, command.Append(nil, c))
				if err != nil || res.Txn != nil && res.Txn.Kind != command.ReplyYes && res.Txn.Kind != command.ReplyAck {
					t.Fatalf("record %d: %+v, %v", n, res.Txn, err)
				}
			}
			must(t, errors.Join(p.Flush(b), b.Commit()))
		}
	}
	must(t, errors.Join(d.above.Sync(), d.Compact()))
	return d
}

func (d *disk) scrubber(t *testing.T, interval time.Duration) *scrub.Scrubber {
	return scrub.New(scrub.Config{
		Interval: interval, Engine: d.above, Tables: d, Logger: slog.New(slog.DiscardHandler), RebuildIndex: func() { t.Error("a wrong index") },
	})
}

// hashAll reads what the comparison of replicas reads.
func (d *disk) hashAll(t *testing.T, s *scrub.Scrubber) {
	for id := range d.partitions {
		v := d.above.UncachedView()
		if _, err := storage.Hash(s.Limit(t.Context(), v), id); err != nil {
			t.Error(err)
		}
		v.Close()
	}
}

// wantReads wants fn to read at most so many times the data, and not faster than the rate. A third is added for the pages at the ends of
// scans, and 1 MiB may come before the first pause.
func (d *disk) wantReads(t *testing.T, what string, times float64, fn func()) {
	t.Helper()
	before, began := d.bytesRead(), time.Now()
	fn()
	read, took := float64(d.bytesRead()-before), time.Since(began)
	t.Logf("%s: %.2f times %d KiB in %v", what, read/float64(d.DiskBytes()), d.DiskBytes()>>10, took)
	if read > 4*times/3*float64(d.DiskBytes()) || read > rate*took.Seconds()+mib {
		t.Errorf("%s has read too much, or too fast", what)
	}
}

func puts(valueBytes int, ttl command.Millis) load {
	return func(n uint64, noise func(int) []byte) []*command.Command {
		return []*command.Command{{Kind: command.KindPut, Key: noise(16), Value: noise(valueBytes), TTL: ttl, Clock: command.Millis(n)}}
	}
}

func expiredKeys(n uint64, noise func(int) []byte) []*command.Command {
	return append(puts(500, 1)(n, noise), &command.Command{Kind: command.KindExpire, Clock: command.Millis(n), Limit: 10})
}

// idempotentTxns leaves the record of each transaction, and its idempotency key.
func idempotentTxns(responseBytes int) load {
	return func(n uint64, noise func(int) []byte) []*command.Command {
		id := command.TxnID{Node: 1, Incarnation: 1, Seq: n}
		return []*command.Command{
			{Kind: command.KindPrepare, Clock: command.Millis(n), Txn: &command.Txn{ID: id, Attempt: 1, Prepare: &command.Prepare{
				Protocol: command.Auto, Participants: []ring.PartitionID{0}, Partitions: 1,
				IdempotencyKey: &command.IdempotencyKey{Hash: [16]byte(noise(16))}, Then: []command.TxnOp{{Kind: command.OpPut, Key: noise(16)}},
			}}},
			{Kind: command.KindCommit, Txn: &command.Txn{ID: id, Attempt: 1, Decision: command.DecideThen, Response: noise(responseBytes)}},
		}
	}
}

func locksWithWaiters(n uint64, noise func(int) []byte) (acquires []*command.Command) {
	name := noise(250)
	for i := range uint64(2) {
		acquires = append(acquires, &command.Command{Kind: command.KindAcquireLease, Clock: command.Millis(n), Lease: &command.Lease{
			Name: name, Owner: "o", TTL: 50_000, Wait: 40_000, Waiter: command.WaiterID{Node: 1, Incarnation: 1, Number: 2*n + i},
		}})
	}
	return acquires
}

// The manual says that a scrub reads the data up to three times, the comparison of replicas once, and both together 8 MiB/s.
func TestChecksReadWhatTheManualSays(t *testing.T) {
	tier.Long(t)
	for name, c := range map[string]struct {
		records uint64
		load    load
	}{
		"TTLs":             {2000, puts(500, 86_400_000)},
		"expired keys":     {2000, expiredKeys},
		"long values":      {20, puts(100_000, 86_400_000)},
		"idempotency keys": {1500, idempotentTxns(600)},
		"long responses":   {20, idempotentTxns(100_000)},
		"locks":            {1500, locksWithWaiters},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDisk(t, 1, c.records, c.load)
				s, size := d.scrubber(t, 24*time.Hour), d.DiskBytes()
				d.wantReads(t, "a scrub", 3, func() { s.Pass(t.Context()) })
				d.wantReads(t, "a comparison", 1, func() { d.hashAll(t, s) })
				d.wantReads(t, "both at once", 4, func() {
					var both sync.WaitGroup
					both.Go(func() { d.hashAll(t, s) })
					s.Pass(t.Context())
					both.Wait()
				})
				if stats := s.Stats(); stats.Passes != 2 || stats.Damaged > 0 || d.DiskBytes() != size || size < mib {
					t.Errorf("%+v, and %d bytes on disk after %d", stats, d.DiskBytes(), size)
				}
			})
		})
	}
}

// Damage is followed by one pass at the usual rate, whether a read or a pass finds it, and also if there are no periodic passes.
func TestOneDamagedTableKeepsTheRate(t *testing.T) {
	tier.Long(t)
	for name, find := range map[string]func(t *testing.T, d *disk, s *scrub.Scrubber){
		"a pass": func(t *testing.T, _ *disk, s *scrub.Scrubber) { s.Pass(t.Context()) },
		"a read": func(_ *testing.T, d *disk, s *scrub.Scrubber) {
			v := d.View() // not counted
			defer v.Close()
			for id := range d.partitions {
				s.Report(id, storage.Verify(v, id))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDisk(t, 4, 100, puts(20_000, 86_400_000))
				tables, err := filepath.Glob(filepath.Join(d.dir, "*.sst"))
				must(t, errors.Join(err, rot.Sector.File(tables[0], 3*mib)))
				s := d.scrubber(t, -1)
				ctx, cancel := context.WithCancel(t.Context())
				var running sync.WaitGroup
				defer running.Wait()
				defer cancel()
				restore := func(context.Context, ring.PartitionID) error { return errors.New("no other replica") }
				running.Go(func() { s.Run(ctx, restore) })
				d.wantReads(t, "the node", 3, func() {
					find(t, d, s)
					for range 600 {
						if s.Stats().Passes == 0 {
							time.Sleep(100 * time.Millisecond)
						}
					}
				})
				d.wantReads(t, "the hour after the pass", 0, func() { time.Sleep(time.Hour) })
				if stats := s.Stats(); stats.Passes != 1 || stats.Damaged == 0 || len(d.Lost()) == 0 {
					t.Errorf("%+v, lost: %q", stats, d.Lost())
				}
			})
		})
	}
}
