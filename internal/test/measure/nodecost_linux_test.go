package measure

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

var (
	costNodesFlag  = flag.String("cost-nodes", "", "sizes of the clusters that TestNodeCost measures, such as 4,20")
	costForFlag    = flag.Duration("cost-for", 5*time.Second, "how long TestNodeCost measures each load")
	costBinaryFlag = flag.String("cost-binary", "", "the program that TestNodeCost measures (default: this build)")
)

const (
	costPartitions = 1024
	costClients    = 16
	costKeys       = 10_000
)

// spent is what all nodes have spent together: in all, in a second, or for an operation.
type spent struct{ micros, fsyncs, frames float64 }

func (s spent) minus(o spent) spent {
	return spent{s.micros - o.micros, s.fsyncs - o.fsyncs, s.frames - o.frames}
}
func (s spent) times(n float64) spent { return spent{s.micros * n, s.fsyncs * n, s.frames * n} }

func (s spent) String() string {
	return fmt.Sprintf("%6.0f µs, %.2f fsyncs, %5.2f frames", s.micros, s.fsyncs, s.frames)
}

// clusterCost is the cost of one size of cluster. That of operations is without what the nodes spend when idle.
type clusterCost struct {
	nodes                 int
	idle                  spent // in a second
	put, putAlone         spent // with costClients, and with one
	listing, listingAlone spent
}

// TestNodeCost measures what an idle node, a put and a listing cost in clusters of several sizes. It only reports the figures.
func TestNodeCost(t *testing.T) {
	if *costNodesFlag == "" {
		t.Skip("a measurement, not a test: give -cost-nodes some sizes, such as 4,20, on a quiet machine")
	}
	var costs []clusterCost
	for size := range strings.SplitSeq(*costNodesFlag, ",") {
		nodes, err := strconv.Atoi(size)
		if err != nil || nodes < 3 {
			t.Fatalf("-cost-nodes: %q is no number of 3 or more", size)
		}
		t.Run(size, func(t *testing.T) { costs = append(costs, measureCluster(t, nodes)) })
	}
	for i := 1; i < len(costs); i++ {
		t.Log(compareCosts(&costs[0], &costs[i]))
	}
}

// compareCosts says how the costs grow. One client's puts share no fsync and no frame, so their growth has other causes. What the puts of
// many clients grow beyond that is their lost sharing.
func compareCosts(small, large *clusterCost) string {
	nodes := float64(large.nodes) / float64(small.nodes)
	otherwise := small.put.micros * (large.putAlone.micros/small.putAlone.micros - 1)
	growth := large.put.micros - small.put.micros
	return fmt.Sprintf("with %.1f times the nodes: an idle node %.2f times, a listing %.1f times (alone %.1f), a put %.2f times (alone %.2f); "+
		"lost sharing is %.0f %% of a put's growth",
		nodes, large.idle.micros/small.idle.micros/nodes, large.listing.micros/small.listing.micros,
		large.listingAlone.micros/small.listingAlone.micros, large.put.micros/small.put.micros,
		large.putAlone.micros/small.putAlone.micros, 100*(growth-otherwise)/growth)
}

func measureCluster(t *testing.T, nodes int) clusterCost {
	f := fleet.New(t, nodes)
	f.Extra = []string{"--partitions", strconv.Itoa(costPartitions), "--expect", strconv.Itoa(nodes)}
	var addrs []string
	for _, p := range f.Nodes {
		addrs = append(addrs, p.Gossip)
	}
	for i, p := range f.Nodes {
		p.Binary, p.Join = cmp.Or(*costBinaryFlag, p.Binary), strings.Join(addrs, ",")
		f.Start(i)
	}
	for i := range f.Nodes {
		f.Ready(i)
	}
	c := f.Client()
	f.Settled(c, nodes)
	c.Close()
	f.Pause(5 * time.Second) // until the storage has written everything

	cost := clusterCost{nodes: nodes}
	cost.idle = spentDuring(f, func() { f.Pause(2 * *costForFlag) }, spent{}).times(0.5 / costForFlag.Seconds())
	t.Logf("idle, each node: %.2f %% of a core, %.0f frames a second", cost.idle.micros/1e4/float64(nodes), cost.idle.frames/float64(nodes))
	value := strings.Repeat("v", 256)
	put := func() (method, path, body string) {
		return http.MethodPut, fmt.Sprintf("%s/k%05d", api.PathKV, rand.IntN(costKeys)), value
	}
	list := func() (method, path, body string) {
		return http.MethodGet, fmt.Sprintf("%s?limit=10&start=k%05d", api.PathKV, rand.IntN(costKeys*9/10)), ""
	}
	cost.put = costOf(f, "put", costClients, cost.idle, put)
	cost.putAlone = costOf(f, "put", 1, cost.idle, put)
	f.Pause(2 * time.Second)
	cost.listing = costOf(f, "listing of ten keys", costClients, cost.idle, list)
	cost.listingAlone = costOf(f, "listing of ten keys", 1, cost.idle, list)
	return cost
}

// costOf has clients send plain HTTP requests to any node, and returns the cost of one.
func costOf(f *fleet.Fleet, name string, clients int, idle spent, request func() (method, path, body string)) spent {
	c := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients}}
	defer c.CloseIdleConnections()
	var done atomic.Int64
	total := spentDuring(f, func() {
		var running sync.WaitGroup
		end := time.Now().Add(*costForFlag)
		for range clients {
			running.Go(func() {
				for time.Now().Before(end) && send(f, c, request) {
					done.Add(1)
				}
			})
		}
		running.Wait()
	}, idle)
	each := total.times(1 / float64(done.Load()))
	f.T.Logf("%-19s %2d clients: %v; %d requests", name, clients, each, done.Load())
	return each
}

func send(f *fleet.Fleet, c *http.Client, request func() (method, path, body string)) bool {
	method, path, body := request()
	r, err := http.NewRequestWithContext(f.T.Context(), method, f.Nodes[rand.IntN(len(f.Nodes))].URL(path), strings.NewReader(body))
	if err != nil {
		f.T.Error(err)
		return false
	}
	resp, err := c.Do(r)
	if err != nil {
		f.T.Error(err)
		return false
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode/100 != 2 {
		f.T.Errorf("%s %s: status %d, %s, %v", method, path, resp.StatusCode, answer, err)
	}
	return !f.T.Failed()
}

// spentDuring returns what the nodes spend while work runs, less idle for each second of it.
func spentDuring(f *fleet.Fleet, work func(), idle spent) spent {
	before := counted(f)
	cpu, start := cpuTime(f), time.Now()
	work()
	cpu, took := cpuTime(f)-cpu, time.Since(start)
	s := counted(f).minus(before)
	s.micros = float64(cpu.Microseconds())
	return s.minus(idle.times(took.Seconds()))
}

// counted returns the fsyncs and frames of all nodes since their start.
func counted(f *fleet.Fleet) (s spent) {
	for _, p := range f.Nodes {
		metrics := p.Metrics()
		value := func(name string) (n float64) {
			_, rest, _ := strings.Cut(metrics, "\n"+name+" ")
			_, _ = fmt.Sscan(rest, &n) // 0 for a build without it
			return n
		}
		s.fsyncs += value("ringkv_raftlog_fsync_seconds_count")
		s.frames += value("ringkv_peer_frames_sent_total")
	}
	return s
}
