package measure

import (
	"cmp"
	"flag"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/fleet"
)

var (
	crowdFor      = flag.Duration("crowd-for", 0, "how long TestCrowds measures each load, such as 4s; 0: it does not run")
	crowdWarmup   = flag.Duration("crowd-warmup", 6*time.Second, "of 2,000 clients in TestCrowds; fewer clients get their share, at least a sixth")
	crowdClients  = flag.String("crowd-clients", "", "ascending numbers of clients in TestCrowds, such as 16,2000; default: those of each subtest")
	crowdDeadline = flag.Duration("crowd-deadline", 30*time.Second, "of a call of Client.Txn in TestCrowds, with all its runs")
	crowdBinary   = flag.String("crowd-binary", "", "the program that TestCrowds measures; default: this build")
	crowdProfiles = flag.String("crowd-profiles", "", "directory for a CPU profile of each node under each load of TestCrowds")
)

// TestCrowds measures transactions on hot keys. Each subtest has three new nodes. It prints its figures beside their goals, and fails only
// if the keys do not add up.
func TestCrowds(t *testing.T) {
	if *crowdFor == 0 {
		t.Skip("needs -crowd-for")
	}
	t.Run("unlimited", func(t *testing.T) { measureCrowds(t, 0) })
	t.Run("quarter", func(t *testing.T) { measureCrowds(t, 0.25) })
}

func measureCrowds(t *testing.T, cores float64) {
	run := func(name string, measure func(*shop)) {
		t.Run(name, func(t *testing.T) {
			program := *crowdBinary
			if program == "" {
				program = fleet.Binary(t)
			}
			s := openShop(t, program, cores)
			measure(s)
			s.checkSums()
		})
	}
	run("orders", func(s *shop) { measureOrders(s, false) })
	run("idempotent", func(s *shop) { measureOrders(s, true) })
	run("transfers", func(s *shop) { measureGrowingCrowd(s, transfers(20)) })
	run("carts", func(s *shop) { measureGrowingCrowd(s, orders(3, 100, false)) })
	run("sdk-key", func(s *shop) { measureReadThenWrite(s, 1) })
	run("sdk-accounts", func(s *shop) { measureReadThenWrite(s, 20) })
	run("script", measureScript)
	run("pipeline", measurePipeline)
	run("calm", func(s *shop) { measureCalm(s, openShop(s.T, fleet.Released(s.T), cores)) })
}

func clientCounts(t *testing.T, byDefault string) (counts []int) {
	for text := range strings.SplitSeq(cmp.Or(*crowdClients, byDefault), ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			t.Fatalf("-crowd-clients: %q is not a number of clients", text)
		}
		counts = append(counts, n)
	}
	return counts
}

func measureOrders(s *shop, idempotent bool) {
	for _, clients := range clientCounts(s.T, "600,2000") {
		many, one := s.measure(orders(1, 100_000, idempotent), clients), s.measure(orders(1, 1, idempotent), clients)
		s.print("=> one article has %.2f of the rate of many (goal: at least 0.50)", one.rate()/many.rate())
	}
}

// measureGrowingCrowd ends with the fewest clients again. They begin when the last request of the crowd has ended.
func measureGrowingCrowd(s *shop, l crowdLoad) {
	var rates []float64
	counts := clientCounts(s.T, "16,128,600,2000")
	for _, clients := range counts {
		rates = append(rates, s.measure(l, clients).rate())
	}
	after := s.run(l, counts[0], 2*time.Second, *crowdFor/2).rate()
	s.print("=> the most clients have %.2f of the best rate (goal: at least 0.70)", rates[len(rates)-1]/slices.Max(rates))
	s.print("=> 2 s after the crowd, %d clients commit %.0f/s, %.2f of their rate before it", counts[0], after, after/rates[0])
}

func measureReadThenWrite(s *shop, keys int) {
	shared := s.Client()
	defer shared.Close()
	for _, clients := range clientCounts(s.T, "16,2000") {
		s.measure(readThenWrite(keys, shared), clients)
		s.measure(readThenWrite(keys, nil), clients)
	}
}

func measureScript(s *shop) {
	for _, clients := range clientCounts(s.T, "600") {
		multi, script := s.measure(salesByMulti(), clients), s.measure(salesByScript(), clients)
		s.print("=> the script takes %.2f times the CPU of MULTI (goal: at most 4)", script.cpuPerCommit()/multi.cpuPerCommit())
	}
}

func measurePipeline(s *shop) {
	cmd := exec.CommandContext(s.T.Context(), "go", "run", "./pipeline", s.Nodes[0].Redis)
	cmd.Dir = "../../../scripts/redisclients"
	out, err := cmd.CombinedOutput()
	s.print("%s", strings.TrimSpace(string(out)))
	if err != nil {
		s.T.Error(err)
	}
}

// measureCalm loads two clusters in short turns, so that a machine whose speed changes affects both alike. A further round trip shows in
// the latency of one client.
func measureCalm(this, released *shop) {
	const turn = time.Second / 2
	shops, rounds := [2]*shop{this, released}, max(2, int(*crowdFor/turn))
	for _, l := range []crowdLoad{orders(1, 100_000, false), transfers(100_000)} {
		for _, clients := range clientCounts(this.T, "1,64") {
			var sums [2]crowdResult
			var ratios []float64
			for round := range rounds {
				var cpu [2]float64
				for _, i := range []int{round % 2, 1 - round%2} {
					r := shops[i].run(l, clients, turn/5, turn)
					cpu[i] = r.cpuPerCommit()
					sums[i].add(r)
				}
				ratios = append(ratios, cpu[0]/cpu[1])
			}
			this.printResult(l.name+", released", clients, &sums[1])
			this.printResult(l.name, clients, &sums[0])
			this.print("=> %.2f times the CPU (goal: at most 1.05; turns from %.2f to %.2f), %.2f times the median latency",
				sums[0].cpuPerCommit()/sums[1].cpuPerCommit(), slices.Min(ratios), slices.Max(ratios), sums[0].latency(0.5)/sums[1].latency(0.5))
		}
	}
	released.checkSums()
}
