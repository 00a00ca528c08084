package measure

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

var appendRate = flag.Int("append-rate", 0, "the appends a second of TestWorkerKeepsUp, such as 1500; 0: it does not run")

// TestWorkerKeepsUp appends to 5,000 journals at a fixed rate for 15 s. It reports the delay from the time at which an append was due to
// the call of the function in one Go worker.
func TestWorkerKeepsUp(t *testing.T) {
	if *appendRate == 0 {
		t.Skip("a measurement, not a test: give -append-rate a number, such as 1500, on a quiet machine")
	}
	f, c := fleet.StartCluster(t, 3)
	entries, began := 15**appendRate, time.Now().Add(5*time.Second) // the leaders spread meanwhile
	due := func(i int) time.Time { return began.Add(time.Duration(i) * time.Second / time.Duration(*appendRate)) }
	var mu sync.Mutex
	delays := make([]time.Duration, entries) // of the last call for each entry
	var calls atomic.Int64
	worker := f.Client()
	defer routine.Start(t.Context(), func(ctx context.Context) {
		_ = worker.Consume(ctx, groupOf("ledger/"), func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			i := int(binary.BigEndian.Uint64(e.Value))
			mu.Lock()
			defer mu.Unlock()
			delays[i] = time.Since(due(i))
			calls.Add(1)
			return addPoint(ctx, tx, e)
		})
	})()
	inParallel(t, 64, entries, func(i int) error {
		f.Pause(time.Until(due(i)))
		value := append(binary.BigEndian.AppendUint64(nil, uint64(i)), make([]byte, 92)...)
		_, err := c.Transact(t.Context(), client.NewTxn().Append(journalKey("ledger/", i%5000), value))
		return err
	})
	appended := time.Since(began)
	awaitDrained(f, c, "ledger/", func() bool { return calls.Load() >= int64(entries) || t.Failed() })
	mu.Lock()
	defer mu.Unlock()
	slices.Sort(delays)
	t.Logf("%.0f appends a second: the median delay is %v, and the 99th percentile %v", float64(entries)/appended.Seconds(),
		delays[entries/2].Round(time.Millisecond), delays[entries*99/100].Round(time.Millisecond))
}

// pythonWorker prints the seconds from its first call to its last, and its CPU time, once it has handled so many entries.
const pythonWorker = `
import itertools, sys, threading, time
import ringkv

entries, calls, stop, times = int(sys.argv[1]), itertools.count(1), threading.Event(), []

def add_point(tx, entry):
    tx.add("points/" + entry.journal, 1)
    if (n := next(calls)) in (1, entries):
        times.append(time.monotonic())
    if n == entries:
        stop.set()

ringkv.Client().consume(journals="ledger/", positions="at/ledger/", effects=["points/"], handle=add_point, stop=stop)
print(times[1] - times[0], time.process_time())
`

// TestPythonDrainSpeed reports how fast one Python worker drains one entry in each of many journals.
func TestPythonDrainSpeed(t *testing.T) {
	if *drainEntries == 0 {
		t.Skip("a measurement, not a test: give -drain-entries a number, such as 50000, on a quiet machine")
	}
	const journals = 5000
	f, c := fleet.StartCluster(t, 3)
	writeJournals(t, c, "ledger/", journals, 1, false)
	f.Pause(5 * time.Second)
	worker := exec.CommandContext(t.Context(), "python3", "-B", "-c", pythonWorker, fmt.Sprint(journals))
	worker.Env = append(os.Environ(), "PYTHONPATH=../../../api/python", "RINGKV_NODES="+strings.Join(f.Addrs(), ","))
	worker.Stderr = os.Stderr
	out, err := worker.Output()
	var seconds, cpu float64
	if _, scanErr := fmt.Sscan(string(out), &seconds, &cpu); err != nil || scanErr != nil {
		t.Fatal(err, scanErr)
	}
	t.Logf("drained %.0f a second, with %.2f ms of the worker's CPU for each entry", journals/seconds, 1000*cpu/journals)
}
