package systemtest

import (
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

var flipFor = flag.Duration("flip-for", 12*time.Second, "how long TestBankWithFlippedBits moves money and flips bits, at least")

// TestBankWithFlippedBits flips bits or zeroes sectors in the tables of one of three nodes while clients transfer money, and once while
// that node is down. Every answer is right, no node stops, and the node becomes whole without an operator.
func TestBankWithFlippedBits(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	rot.Each(t, testBankWithFlippedBits)
}

func testBankWithFlippedBits(t *testing.T, kind rot.Kind) {
	t.Parallel()
	f := fleet.New(t, 3)
	f.Extra = []string{"--partitions", "16", "--scrub-interval", "10s"}
	for i := range 3 {
		f.Start(i)
		f.Ready(i)
	}
	l, victim := startLoad(f, workload.Config{Parts: workload.Bank | workload.Registers | workload.OldKeys, Pause: briskPause}), f.Nodes[1]
	flips := 0
	restored := func() int { return strings.Count(victim.Log.String(), "replica restored") }
	for round, begun := 1, time.Now(); round <= 5 || restored() == 0 || time.Since(begun) < *flipFor; round++ { // the fifth has a kill
		if time.Since(begun) > *flipFor+fleet.Patience {
			t.Fatalf("too little happens: %d damaged places, %d replicas restored", flips, restored())
		}
		f.Pause(time.Second)
		if flips += damageTables(victim, kind, l.faults); round%10 == 5 {
			victim.Kill()
			flips += damageTables(victim, kind, l.faults)
			f.Start(1)
			f.Ready(1)
		}
	}
	l.stop()

	f.Ready(0, 1, 2)
	passes := func() string { return metricLine(victim.Metrics(), "ringkv_scrub_passes_total") }
	for range 2 { // the second one has begun after the last flip
		last := passes()
		f.Eventually("a scrub", func() bool { return passes() != last })
	}
	f.Eventually("n2 is whole", func() bool { return metricLine(victim.Metrics(), "ringkv_damaged_replicas") == "0" })
	l.finish(f.Nodes...)
	t.Logf("%d damaged places, %d replicas restored", flips, restored())
	if err := victim.Stop(); err != nil {
		t.Fatal(err)
	}
	f.Ringkv("check", victim.Dir)
}

// damageTables damages a random place in each table of a node, and returns their number. A merge may remove tables meanwhile.
func damageTables(p *fleet.Node, kind rot.Kind, rng *rand.Rand) (damaged int) {
	tables, _ := filepath.Glob(filepath.Join(p.Dir, "data", "*.sst"))
	for _, path := range tables {
		if info, err := os.Stat(path); err == nil && info.Size() > 0 && kind.File(path, rng.IntN(int(info.Size()))) == nil {
			damaged++
		}
	}
	return damaged
}

// metricLine returns the value of a metric without labels, "" if there is none.
func metricLine(metrics, name string) string {
	_, rest, _ := strings.Cut(metrics, "\n"+name+" ")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}
