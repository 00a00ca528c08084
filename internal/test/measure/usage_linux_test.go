package measure

import (
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

// cpuTime returns the CPU time that the nodes, and the further processes of pids, have used since their start.
func cpuTime(f *fleet.Fleet, pids ...int) (sum time.Duration) {
	f.T.Helper()
	for _, p := range f.Nodes {
		pids = append(pids, p.PID())
	}
	usages, err := process.ReadUsages(pids)
	if err != nil {
		f.T.Fatal(err)
	}
	for _, u := range usages {
		sum += u.CPU
	}
	return sum
}

// percentOfCore waits for d, and returns the growth of cpuTime in percent of a core.
func percentOfCore(f *fleet.Fleet, d time.Duration, pids ...int) float64 {
	before, start := cpuTime(f, pids...), time.Now()
	f.Pause(d)
	return 100 * float64(cpuTime(f, pids...)-before) / float64(time.Since(start))
}
