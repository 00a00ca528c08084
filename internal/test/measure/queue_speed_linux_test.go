package measure

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

var queueJobs = flag.Int("queue-jobs", 0, "how many jobs TestQueueSpeed passes through a queue, at least 50,000; 0: it does not run")

const (
	queueRound = 5000 // jobs that are added and then taken
	queueBatch = 1000 // jobs in a request that is not measured
	queuePops  = 150  // measured pops of each kind in a round
)

// popCosts are the measurements of one kind of pop.
type popCosts struct {
	name      string
	latencies []time.Duration
	cpu       time.Duration // of all nodes
}

// measuredQueue is a queue whose jobs have consecutive numbers.
type measuredQueue struct {
	f            *fleet.Fleet
	c            *client.Client
	added, taken int
}

// TestQueueSpeed reports what it costs to take one job from a queue, in the first and in the last tenth of its jobs. A pop steps over
// the deletions that the engine has not merged yet, unless it passes start. All other jobs are added and taken in batches, which
// leave the same deletions behind.
func TestQueueSpeed(t *testing.T) {
	rounds := *queueJobs / queueRound
	if rounds < 10 {
		t.Skip("a measurement, not a test: give -queue-jobs a number, such as 300000, on a quiet machine")
	}
	f, c := fleet.StartCluster(t, 3)
	q := &measuredQueue{f: f, c: c}
	first, last := &popCosts{name: "first tenth"}, &popCosts{name: "last tenth"}
	firstWithStart, lastWithStart := &popCosts{name: "first tenth, with start"}, &popCosts{name: "last tenth, with start"}
	for round := range rounds {
		q.add(queueRound)
		q.drainTo(queueRound / 2)
		switch {
		case round < rounds/10:
			q.measure(first, false)
			q.measure(firstWithStart, true)
		case round >= rounds-rounds/10:
			q.measure(last, false)
			q.measure(lastWithStart, true)
		}
		q.drainTo(0)
	}
	for _, costs := range []*popCosts{first, last, firstWithStart, lastWithStart} {
		l := costs.latencies
		slices.Sort(l)
		t.Logf("%-23s %d pops: p50 %v, p99 %v, CPU of the nodes %v for each", costs.name, len(l), l[len(l)/2].Round(time.Microsecond),
			l[len(l)*99/100].Round(time.Microsecond), (costs.cpu / time.Duration(len(l))).Round(time.Microsecond))
	}
}

func jobKey(n int) string { return fmt.Sprintf("{jobs}/%09d", n) }

func (q *measuredQueue) transact(t *client.Txn) *client.TxnResult {
	r, err := q.c.Transact(q.f.T.Context(), t)
	if err != nil || r.Lost {
		q.f.T.Fatalf("%+v, %v", r, err)
	}
	return r
}

func (q *measuredQueue) add(jobs int) {
	for range jobs / queueBatch {
		t := client.NewTxn()
		for range queueBatch {
			t.Put(jobKey(q.added), make([]byte, 100))
			q.added++
		}
		q.transact(t)
	}
}

// drainTo takes jobs until so many are left.
func (q *measuredQueue) drainTo(left int) {
	for q.added-q.taken > left {
		rest := client.Range{Prefix: "{jobs}/", Start: jobKey(q.taken)}
		q.taken += q.transact(client.NewTxn().DeleteFirst(rest, min(queueBatch, q.added-q.taken-left))).Results[0].Deleted
	}
}

func (q *measuredQueue) measure(costs *popCosts, withStart bool) {
	before := cpuTime(q.f)
	for range queuePops {
		queue := client.Range{Prefix: "{jobs}/"}
		if withStart {
			queue.Start = jobKey(q.taken)
		}
		began := time.Now()
		jobs := q.transact(client.NewTxn().List(queue, 1).DeleteFirst(queue, 1)).Results[0].Items
		costs.latencies = append(costs.latencies, time.Since(began))
		if len(jobs) != 1 || jobs[0].Key != jobKey(q.taken) {
			q.f.T.Fatalf("got %+v in place of job %d", jobs, q.taken)
		}
		q.taken++
	}
	costs.cpu += cpuTime(q.f) - before
}
