//go:build unix

package wholetest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

var cutRoundTrip = flag.Duration("cut-round-trip", 100*time.Millisecond, "between nodes in the tests of snapshots and backups at a distance")

// farCuts is three distant nodes, and a client that never repeats a request.
type farCuts struct {
	*world
	reader *client.Client
}

func playFarCuts(t *testing.T, play func(f farCuts)) {
	tier.Long(t)
	playScript(t, distantShape(3, *farPartitions, *cutRoundTrip), func(w *world) {
		cfg := client.Config{Nodes: []string{w.nodes[0].http()}, Direct: true, MaxAttempts: 1}
		play(farCuts{w, w.newClient(w.net.Host(clientIP(1)), cfg)})
	})
}

// takes fails the run unless do succeeds within so many round trips and a second.
func (f farCuts) takes(what string, roundTrips int, do func(ctx context.Context) error) {
	began := time.Now()
	err := do(f.within(5 * time.Minute))
	took := time.Since(began)
	if f.t.Logf("%s: %v", what, took); err != nil || took > time.Second+time.Duration(roundTrips)**cutRoundTrip {
		f.fail("%s: %v after %v", what, err, took)
	}
}

func (f farCuts) fill(prefix string, keys int, value []byte, options func(i int) []client.PutOption) {
	all := make([]client.KeyValue, keys)
	for i := range all {
		all[i] = client.KeyValue{Key: fmt.Sprintf("%s%03d", prefix, i), Value: value, Options: options(i)}
	}
	_, err := f.nodes[0].admin.PutMany(f.within(time.Minute), all)
	f.must(err)
}

func noOptions(int) []client.PutOption { return nil }

// write has six clients write, each at most ten times a second. The result ends them, and returns the time of the slowest write.
func (f farCuts) write(do func(ctx context.Context, c *client.Client) error) (stop func() time.Duration) {
	var slowest atomic.Int64
	end := repeatRequests(f.world, 6, func(ctx context.Context, i int) {
		began := time.Now()
		if err := do(ctx, f.nodes[i%3].admin); err != nil && ctx.Err() == nil {
			f.t.Errorf("a write: %v", err)
		}
		for took, old := int64(time.Since(began)), slowest.Load(); took > old && !slowest.CompareAndSwap(old, took); {
			old = slowest.Load()
		}
		time.Sleep(100 * time.Millisecond)
	})
	f.pass(time.Second)
	return func() time.Duration { end(); return time.Duration(slowest.Load()) }
}

func (f farCuts) snapshot(o client.ListOptions, check func(items []client.Item) error) {
	o.Snapshot = true
	f.takes("snapshot of "+o.Prefix, 60, func(ctx context.Context) error {
		var items []client.Item
		for it, err := range f.reader.List(ctx, o) {
			if err != nil {
				return err
			}
			items = append(items, it)
		}
		return check(items)
	})
}

func readAll(r io.ReadCloser, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	file, err := io.ReadAll(r)
	return file, errors.Join(err, r.Close())
}

func TestFarSnapshotsAndBackupsBesideTransfers(t *testing.T) {
	playFarCuts(t, func(f farCuts) {
		const accounts = 300
		f.fill("acct/", accounts, []byte("0"), noOptions)
		rng := seed.Rand(f.t)
		stop := f.write(func(ctx context.Context, c *client.Client) error {
			from := rng.IntN(accounts)
			to := (from + 1 + rng.IntN(accounts-1)) % accounts
			_, err := c.Transact(ctx, client.NewTxn().Add(fmt.Sprintf("acct/%03d", from), -1).Add(fmt.Sprintf("acct/%03d", to), 1))
			return err
		})
		balanced := func(items []client.Item) error {
			sum := 0
			for _, it := range items {
				n, _ := strconv.Atoi(string(it.Value))
				sum += n
			}
			if sum != 0 || len(items) != accounts {
				return fmt.Errorf("%d accounts with a sum of %d", len(items), sum)
			}
			return nil
		}
		var file []byte
		for range 2 {
			f.snapshot(client.ListOptions{Prefix: "acct/"}, balanced)
			f.takes("backup", 25, func(ctx context.Context) (err error) {
				file, err = readAll(f.reader.Backup(ctx, ""))
				return err
			})
		}
		h, _, err := backupfile.Verify(bytes.NewReader(file), func(*backupfile.Header, int) {})
		f.must(err)
		f.takes("changes", 50, func(ctx context.Context) error {
			_, err := readAll(f.reader.Changes(ctx, h.Position))
			return err
		})
		f.t.Logf("the slowest transfer: %v", stop())

		f.pass(2 * time.Second) // the last transfers end
		var keys []string
		for it, err := range f.reader.List(f.within(time.Minute), client.ListOptions{KeysOnly: true}) {
			f.must(err)
			keys = append(keys, it.Key)
		}
		for some := range slices.Chunk(keys, 100) {
			txn := client.NewTxn()
			for _, key := range some {
				txn.Delete(key)
			}
			_, err := f.nodes[0].admin.Transact(f.within(time.Minute), txn)
			f.must(err)
		}
		f.pass(2 * time.Second)
		f.takes("restore", 20+10**farPartitions/512, func(ctx context.Context) error {
			_, err := f.reader.Restore(ctx, bytes.NewReader(file))
			return err
		})
		f.snapshot(client.ListOptions{Prefix: "acct/"}, balanced)
	})
}

func TestFarSnapshotsBesideLargeValuesAndExpiry(t *testing.T) {
	playFarCuts(t, func(f farCuts) {
		value := make([]byte, 40_000)
		f.fill("large/", 60, value, noOptions)
		rng := seed.Rand(f.t)
		stop := f.write(func(ctx context.Context, c *client.Client) error {
			_, err := c.Put(ctx, fmt.Sprintf("large/%03d", rng.IntN(60)), value)
			return err
		})
		for _, o := range []client.ListOptions{{}, {Limit: 45, Reverse: true}} {
			o.Prefix = "large/"
			f.snapshot(o, func(items []client.Item) error {
				for i, it := range items {
					if o.Reverse {
						i = 59 - i
					}
					if it.Key != fmt.Sprintf("large/%03d", i) || len(it.Value) != len(value) {
						return fmt.Errorf("item %d is %s with %d bytes", i, it.Key, len(it.Value))
					}
				}
				if len(items) != cmp.Or(o.Limit, 60) {
					return fmt.Errorf("%d items", len(items))
				}
				return nil
			})
		}
		if slowest := stop(); slowest > 2*time.Second+5**cutRoundTrip {
			f.fail("a put took %v", slowest)
		}

		f.fill("session/", 900, nil, func(i int) []client.PutOption {
			return []client.PutOption{client.TTL(time.Second + time.Duration(i)*20*time.Millisecond)}
		})
		f.pass(2 * time.Second)
		var left int
		f.snapshot(client.ListOptions{Prefix: "session/"}, func(items []client.Item) error { left = len(items); return nil })
		f.pass(time.Second)
		if n, err := f.reader.Count(f.within(time.Minute), "session/"); err != nil || left < 500 || n >= left {
			f.fail("the snapshot has %d keys that expire. A second later there are %d: %v", left, n, err)
		}
	})
}
