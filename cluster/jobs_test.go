package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/jobs"
)

// slowTicks makes minutes of virtual time cheap.
func slowTicks(c *Config) { c.Tick = 500 * time.Millisecond }

// wantFailingJobs wants the summaries of the failing jobs in the health of the first node, and as many metrics on all nodes together.
func (c *testCluster) wantFailingJobs(when string, want ...string) {
	c.t.Helper()
	time.Sleep(time.Second) // a report of health is shared for half a second
	report, err := c.nodes[0].monitor.Health(c.t.Context())
	c.must("health", err)
	var got []string
	for _, p := range report.Problems {
		if p.Code == "job_failing" {
			got = append(got, p.Summary)
		}
	}
	metrics := 0
	for _, n := range c.nodes {
		if n.ctx.Err() != nil {
			continue
		}
		for _, s := range n.monitor.Local(c.t.Context()).Metrics() {
			if s.Name == "ringkv_job_failing_seconds" && s.Value >= 60 {
				metrics++
			}
		}
	}
	if !slices.Equal(got, want) || metrics != len(want) {
		c.t.Errorf("%s: health has %q, and there are %d metrics; want %q", when, got, metrics, want)
	}
}

func TestHealthTellsOfAJobThatKeepsFailingOnAnotherNode(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 2, slowTicks)
		obstacle := filepath.Join(datadir.Damaged(c.nodes[1].cfg.DataDir), "000000.sst")
		c.must("mkdir", os.MkdirAll(filepath.Join(obstacle, "inside"), 0o700))
		time.Sleep(30 * time.Second)
		c.wantFailingJobs("after half a minute")
		time.Sleep(time.Minute)
		c.wantFailingJobs("after a minute", "The removal of damaged tables keeps failing on n2.")
		c.must("remove", os.RemoveAll(obstacle))
		time.Sleep(10 * time.Second)
		c.wantFailingJobs("after a success")
	})
}

func TestFullDiskExplainsAJobThatLacksSpace(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, slowTicks)
		fail := func() {
			for range 15 {
				c.nodes[0].proc.Jobs.Report(jobs.Scrub, syscall.ENOSPC)
				time.Sleep(5 * time.Second)
			}
		}
		fail()
		c.wantFailingJobs("with free space", "The scrub keeps failing on n1: it lacks disk space.")
		c.free[0].Store(reserve - 1)
		fail()
		c.free[0].Store(plenty)
		time.Sleep(5 * time.Second)
		c.wantFailingJobs("just after the disk was nearly full")
	})
}

func TestHealthTellsOfAScrubThatKeepsFailing(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, slowTicks, func(c *Config) { c.ScrubInterval = 3 * time.Minute })
		c.must("put", c.put(0, "key"))
		c.flush(0)
		time.Sleep(2 * time.Minute) // for merges and sweeps
		tables, err := filepath.Glob(filepath.Join(datadir.Engine(c.nodes[0].cfg.DataDir), "*.sst"))
		c.must("find the tables", err)
		table, moved := tables[0], filepath.Join(t.TempDir(), "table")
		c.must("make a table that cannot be opened", errors.Join(os.Rename(table, moved), os.Symlink(table, table)))
		time.Sleep(4 * time.Minute) // less than two intervals
		c.wantFailingJobs("after a pass and its repeats", "The scrub keeps failing on n1.")
		if stats := c.nodes[0].scrubber.Stats(); stats.Passes > 0 || stats.Damaged > 0 {
			t.Errorf("a pass that has failed counts as complete, or as damage: %+v", stats)
		}
		c.must("put the table back", os.Rename(moved, table))
		time.Sleep(70 * time.Second)
		c.wantFailingJobs("after the next repeat")
	})
}

func TestHealthTellsOfAComparisonThatKeepsFailing(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 2, slowTicks, func(c *Config) { c.ScrubInterval = 20 * time.Second })
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		c.nodes[1].checker.Run(ended) // from now on n2 hashes nothing
		time.Sleep(2 * time.Minute)
		c.wantFailingJobs("with one hash of two", "The comparison of replicas keeps failing on n1: other nodes do not take part.",
			"The comparison of replicas keeps failing on n2: other nodes do not take part.")
	})
}

func TestHealthTellsOfAChangeLogThatKeepsFailing(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, slowTicks, func(c *Config) {
			c.ChangeLogBytes = 4 << 10
		})
		write := func(d time.Duration) {
			for range d / (5 * time.Second) {
				_, _, err := c.nodes[0].Write(t.Context(), keys.Write{Key: []byte("key"), Value: make([]byte, 1000), TTL: time.Minute})
				c.must("put", err)
				time.Sleep(5 * time.Second)
			}
		}
		write(5 * time.Second)
		dir := datadir.Changes(c.nodes[0].cfg.DataDir)
		files, err := filepath.Glob(filepath.Join(dir, "*.changes"))
		c.must("find the files", err)
		obstacle := filepath.Join(files[0], "inside")
		c.must("make a file that cannot be removed", errors.Join(os.Remove(files[0]), os.MkdirAll(obstacle, 0o700)))
		write(3 * time.Minute)
		c.wantFailingJobs("with a file that stays", "The trimming of the change log keeps failing on n1.")
		c.must("remove the obstacle", os.Remove(obstacle))
		write(45 * time.Second)
		if files, _ = filepath.Glob(filepath.Join(dir, "*.changes")); len(files) > 5 || slices.Contains(files, filepath.Dir(obstacle)) {
			t.Errorf("the log is not trimmed: %q", files)
		}
		var last uint64
		_, err = fmt.Sscanf(filepath.Base(files[len(files)-1]), "%x", &last)
		obstacle = filepath.Join(dir, fmt.Sprintf("%016x.changes", last+1))
		c.must("take the name of the next file", errors.Join(err, os.Mkdir(obstacle, 0o700)))
		write(80 * time.Second)
		c.wantFailingJobs("without a new file", "The writing of the change log keeps failing on n1.")
		c.must("free the name", os.Remove(obstacle))
		write(5 * time.Second)
		c.wantFailingJobs("after a write")
	})
}

func TestHealthTellsOfCopiesThatKeepFailing(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, slowTicks)
		cfg := c.config("n2")
		slowTicks(&cfg)
		cfg.Join = []string{c.nodes[0].gossip.Addr()}
		n2, dir := start(t, cfg), datadir.Snapshots(cfg.DataDir)
		for !n2.proc.IsMember() { // until then it would stop without the directory
			time.Sleep(time.Millisecond)
		}
		c.must("remove the directory for copies", os.RemoveAll(dir))
		time.Sleep(90 * time.Second)
		c.wantFailingJobs("while no copy arrives", "The sending of raft snapshots keeps failing on n1: n2 does not take part.")
		c.must("make the directory", os.Mkdir(dir, 0o700))
		time.Sleep(20 * time.Second)
		c.wantFailingJobs("after a success")
	})
}

// Expiry, purges and the removal of locks and records are entries of the raft log. They fail only with the partition, and health has a
// problem for that.
func TestHealthTellsWhyNothingExpiresOrIsPurged(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, slowTicks)
		n := c.nodes[0]
		_, _, err := n.Write(t.Context(), keys.Write{Key: []byte("key"), TTL: 20 * time.Second})
		c.must("put", err)
		for _, free := range []int64{reserve / 8, plenty} {
			c.free[0].Store(free)
			time.Sleep(time.Minute)
			report, err := n.Health(t.Context())
			c.must("health", err)
			told := slices.ContainsFunc(report.Problems, func(p health.Problem) bool { return p.Code == "disk_space" && p.State == health.Outage })
			if stays := c.get(0, "key", true) == nil; stays != (free < plenty) || told != stays {
				t.Errorf("with %d bytes free the key stays: %t; health has %+v", free, stays, report.Problems)
			}
			stored := slices.ContainsFunc(n.Stats(t.Context()).Groups, func(g worker.GroupStatus) bool {
				return g.Partition != ring.MetaPartition && g.Keys+g.Expired > 0
			})
			if stored != told {
				t.Errorf("with %d bytes free the key is not purged: %t; health has %+v", free, stored, report.Problems)
			}
		}
	})
}
