package systemtest

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/test/fleet"
)

// observer counts from the nodes' metrics how often leaders changed and replicas moved.
type observer struct {
	f *fleet.Fleet

	mu            sync.Mutex // guards the fields below
	leaders       map[string]leadership
	replicas      map[replica]bool
	generations   map[string]int // by node: how often its disk was emptied
	leaderChanges int
	moves         int
}

// leadership is the leader with the highest term that was seen for a partition.
type leadership struct {
	term uint64
	node string
}

// replica is a full replica of a partition on a node.
type replica struct {
	node       string
	generation int
	partition  string
}

func newObserver(f *fleet.Fleet) *observer {
	return &observer{f: f, leaders: make(map[string]leadership), replicas: make(map[replica]bool), generations: make(map[string]int)}
}

// begin records the current state. Only later changes are counted.
func (o *observer) begin() {
	o.poll()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.leaderChanges, o.moves = 0, 0
}

// run polls all nodes until ctx ends.
func (o *observer) run(ctx context.Context) {
	for ctx.Err() == nil {
		o.poll()
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

func (o *observer) poll() {
	for _, p := range o.f.Nodes {
		o.mu.Lock()
		generation := o.generations[p.Name]
		o.mu.Unlock()
		roles, terms := replicasOf(p.Metrics())
		o.add(p.Name, generation, roles, terms)
	}
}

// replicasOf parses the role and the term of each replica from a node's metrics.
func replicasOf(metrics string) (roles map[string]string, terms map[string]uint64) {
	roles, terms = make(map[string]string), make(map[string]uint64)
	for line := range strings.Lines(metrics) {
		var partition, role string
		var term float64
		labels, ok := strings.CutPrefix(line, "ringkv_partition_")
		switch {
		case !ok:
		case strings.HasPrefix(labels, "role{"):
			if _, err := fmt.Sscanf(labels, "role{partition=%q,role=%q} 1", &partition, &role); err == nil {
				roles[partition] = role
			}
		case strings.HasPrefix(labels, "term{"):
			if _, err := fmt.Sscanf(labels, "term{partition=%q} %g", &partition, &term); err == nil {
				terms[partition] = uint64(term)
			}
		}
	}
	return roles, terms
}

func (o *observer) add(node string, generation int, roles map[string]string, terms map[string]uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if generation != o.generations[node] {
		return // the metrics are from before the disk was emptied
	}
	for partition, role := range roles {
		if role == "leader" {
			o.recordLeader(partition, leadership{terms[partition], node})
		}
		if h := (replica{node, generation, partition}); role != "learner" && !o.replicas[h] {
			o.replicas[h] = true
			o.moves++
		}
	}
}

// recordLeader counts a change of the leader. Nodes that were paused may report an old term.
func (o *observer) recordLeader(partition string, now leadership) {
	was := o.leaders[partition]
	if now.term <= was.term {
		return
	}
	if was.node != "" && was.node != now.node {
		o.leaderChanges++
	}
	o.leaders[partition] = now
}

// diskEmptied must be called when the disk of a dead node was emptied.
func (o *observer) diskEmptied(node string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.generations[node]++
}

func (o *observer) counts() (leaderChanges, moves int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.leaderChanges, o.moves
}
