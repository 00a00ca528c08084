package measure

import (
	"bytes"
	"encoding/base64"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

var jobRounds = flag.Int("job-rounds", 3, "of each job in TestJobsBesideCommit")

// TestJobsBesideCommit is TestCPUBesideCommit for work of a fixed size, without other clients. Four nodes of another commit and four of this
// build run each job at the same time. Turns would be too long: the speed of a shared machine changes within one.
func TestJobsBesideCommit(t *testing.T) {
	if *cpuCommit == "" {
		t.Skip("needs -cpu-commit")
	}
	keys, expiring := writeCSV(t, "key/", *cpuKeys, ""), writeCSV(t, "expiring/", *cpuKeys/5, "3s")
	fleets := []*fleet.Fleet{loadedFleet(t, fleet.BuildOf(t, *cpuCommit), keys), loadedFleet(t, fleet.Binary(t), keys)}
	for _, job := range []struct {
		name string
		run  func(*fleet.Fleet)
	}{
		{"rebalance", drainAndRefill},
		{"backup", func(f *fleet.Fleet) { f.Ringkv("backup", filepath.Join(f.T.TempDir(), "backup")) }},
		{"import", func(f *fleet.Fleet) { f.Ringkv("import", keys) }},
		{"expire", func(f *fleet.Fleet) { f.Ringkv("import", expiring); awaitNoKey(f, "expiring/") }},
	} {
		t.Run(job.name, func(t *testing.T) {
			var other, this float64
			for range *jobRounds {
				seconds := cpuOfJob(fleets, job.run)
				other, this = other+seconds[0], this+seconds[1]
				t.Logf("%.1f s with %s, %.1f s with this build", seconds[0], *cpuCommit, seconds[1])
			}
			t.Logf("ratio of the sums: %.2f", this/other)
		})
	}
}

// cpuOfJob runs a job on all fleets at once, and returns the seconds of CPU time of each. They include the merges of the next three seconds.
func cpuOfJob(fleets []*fleet.Fleet, job func(*fleet.Fleet)) []float64 {
	seconds := make([]float64, len(fleets))
	var wg sync.WaitGroup
	for i, f := range fleets {
		seconds[i] = -cpuTime(f).Seconds()
		wg.Go(func() { job(f) })
	}
	wg.Wait()
	fleets[0].Pause(3 * time.Second)
	for i, f := range fleets {
		seconds[i] += cpuTime(f).Seconds()
	}
	return seconds
}

// writeCSV writes a file for "ringkv import" with n random values of 256 bytes, and returns its path.
func writeCSV(t *testing.T, prefix string, n int, ttl string) string {
	rows, random, value := bytes.NewBufferString("key,value,ttl\n"), rand.NewChaCha8([32]byte{}), make([]byte, 192)
	for i := range n {
		_, _ = random.Read(value)
		fmt.Fprintf(rows, "%s%d,%s,%s\n", prefix, i, base64.StdEncoding.EncodeToString(value), ttl)
	}
	path := filepath.Join(t.TempDir(), "keys.csv")
	if err := os.WriteFile(path, rows.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// loadedFleet starts four nodes of a program, and imports a file.
func loadedFleet(t *testing.T, program, file string) *fleet.Fleet {
	f := fleet.New(t, 4)
	f.Use(program, 0, 1, 2, 3)
	f.StartReady(0, 1, 2, 3)
	c := f.Client()
	defer c.Close()
	f.Settled(c, 4)
	f.Ringkv("import", file)
	return f
}

// drainAndRefill moves all replicas of the fourth node away, and back.
func drainAndRefill(f *fleet.Fleet) {
	c := f.Client()
	defer c.Close()
	f.Ringkv("drain", "n4")
	f.Ringkv("drain", "n4", "--undo")
	f.Settled(c, 4)
	f.Eventually("no replica moves", func() bool {
		moves, err := c.Moves(f.T.Context())
		return err == nil && len(moves) == 0
	})
}

func awaitNoKey(f *fleet.Fleet, prefix string) {
	c := f.Client()
	defer c.Close()
	f.Eventually("the keys have expired", func() bool {
		f.Pause(time.Second) // few listings, since their CPU time counts too
		for range c.List(f.T.Context(), client.ListOptions{Prefix: prefix}) {
			return false
		}
		return true
	})
}
