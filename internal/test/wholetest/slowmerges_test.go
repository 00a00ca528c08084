//go:build unix

package wholetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/badgerdb"
)

const (
	// slowSlice lets merges read 2.5 MiB a second.
	slowSlice = 200 * time.Millisecond
	// slowJobLimit is the time in which a job must end beside slow merges.
	slowJobLimit = 20 * time.Minute
)

// slowMerges is a cluster of three nodes whose merges fall behind whenever a job runs.
type slowMerges struct{ *indexScene }

func playSlowMerges(t *testing.T, play func(slowMerges)) {
	shape := indexShape(3, 3, 8)
	shape.thresholds.LevelZeroTables = 2 // so that a small job is enough
	playIndexes(t, shape, func(s *indexScene) { play(slowMerges{s}) })
}

// wideIndexes are eight indexes of four text fields. Their entries take 16 times as much as a record.
func wideIndexes() (all []api.Index) {
	for i := range 8 {
		x := api.Index{Name: fmt.Sprint("i", i), Prefix: "r/"}
		for field := range 4 {
			x.Fields = append(x.Fields, api.IndexField{Field: fmt.Sprint("/f", (i+field)%4), Type: "text"})
		}
		all = append(all, x)
	}
	return all
}

// load writes records of 1 KB.
func (s slowMerges) load(records int, life ...client.Lifetime) {
	const perTxn = 50
	rng := seed.New(s.shape.seed, "records")
	for first := 0; first < records; first += perTxn {
		txn := client.NewTxn()
		for i := range perTxn {
			value := fmt.Appendf(nil, `{"f0":%q,"f1":%q,"f2":%q,"f3":%q}`, longText(rng), longText(rng), longText(rng), longText(rng))
			txn.Put(fmt.Sprint("r/", first+i), value, life...)
		}
		s.must(errorOf(s.nodes[0].admin.Transact(s.within(patience), txn)))
	}
}

func longText(rng *rand.Rand) (text []byte) {
	for range 15 {
		text = fmt.Appendf(text, "%016x", rng.Uint64())
	}
	return text
}

func (s slowMerges) setMergeSlice(d time.Duration) {
	for _, n := range s.nodes {
		n.disk.mergeSlice.Store(int64(d))
	}
}

// indexing reports whether a node still has entries to write or to delete.
func (s slowMerges) indexing() (busy bool) {
	for _, n := range s.nodes {
		inv, err := executor.Ask(s.within(slowJobLimit), partOf[executor.Executor](n.process, "executor"), (*worker.Worker).Inventory)
		s.must(err)
		busy = busy || inv.Indexing
	}
	return busy
}

func (s slowMerges) mergesAreBehind() bool {
	return slices.ContainsFunc(s.nodes, func(n *node) bool { return partOf[badgerdb.Engine](n.process, "tables").Behind() })
}

// lightClients are what the clients beside a job have seen.
type lightClients struct {
	mu               sync.Mutex // guards the fields below
	requests, failed int
	slowest          time.Duration
}

// send sends one request, which is not retried, and pauses.
func (l *lightClients) send(ctx context.Context, succeeds func(context.Context) bool) {
	began := time.Now()
	ok := succeeds(context.WithoutCancel(ctx))
	l.mu.Lock()
	l.requests++
	if !ok {
		l.failed++
	}
	l.slowest = max(l.slowest, time.Since(began))
	l.mu.Unlock()
	time.Sleep(200 * time.Millisecond)
}

// startLightClients has a client at each node send puts, gets and transactions for keys outside the indexes.
func (s slowMerges) startLightClients() (l *lightClients, stop func()) {
	l = new(lightClients)
	keys, sent := s.probeKeys(), make([]int, len(s.nodes))
	return l, repeatRequests(s.world, len(s.nodes), func(ctx context.Context, i int) {
		sent[i]++
		c, key := s.plain[i], keys[sent[i]%len(keys)]
		l.send(ctx, func(ctx context.Context) bool { return c.put(ctx, key) })
		l.send(ctx, func(ctx context.Context) bool { return c.succeeds(ctx, http.MethodGet, "/v1/kv/"+key, nil) })
		l.send(ctx, func(ctx context.Context) bool { return c.transfer(ctx, fmt.Sprint("from", i), fmt.Sprint("to", i)) })
	})
}

// wantNoStall slows the merges, and runs a job beside light clients. No request may fail or wait a second, no leader may change, and health
// must report no problem. The job must end, and the merges must have been behind.
func (s slowMerges) wantNoStall(job string, begin func(), ended func() bool) {
	s.setMergeSlice(slowSlice)
	defer s.setMergeSlice(0)
	clients, stop := s.startLightClients()
	began, behind := time.Now(), 0
	s.wantStill(s.nodes, func() {
		defer stop()
		begin()
		for done := false; !done && !s.failed(); done = ended() {
			s.pass(2 * time.Second)
			if s.mergesAreBehind() {
				behind++
			}
			if h, err := s.nodes[0].admin.Health(s.within(patience)); err != nil || len(h.Problems) > 0 {
				s.fail("beside %s, health has the problems %+v: %v", job, h.Problems, err)
			}
			if time.Since(began) > slowJobLimit {
				s.fail("%s does not end", job)
			}
		}
	})
	summary := fmt.Sprintf("%s took %v; %d of %d requests failed, and the slowest took %v; the merges were behind at %d looks",
		job, time.Since(began).Round(time.Second), clients.failed, clients.requests, clients.slowest, behind)
	s.t.Log(summary)
	if clients.failed > 0 || clients.slowest >= time.Second || behind == 0 {
		s.t.Error(summary)
	}
}

func (s slowMerges) createIndexes() {
	for _, x := range wideIndexes() {
		s.must(s.beginCreate(s.nodes[0], x))
	}
}

// loadIndexed writes the records into indexes that are ready.
func (s slowMerges) loadIndexed(records int, life ...client.Lifetime) {
	for _, x := range wideIndexes() {
		s.create(x)
	}
	s.load(records, life...)
	s.pass(5 * time.Second)
}

func TestBuildsBesideSlowMerges(t *testing.T) {
	tier.Long(t)
	playSlowMerges(t, func(s slowMerges) {
		s.load(3000)
		s.wantNoStall("the build", s.createIndexes, func() bool { return !s.indexing() })
	})
}

func TestDropsBesideSlowMerges(t *testing.T) {
	tier.Search(t)
	playSlowMerges(t, func(s slowMerges) {
		s.loadIndexed(4000)
		s.wantNoStall("the drop", func() {
			for _, x := range wideIndexes() {
				s.must(s.nodes[0].admin.DropIndex(s.within(bound), x.Name))
			}
		}, func() bool { return !s.indexing() })
	})
}

// The vacuum begins when all records have just expired. So it hurries their purges, and then syncs engines whose merges are behind.
func TestVacuumBesideSlowMerges(t *testing.T) {
	tier.Search(t)
	playSlowMerges(t, func(s slowMerges) {
		const ttl = 30 * time.Second
		s.loadIndexed(2500, client.TTL(ttl))
		admin := s.nodes[0].admin
		s.wantNoStall("the vacuum", func() {
			s.pass(ttl)
			if _, err := admin.StartVacuum(s.within(bound), api.VacuumRequest{Now: true}); err != nil {
				s.fail("the start of the vacuum: %v", err)
			}
		}, func() bool {
			all, err := admin.Vacuums(s.within(patience))
			if err != nil || len(all) == 0 || all[0].State == api.VacuumFailed {
				s.fail("the vacuums are %+v: %v", all, err)
				return true
			}
			return all[0].State == api.VacuumCompleted
		})
	})
}
