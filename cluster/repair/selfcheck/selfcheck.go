// Package selfcheck compares the replicas of each partition, and has those replaced that differ from the others.
//
// A group's leader proposes a command (command.KindCheck), at which every replica opens a view of its engine. So all hash their state
// as of the same log index, in the background and at the rate of scrubbing, while the group goes on. The leader collects the hashes and
// tells all voters the result:
//
//	leader     propose ──► ask each voter for its hash ──► compare ──► tell all voters
//	each voter apply   ──► open a view ──► hash it                     note it; if it differs from the majority, be replaced
//
// A partition is compared about once in an interval, one after the other on each node, and soon again after a difference. Every voter
// knows the last result, so a new leader reports it too. Only a restart of all voters forgets it, until the next comparison.
//
// The rules in verdict.go decide which replicas differ and whether they may be replaced, and storage.Hash what is compared. What this
// package does cannot lose data: a replica is replaced by the state of a leader that agrees with the majority, and its former state
// is kept.
package selfcheck

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/jobs"
)

// Config is what a Checker needs of its node. All fields but Interval and Jobs are required.
type Config struct {
	Interval time.Duration // between two comparisons of a partition, about; 0 or less: none
	Self     func() ring.NodeID
	Build    string // version of this build
	Router   *router.Router
	Executor *executor.Executor
	Engine   interface{ UncachedView() engine.View }

	// Limit returns a reader that reads at a limited rate, until ctx ends.
	Limit func(ctx context.Context, r engine.Reader) engine.Reader
	Usage func() worker.DiskUsage
	// Corrupt gets errors of reading a partition.
	Corrupt func(p ring.PartitionID, err error)
	// Replace replaces this node's replica of p by a copy from one of the nodes, and returns the file with its former state.
	Replace func(ctx context.Context, p ring.PartitionID, from []ring.NodeID) (kept string, err error)

	Jobs   *jobs.Board // gets the outcomes of hashes and comparisons
	Logger *slog.Logger
}

// Checker is safe for concurrent use.
type Checker struct {
	cfg     Config
	method  router.Method[question, answer]
	hashing chan hashJob
	replace chan replaceJob

	mu       sync.Mutex // guards what follows
	ended    bool       // no view may be opened any more
	hashes   map[ring.PartitionID]*replicaHash
	outcomes map[ring.PartitionID]*knownOutcome
	replaced map[ring.PartitionID]time.Time // when this node's replica was replaced last
	count    uint64                         // replaced replicas
	failed   failures
}

// New returns a Checker, and has the router answer other nodes.
func New(cfg Config) *Checker {
	c := &Checker{
		cfg: cfg, hashing: make(chan hashJob, maxViews), replace: make(chan replaceJob, maxViews),
		hashes: make(map[ring.PartitionID]*replicaHash), outcomes: make(map[ring.PartitionID]*knownOutcome),
		replaced: make(map[ring.PartitionID]time.Time), failed: failures{uncompared: make(map[ring.PartitionID]bool)},
	}
	c.method = router.RegisterJSON(cfg.Router, router.NumberReplicaCheck, c.answer)
	return c
}

// Run works until ctx ends.
func (c *Checker) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { c.hashViews(ctx) })
	loops.Go(func() { c.replaceReplicas(ctx) })
	loops.Go(func() { c.compareInTurn(ctx) })
	loops.Wait()
}

// Stats is what a node knows from comparisons.
type Stats struct {
	// Unequal has the partitions that this node leads and whose last comparison is known. The value is the number of replicas that differ
	// from the majority, or of all if there is none; 0 if all are equal.
	Unequal  map[ring.PartitionID]int
	Replaced uint64 // replicas of this node that were replaced since its start
}
