package measure

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
	"github.com/ringkv/ringkv/internal/test/rot"
)

var (
	partitionMB    = flag.Int("partition-mb", 0, "size of the partition in TestLargePartition, such as 10000; 0: it does not run")
	partitionJobs  = flag.String("partition-jobs", "backup,scrub,comparison,copy,kills,repair,comparison", "jobs of TestLargePartition, in their order")
	partitionPuts  = flag.Int64("partition-puts", 1000, "puts a second beside the jobs kills and repair; 0: as many as possible")
	partitionFlags = flag.String("partition-flags", "", "further flags for the nodes of TestLargePartition")
)

// lightPuts is the rate beside the jobs whose CPU time counts. The merges of faster writers would hide that time.
const lightPuts = 100

// largePartition is three nodes with one partition, each in a cgroup of -cgroup-mib.
type largePartition struct {
	*fleet.Fleet
	megabytes int // of values
	c         *client.Client
	writers   *overwriters

	usualCPU   [3]float64 // of each node beside lightPuts, in cores
	peakDisk   [3]int64   // since the job began
	peakMemory int64
	lastEffect string // of health, without its numbers
	lastLogged time.Time
}

// TestLargePartition fills the only partition of three nodes, and runs the jobs whose work grows with a partition, beside writers that
// overwrite random keys. It prints the time, the CPU time and the extra disk of each job, and the slowest put. No node may run out of
// memory, and no acknowledged write may be lost.
func TestLargePartition(t *testing.T) {
	if *partitionMB == 0 {
		t.Skip("needs -partition-mb")
	}
	var cgroups []sizetest.Cgroup
	for range 3 {
		cgroups = append(cgroups, sizetest.NewCgroup(t, *cgroupMiB<<20))
	}
	p := &largePartition{Fleet: fleet.New(t, 3), megabytes: *partitionMB}
	for i, cgroup := range cgroups {
		p.Use(cgroup.Confine(t, fleet.Binary(t)), i)
		p.start(i, "0")
		p.Ready(i)
	}
	p.c = p.Client()
	defer p.c.Close()
	p.awaitHealthy()
	p.load()
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan struct{})
	defer func() { stop(); <-stopped }()
	go func() { p.writers.run(ctx); close(stopped) }()
	p.measureUsualCPU()
	jobs := map[string]func(){
		"backup": p.backup, "scrub": p.scrub, "copy": p.copy, "kills": p.kills, "repair": p.repair, "comparison": p.comparison,
	}
	for name := range strings.SplitSeq(*partitionJobs, ",") {
		if jobs[name] == nil {
			t.Fatalf("-partition-jobs: there is no job %q", name)
		}
		jobs[name]()
	}
	stop()
	<-stopped
	p.verify()
}

func (p *largePartition) must(err error) {
	p.T.Helper()
	if err != nil {
		p.T.Fatal(err)
	}
}

func (p *largePartition) start(node int, scrubInterval string) {
	p.Extra = append([]string{"--partitions", "1", "--scrub-interval", scrubInterval}, strings.Fields(*partitionFlags)...)
	p.Start(node)
}

func (p *largePartition) restart(node int, scrubInterval string) {
	p.must(p.Nodes[node].Stop())
	p.start(node, scrubInterval)
	p.Ready(node)
	p.awaitHealthy()
}

func (p *largePartition) load() {
	keys, began := p.megabytes*(1e6/sizeValueBytes), time.Now()
	_, err := p.c.Import(p.T.Context(), func(yield func(client.Item, error) bool) {
		for i := 0; i < keys && yield(client.Item{Key: largeKey(i), Value: sizetest.Value(i, sizeValueBytes)}, nil); i++ {
		}
	}, client.ImportOptions{})
	p.must(err)
	p.T.Logf("load: %v; a node has %.1f GB on disk", time.Since(began).Round(time.Second), float64(bytesIn(p.Nodes[0].Dir))/1e9)
	for _, n := range p.Nodes {
		sizetest.AwaitQuiet(n.PID(), 5*time.Second)
	}
	p.writers = &overwriters{c: p.c, keys: keys, values: make(map[int]int), unknown: make(map[int]bool)}
	p.writers.perSecond.Store(lightPuts)
}

func (p *largePartition) cpu() (seconds [3]float64) {
	for i, n := range p.Nodes {
		seconds[i] = sizetest.UsageOf(n.PID()).CPU.Seconds()
	}
	return seconds
}

func (p *largePartition) measureUsualCPU() {
	const period = 30 * time.Second
	p.Pause(period / 2) // the first commits read keys for the filter of absent keys
	before := p.cpu()
	p.Pause(period)
	for i, after := range p.cpu() {
		p.usualCPU[i] = (after - before[i]) / period.Seconds()
	}
	slowest, _ := p.writers.worst()
	p.T.Logf("no job: the nodes use %.3f cores; slowest put %v", p.usualCPU, slowest.Round(time.Millisecond))
}

// measure runs a job, and prints what it has cost. The CPU time is that of some nodes, beyond their usual one.
func (p *largePartition) measure(name string, counted []int, job func()) {
	var disk [3]int64
	for i, n := range p.Nodes {
		disk[i] = bytesIn(n.Dir)
	}
	p.peakDisk, p.peakMemory = disk, 0
	p.writers.worst()
	before, puts, began := p.cpu(), p.writers.puts.Load(), time.Now()
	job()
	after, took := p.cpu(), time.Since(began)
	slowest, failed := p.writers.worst()
	text := fmt.Sprintf("%s: %v beside %.0f puts a second; slowest put %v, %d failed; memory of a node %d MB; extra disk", name,
		took.Round(time.Second), float64(p.writers.puts.Load()-puts)/took.Seconds(), slowest.Round(time.Millisecond), failed, p.peakMemory/1e6)
	for i, n := range p.Nodes {
		text += fmt.Sprintf(" %s %.2f GB", n.Name, float64(p.peakDisk[i]-disk[i])/1e9)
	}
	cpu := 0.0
	for _, i := range counted {
		cpu += after[i] - before[i] - p.usualCPU[i]*took.Seconds()
	}
	if len(counted) > 0 {
		text += fmt.Sprintf("; %.2f s of CPU for each GB", cpu*1000/float64(p.megabytes))
	}
	p.T.Log(text)
}

var numbers = regexp.MustCompile(`, about [^.]* left|[0-9.]+ (%|.B)`)

// await samples disks and memory until done accepts the cluster's health. It prints that whenever its words change, and once a minute.
func (p *largePartition) await(done func(h *api.Health) bool) {
	for ; ; p.Pause(time.Second) {
		for i, n := range p.Nodes {
			select {
			case <-n.Exited():
				p.T.Fatalf("%s has ended:\n%s", n.Name, fleet.Tail(n.Log.String(), 20))
			default:
			}
			p.peakDisk[i] = max(p.peakDisk[i], bytesIn(n.Dir))
			p.peakMemory = max(p.peakMemory, sizetest.UsageOf(n.PID()).Memory)
		}
		h, err := p.c.Health(p.T.Context())
		if err != nil {
			continue
		}
		if words := numbers.ReplaceAllString(h.Effect, ""); words != p.lastEffect || time.Since(p.lastLogged) > time.Minute {
			p.lastEffect, p.lastLogged = words, time.Now()
			p.T.Logf("  %s  %s %s", time.Now().Format(time.TimeOnly), h.Summary, h.Effect)
		}
		if done(&h) {
			return
		}
	}
}

// awaitHealthy waits for three complete replicas on nodes that answer. Other warnings do not count: the nodes share one disk, whose space
// a copy takes fast.
func (p *largePartition) awaitHealthy() {
	p.await(func(h *api.Health) bool {
		return !slices.ContainsFunc(h.Checks, func(c api.HealthCheck) bool {
			return c.State != api.HealthOK && slices.Contains([]string{"nodes", "replicas", "replica_check"}, c.Code)
		})
	})
}

// awaitShare waits until health says that a node has received or installed so many percent of the partition.
func (p *largePartition) awaitShare(verb string, percent int) {
	progress := regexp.MustCompile(`has ` + verb + ` ([0-9]+) %`)
	p.await(func(h *api.Health) bool {
		for _, problem := range h.Problems {
			if found := progress.FindStringSubmatch(problem.Effect); found != nil {
				n, _ := strconv.Atoi(found[1])
				return n >= percent
			}
		}
		return false
	})
}

// metric returns the value of a node's metric, and false if it has none.
func (p *largePartition) metric(node int, name string) (value float64, ok bool) {
	_, text, _ := strings.Cut(p.Nodes[node].Metrics(), "\n"+name+" ")
	_, err := fmt.Sscan(text, &value)
	return value, err == nil
}

// roles returns the leader and one follower.
func (p *largePartition) roles() (leader, follower int) {
	p.await(func(*api.Health) bool {
		leader = slices.IndexFunc([]int{0, 1, 2}, func(i int) bool {
			return strings.Contains(p.Nodes[i].Metrics(), `ringkv_partition_role{partition="0",role="leader"}`)
		})
		return leader >= 0
	})
	return leader, (leader + 1) % 3
}

func (p *largePartition) backup() {
	p.measure("backup", []int{0, 1, 2}, func() {
		ended := make(chan error, 1)
		go func() {
			stream, err := p.c.Backup(p.T.Context(), "")
			if err == nil {
				_, err = io.Copy(io.Discard, stream)
				_ = stream.Close() // it has ended
			}
			ended <- err
		}()
		p.await(func(*api.Health) bool { return len(ended) > 0 })
		p.must(<-ended)
	})
}

// scrub has a follower scrub as fast as it can, a minute after its start. A leader would also compare the replicas.
func (p *largePartition) scrub() {
	_, follower := p.roles()
	p.restart(follower, "1m")
	p.Pause(45 * time.Second)
	p.measure("scrub", []int{follower}, func() {
		p.await(func(*api.Health) bool {
			passes, _ := p.metric(follower, "ringkv_scrub_passes_total")
			return passes > 0
		})
	})
	p.restart(follower, "0")
}

// comparison counts the CPU time of a follower, whose first scrub comes later. The leader's does not, so the puts wait for both jobs.
// After kills or repair it shows that the replicas are equal. Its CPU time then includes the merges that the fast writers have left.
func (p *largePartition) comparison() {
	p.Pause(10 * time.Second) // until the preferred leader leads; only that one leads again after its restart
	leader, follower := p.roles()
	p.restart(3-leader-follower, "5m")
	p.restart(follower, "5m")
	p.Pause(30 * time.Second) // the work that follows a start does not count
	p.restart(leader, "1m")
	p.Eventually("the preferred leader leads again", func() bool {
		now, _ := p.roles()
		return now == leader
	})
	p.measure("comparison", []int{follower}, func() {
		p.await(func(*api.Health) bool {
			unequal, compared := p.metric(leader, `ringkv_replicas_unequal{partition="0"}`)
			if unequal > 0 {
				p.T.Fatal("the replicas differ")
			}
			return compared
		})
	})
	for i := range p.Nodes {
		p.restart(i, "0")
	}
}

// replaceDisk starts a follower again with an empty directory, and waits until its copy has begun.
func (p *largePartition) replaceDisk(node int) {
	p.Nodes[node].Kill()
	p.must(os.RemoveAll(p.Nodes[node].Dir))
	p.Nodes[node].Join = p.Nodes[(node+1)%3].Gossip
	p.start(node, "0")
	p.awaitShare("received", 0)
}

func (p *largePartition) copy() {
	_, follower := p.roles()
	p.replaceDisk(follower)
	p.measure("copy", []int{0, 1, 2}, p.awaitHealthy)
}

// kills replaces a disk, and kills the sender once and the receiver twice.
func (p *largePartition) kills() {
	defer p.writers.perSecond.Store(p.writers.perSecond.Swap(*partitionPuts))
	leader, follower := p.roles()
	kill := func(node int) {
		p.T.Logf("  kill %s", p.Nodes[node].Name)
		p.Nodes[node].Kill()
		p.start(node, "0")
	}
	p.replaceDisk(follower)
	p.measure("copy with three kills", nil, func() {
		p.awaitShare("received", 10)
		kill(leader)
		p.Pause(10 * time.Second)
		p.awaitShare("received", 15)
		kill(follower)
		p.awaitShare("installed", 50)
		kill(follower)
		p.awaitShare("installed", 0)
		p.awaitHealthy()
	})
}

// repair zeroes a sector in a follower's oldest large table. Its scrub finds that.
func (p *largePartition) repair() {
	_, follower := p.roles()
	p.must(p.Nodes[follower].Stop()) // a running node would take the sector from its page cache
	tables, err := filepath.Glob(filepath.Join(datadir.Engine(p.Nodes[follower].Dir), "*.sst"))
	p.must(err)
	for _, table := range tables {
		if info, err := os.Stat(table); err == nil && info.Size() > 1<<20 {
			p.must(rot.Sector.File(table, int(info.Size()/2)))
			break
		}
	}
	p.start(follower, "1m")
	p.awaitShare("received", 0)
	p.must(p.Nodes[follower].Stop()) // a scrub every minute would slow the repair
	p.start(follower, "0")
	p.awaitShare("received", 0)
	defer p.writers.perSecond.Store(p.writers.perSecond.Swap(*partitionPuts))
	p.measure("repair", nil, p.awaitHealthy)
}

// verify reads the acknowledged writes at each node. A follower answers from its own replica.
func (p *largePartition) verify() {
	for i, n := range p.Nodes {
		c := p.ClientOf(i)
		verified, err := p.writers.verify(p.T.Context(), c)
		p.must(err)
		p.must(c.Close())
		if keys, _ := p.metric(i, `ringkv_partition_keys{partition="0"}`); int(keys) != p.writers.keys {
			p.T.Errorf("%s has %.0f keys, want %d", n.Name, keys, p.writers.keys)
		}
		p.T.Logf("%s has the last acknowledged value of all %d overwritten keys", n.Name, verified)
	}
}
