package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

// roster is a cluster whose nodes stop and return at the same addresses. Node i is called "ni", and has ID i if the nodes first start
// in that order.
type roster struct {
	*testCluster
	configs map[int]Config
	running map[int]*Node
}

// newRoster configures size nodes, and starts none.
func newRoster(t *testing.T, size int, changes ...func(i int, c *Config)) *roster {
	t.Helper()
	r := &roster{testCluster: emptyCluster(t), configs: make(map[int]Config), running: make(map[int]*Node)}
	addrs := r.addrs(2 * size)
	for i := 1; i <= size; i++ {
		c := r.config(fmt.Sprint("n", i))
		c.Gossip, c.Peer, c.Join = addrs[i-1], addrs[size+i-1], addrs[:size]
		c.Partitions, c.Replicas, c.Weight = 2, 3, 1
		for _, change := range changes {
			change(i, &c)
		}
		r.configs[i] = c
	}
	return r
}

// firstState returns the State of a new cluster of the first n nodes.
func (r *roster) firstState(n int) *meta.State {
	r.t.Helper()
	var founders []meta.Node
	for i := 1; i <= n; i++ {
		c := r.configs[i]
		id, err := datadir.Load(c.DataDir, c.Name)
		r.must("create identity", err)
		founders = append(founders, meta.Node{UUID: id.UUID, Name: c.Name, HTTP: c.HTTP, Peer: c.Peer, Gossip: c.Gossip, Zone: c.Zone, Weight: 1})
	}
	s, err := meta.Bootstrap(uuid.New().String(), r.configs[1].Partitions, r.configs[1].Replicas, founders...)
	r.must("bootstrap", err)
	s.FirstLevel = feature.Newest
	return s
}

// place puts a partition of a first State on these nodes.
func place(s *meta.State, p int, nodes ...int) {
	s.Placement[p] = nil
	for _, i := range nodes {
		s.Placement[p] = append(s.Placement[p], s.Nodes[i-1].Meta) // all replicas of a founder have this ID
	}
}

// found writes the data directories of all members of s, as if they had formed the cluster and stopped.
func (r *roster) found(s *meta.State) {
	r.t.Helper()
	r.foundAt(s, feature.Newest)
}

func (r *roster) foundAt(s *meta.State, level feature.Level) {
	r.t.Helper()
	for _, m := range s.Nodes {
		c := r.configs[int(m.ID)]
		c.Join = []string{c.Gossip} // it finds no cluster, and forms none
		n, err := Start(c)
		r.must("start", err)
		r.must("found", errors.Join(n.found(s, level), n.Close()))
	}
}

func (r *roster) start(nodes ...int) {
	r.t.Helper()
	for _, i := range nodes {
		r.startWith(i, r.configs[i])
	}
}

func (r *roster) startWith(i int, c Config) *Node {
	r.t.Helper()
	n, err := Start(c)
	r.must("start", err)
	r.t.Cleanup(func() { _ = n.Close() })
	r.running[i] = n
	return n
}

func (r *roster) stop(nodes ...int) {
	r.t.Helper()
	for _, i := range nodes {
		r.must("close", r.running[i].Close())
		delete(r.running, i)
	}
}

func (r *roster) awaitReady() {
	r.t.Helper()
	for _, n := range r.running {
		ready(r.t, n)
	}
}

// awaitLeaders waits until a node has an answer from the leader of every group.
func (r *roster) awaitLeaders(via int) {
	r.t.Helper()
	groups := []ring.PartitionID{ring.MetaPartition}
	for p := range r.configs[via].Partitions {
		groups = append(groups, ring.PartitionID(p))
	}
	for _, p := range groups {
		r.wait(fmt.Sprint("a leader of group ", p), func() bool {
			ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Second)
			defer cancel()
			return len(r.running[via].groups.Members(ctx, []ring.PartitionID{p})) == 1
		})
	}
}

// awaitMetaVoters waits until exactly these nodes vote in the metadata group.
func (r *roster) awaitMetaVoters(want ...ring.NodeID) {
	r.t.Helper()
	r.wait(fmt.Sprint("the metadata voters ", want), func() bool {
		for _, n := range r.running {
			groups, _ := executor.Ask(r.t.Context(), n.executor, (*worker.Worker).GroupMembers) // asked again after an error
			for _, g := range groups {
				if g.Partition == ring.MetaPartition && g.Leads && !g.Joint && slices.Equal(slices.Sorted(slices.Values(g.Voters)), want) {
					return true
				}
			}
		}
		return false
	})
}

// change changes the cluster state, and repeats that while the metadata group has no leader.
func (r *roster) change(via int, fn func(*meta.State) (*meta.State, error)) (s *meta.State) {
	r.t.Helper()
	r.wait("a change of the cluster state", func() bool {
		ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Second)
		defer cancel()
		s, _ = r.running[via].clusterState.Change(ctx, fn)
		return s != nil
	})
	return s
}

// state returns the cluster state as it is now.
func (r *roster) state(via int) *meta.State {
	r.t.Helper()
	return r.change(via, func(*meta.State) (*meta.State, error) { return nil, meta.ErrNoChange })
}

// nodeLog collects the log of a node.
type nodeLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *nodeLog) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func (l *nodeLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *nodeLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *nodeLog) contains(text string) bool { return strings.Contains(l.String(), text) }
