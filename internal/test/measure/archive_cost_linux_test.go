package measure

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/s3test"
	"github.com/ringkv/ringkv/storage/command"
)

var (
	archiveCost = flag.Duration("archive-cost", 0, "how long TestArchiveCost measures each figure, with and without an archiver")
	dayKeys     = flag.Int("day-keys", 0, "keys of the cluster whose day of files TestRestoreOfADay restores")
)

const (
	costRate  = 500 // puts a second
	costValue = 256 // random bytes
)

// TestArchiveCost measures what an archiver with the default settings costs three nodes with 64 partitions. It only reports the figures.
func TestArchiveCost(t *testing.T) {
	if *archiveCost == 0 {
		t.Skip("a measurement, not a test: give -archive-cost a duration, such as 1m, on a quiet machine")
	}
	t.Run("idle", measureIdleArchive)
	t.Run("latency", measureArchiveLatency)
	for _, keys := range []int{20_000, 200_000} {
		t.Run(fmt.Sprint("growth-", keys), func(t *testing.T) { measureArchiveGrowth(t, keys) })
	}
}

func costKey(i int) string { return fmt.Sprintf("order/%08d", i) }

func randomValue(size int) []byte {
	value := make([]byte, size)
	for i := range value {
		value[i] = byte(rand.Uint32())
	}
	return value
}

// archivedCluster returns three nodes with keys, and an archiver that has stored its full backup.
func archivedCluster(t *testing.T, keys int) (*fleet.Fleet, *client.Client, *fleet.Archiver) {
	f, c := fleet.StartCluster(t, 3)
	_, err := c.Import(t.Context(), func(yield func(client.Item, error) bool) {
		for i := 0; i < keys && yield(client.Item{Key: costKey(i), Value: randomValue(costValue)}, nil); i++ {
		}
	}, client.ImportOptions{})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	a := f.NewArchiver(dir, dir)
	a.Start()
	a.AwaitMoment(c)
	return f, c, a
}

func measureIdleArchive(t *testing.T) {
	f, _, a := archivedCluster(t, 1000)
	with := percentOfCore(f, *archiveCost, a.Cmd.Process.Pid)
	a.End(syscall.SIGTERM)
	without := percentOfCore(f, *archiveCost)
	t.Logf("%.2f %% of a core for nodes and archiver together (%.2f %% with it, %.2f %% without)", with-without, with, without)
}

// putAtRate overwrites random keys at costRate, and returns how long after its due time each put has ended.
func putAtRate(t *testing.T, c *client.Client, keys int, d time.Duration) []time.Duration {
	latencies := make([]time.Duration, int(d.Seconds()*costRate))
	var puts sync.WaitGroup
	start := time.Now()
	for i := range latencies {
		due := start.Add(time.Duration(i) * time.Second / costRate)
		time.Sleep(time.Until(due)) // this is the rate, and no wait for an event
		puts.Go(func() {
			if _, err := c.Put(t.Context(), costKey(rand.IntN(keys)), randomValue(costValue)); err != nil {
				t.Error(err)
			}
			latencies[i] = time.Since(due)
		})
	}
	puts.Wait()
	return latencies
}

// measureArchiveLatency alternates windows in which the archiver runs and is stopped. It does not count the time in which it catches up.
func measureArchiveLatency(t *testing.T) {
	const keys, window = 20_000, 4 * time.Second
	_, c, a := archivedCluster(t, keys)
	latencies, p99s := map[syscall.Signal][]time.Duration{}, map[syscall.Signal][]time.Duration{}
	percentile := func(all []time.Duration, p int) time.Duration {
		return slices.Sorted(slices.Values(all))[len(all)*p/100].Round(10 * time.Microsecond)
	}
	for range max(*archiveCost/window, 1) {
		for _, s := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
			_ = a.Cmd.Process.Signal(s)
			got := putAtRate(t, c, keys, window+time.Second/2)[costRate/2:]
			latencies[s], p99s[s] = append(latencies[s], got...), append(p99s[s], percentile(got, 99))
		}
	}
	for s, name := range map[syscall.Signal]string{syscall.SIGSTOP: "without", syscall.SIGCONT: "with"} {
		t.Logf("%-7s an archiver: p50 %v, p99 %v; median p99 of a window %v, of %v", name,
			percentile(latencies[s], 50), percentile(latencies[s], 99), percentile(p99s[s], 50), p99s[s])
	}
}

func measureArchiveGrowth(t *testing.T, keys int) {
	_, c, a := archivedCluster(t, keys)
	size := func() (sum int64) {
		for _, name := range a.Files() {
			if info, err := os.Stat(name); err == nil {
				sum += info.Size()
			}
		}
		return sum
	}
	before := size()
	changed := len(putAtRate(t, c, keys, *archiveCost)) * (len(costKey(0)) + costValue)
	a.AwaitMoment(c)
	grown := size() - before
	t.Logf("%d bytes of keys and values were written; the archive of %d bytes has grown by %d, %.2f times that", changed, before, grown, float64(grown)/float64(changed))
}

// TestRestoreOfADay writes a full backup and 43,200 files of changes, which rewrite nearly as many different keys as it has. More would
// bring another full backup. It measures the restore into three nodes from a directory, and the merge from a bucket.
func TestRestoreOfADay(t *testing.T) {
	if *dayKeys == 0 {
		t.Skip("a measurement, not a test: give -day-keys a number, such as 1000000")
	}
	s3 := s3test.Start(t)
	dir := filepath.Join(s3.Dir, "day")
	writeDay(t, dir, *dayKeys)
	f, _ := fleet.StartCluster(t, 3)
	a := f.NewArchiver(dir, dir)
	measure := func(args ...string) {
		cmd, start := a.Command(f, args...), time.Now()
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		usage := cmd.ProcessState.SysUsage().(*syscall.Rusage)
		t.Logf("%s: %v, %v of CPU, at most %d MiB\n%s", strings.Join(args, " "), time.Since(start).Round(time.Second/10),
			time.Duration(usage.Utime.Nano()+usage.Stime.Nano()).Round(time.Second/10), usage.Maxrss>>10, out)
	}
	measure("archive", "status", dir)
	t.Run("directory", func(*testing.T) { measure("restore", dir, "--at", "latest") })
	t.Run("bucket", func(*testing.T) { measure("archive", "extract", s3.URL("day"), os.DevNull, "--at", "latest") })
}

func writeDay(t *testing.T, dir string, keys int) {
	const files, valueSize = 43_200, 100
	start := time.Date(2020, 1, 31, 0, 0, 0, 0, time.UTC)
	zstd, err := backupfile.NewCompressor()
	err = errors.Join(err, os.MkdirAll(filepath.Join(dir, "2020-01-31"), 0o700),
		os.WriteFile(filepath.Join(dir, "archive.json"), []byte(`{"format":1,"cluster_id":"day","started":"2020-01-31T00:00:00Z"}`), 0o600))
	pos := backupfile.Position{Cluster: "day", Partitions: make([]backupfile.PartitionPosition, 64)}
	for n, perFile := 0, keys/files; n <= files && err == nil; n++ {
		h := backupfile.Header{ID: uint64(n + 1), Cluster: "day", After: pos.Number()}
		for p := range pos.Partitions {
			pos.Partitions[p].Applied++
			pos.Partitions[p].Clock += 2000
		}
		h.Position, h.Number = pos.Append(nil), pos.Number()
		first, end, kind, newWriter := (n-1)*perFile, n*perFile, "changes", backupfile.NewChangesWriter
		if n == 0 {
			first, end, kind, newWriter = 0, keys, "backup", backupfile.NewWriter
		}
		at := start.Add(time.Duration(n) * 1999 * time.Millisecond)
		file, bad := os.Create(filepath.Join(dir, "2020-01-31", fmt.Sprintf("%d-%d-%s.%s", h.Number, h.After, at.Format("20060102T150405.000Z"), kind)))
		if bad != nil {
			t.Fatal(bad)
		}
		out := bufio.NewWriter(file)
		w, _ := newWriter(out, h) // Flush returns the errors of all writes
		for ; first < end; first += 4000 {
			var block backupfile.Records
			var records []byte
			for i := first; i < min(first+4000, end); i++ {
				records = command.AppendRestoredItem(records, &command.RestoredItem{Key: []byte(costKey(i)), Value: randomValue(valueSize), Version: command.Version(n + 1)})
				block.Keys, block.Bytes = block.Keys+1, block.Bytes+uint64(len(costKey(i))+valueSize)
			}
			block.Compressed = zstd.Compress(records)
			_ = w.Write(&block)
		}
		_ = w.CloseChanges(uint64(n+1), nil, uint64(keys), uint64(keys*(len(costKey(0))+valueSize)))
		err = errors.Join(out.Flush(), file.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}
