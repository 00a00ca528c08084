package measure

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/bench"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

var (
	cpuCommit    = flag.String("cpu-commit", "", "the commit with which the tests named ...BesideCommit compare this build; empty: none runs")
	cpuWorkloads = flag.String("cpu-workloads", "get,put,mix,txn2,txn-add,order,txn1", "of TestCPUBesideCommit; put loads no keys, so get is first")
	cpuKeys      = flag.Int("cpu-keys", 1_000_000, "number of keys in the tests named ...BesideCommit")
	cpuRounds    = flag.Int("cpu-rounds", 9, "of each workload in TestCPUBesideCommit")
)

// TestCPUBesideCommit keeps three nodes of another commit and three of this build running, and loads them in turns of three seconds. So
// a machine whose speed changes affects both alike. It prints the nodes' CPU time for one operation.
func TestCPUBesideCommit(t *testing.T) {
	if *cpuCommit == "" {
		t.Skip("needs -cpu-commit")
	}
	other, this := benchedCluster(t, fleet.BuildOf(t, *cpuCommit)), benchedCluster(t, fleet.Binary(t))
	for workload := range strings.SplitSeq(*cpuWorkloads, ",") {
		other.Workloads = []string{workload}
		this.Workloads = other.Workloads
		list, err := bench.Compare(t.Context(), other, this, *cpuRounds)
		if err != nil {
			t.Fatal(err)
		}
		cpu := list[0].ServerCPU
		t.Logf("%s: %.0f µs with %s, %.0f µs with this build; median ratio %.2f, from %.2f to %.2f", workload, cpu.Plain, *cpuCommit, cpu.Secured,
			cpu.Ratio, cpu.LowestRatio, cpu.HighestRatio)
	}
}

// benchedCluster starts three nodes of a program, and returns the default load of "ringkv bench" for them.
func benchedCluster(t *testing.T, program string) bench.Config {
	const partitions = 64
	f := fleet.New(t, 3)
	f.Use(program, 0, 1, 2)
	f.Extra = append(f.Extra, "--partitions", fmt.Sprint(partitions))
	c := bench.Config{Partitions: partitions, Clients: 64, ValueBytes: 256, Keys: *cpuKeys, Warmup: time.Second / 4, Duration: 3 * time.Second}
	c.Progress = func(string) {}
	for i, n := range f.Nodes {
		f.Start(i)
		c.Nodes, c.PIDs = append(c.Nodes, n.HTTP), append(c.PIDs, n.PID())
	}
	f.Ready(0, 1, 2)
	f.Settled(f.Client(), 3)
	return c
}
