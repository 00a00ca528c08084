//go:build unix

package wholetest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/storage/badgerdb"
)

// shape is what a seed decides before the run begins.
type shape struct {
	seed                               uint64
	nodes, replicas, zones, partitions int
	evenZones                          bool // nodes take the zones in turn; otherwise each draws one
	tls                                bool
	expect                             bool // the first nodes form the cluster together; otherwise they join the first one
	largestValue                       int
	deadAfter, scrubInterval           time.Duration
	latency, fsync                     time.Duration
	pause                              time.Duration // mean, between two requests of a client
	reckless                           bool          // faults may destroy a majority
	threads                            int
	memory                             int64             // of each node; 0 for the default
	changeLogBytes                     int64             // likewise
	raftLogBytes                       int64             // of each node; 0 for the minimum
	copyRate                           int64             // bytes a second that a node receives in raft snapshots; 0 for the default
	weights                            map[string]uint32 // by name; the default for the others
	thresholds                         badgerdb.Thresholds
	cores                              float64 // for admission; 0 for those of the process
	indexes                            bool    // the clients create, drop and query indexes
	vacuums                            bool    // an operator vacuums the cluster beside the faults
	upgrades                           bool    // the cluster forms at feature.Oldest, and raises its level before the faults
	steps                              int
	actions                            []string // the steps are drawn from these
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func between(rng *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(rng.Int64N(int64(most-least)+1))
}

// drawShape draws a shape. Each run has only some kinds of actions, so that these meet each other often.
func drawShape(seed uint64, only string) shape {
	rng := rand.New(rand.NewPCG(seed, 0))
	s := shape{
		seed:          seed,
		nodes:         pick(rng, 1, 2, 3, 3, 3, 3, 4, 4, 5, 5, 6, 7),
		replicas:      pick(rng, 1, 2, 3, 3, 3, 3, 5),
		zones:         pick(rng, 0, 0, 2, 3),
		partitions:    pick(rng, 1, 2, 4, 4, 4, 8, 8, 16),
		tls:           rng.IntN(2) == 0,
		expect:        rng.IntN(3) > 0,
		largestValue:  pick(rng, 64, 64, 64, 1<<10, 1<<10, 16<<10, 128<<10, 1<<20),
		deadAfter:     pick(rng, 10*time.Second, 30*time.Second, 5*time.Minute),
		scrubInterval: pick(rng, 30*time.Second, 2*time.Minute, 24*time.Hour),
		latency:       pick(rng, 100*time.Microsecond, time.Millisecond, 10*time.Millisecond),
		fsync:         pick(rng, 200*time.Microsecond, 2*time.Millisecond, 10*time.Millisecond),
		pause:         pick(rng, 200*time.Millisecond, 500*time.Millisecond, time.Second),
		reckless:      rng.IntN(10) == 0,
		threads:       pick(rng, 1, 1, 1, 2),
		steps:         8 + rng.IntN(16),
	}
	if s.replicas == 5 && rng.IntN(4) > 0 {
		s.nodes = max(s.nodes, 5)
	}
	for _, a := range actions() {
		if drawn := rng.IntN(5) < 2; only == "" && drawn || slices.Contains(strings.Split(only, ","), a.name) {
			s.actions = append(s.actions, a.name)
		}
	}
	s.drawVariants()
	// The indexes have random streams of their own too. Some runs have none, as many clusters do.
	drawn := only == "" && !*readsFlag && rand.New(rand.NewPCG(seed, 3<<32)).IntN(4) > 0
	s.indexes = drawn || *queriesFlag || *totalsFlag || slices.Contains(strings.Split(only, ","), withIndexes)
	s.vacuums = slices.Contains(s.actions, vacuumAction) || slices.Contains(strings.Split(only, ","), withVacuums)
	s.upgrades = only == "" && rand.New(rand.NewPCG(seed, 4<<32)).IntN(4) == 0 || slices.Contains(strings.Split(only, ","), withUpgrade)
	return s
}

// drawVariants gives some shapes four replicas, uneven weights, three even zones, or the engines of large nodes. It has a random stream
// of its own: the fixed runs and the mutations name seeds for the rest of their shapes.
func (s *shape) drawVariants() {
	rng := rand.New(rand.NewPCG(s.seed, 2<<32+1754))
	if rng.IntN(5) == 0 && s.nodes >= 4 {
		s.replicas = 4
	}
	if rng.IntN(2) == 0 {
		s.thresholds = drawThresholds(rng)
	}
	if rng.IntN(3) == 0 {
		s.weights = map[string]uint32{}
		for i := range s.maxNodes() {
			s.weights[fmt.Sprint("n", i+1)] = pick[uint32](rng, 1, 1, 2, 3, 10, 1000)
		}
	}
	if slices.Contains(s.actions, loseZone) && rng.IntN(3) > 0 { // few other shapes can survive it
		s.zones, s.evenZones, s.nodes = 3, true, max(s.nodes, 3)
	}
}

// maxNodes is how many nodes a run may have in all.
func (s *shape) maxNodes() int { return max(12, s.nodes+5) }
