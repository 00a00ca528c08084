package bench

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/cmd/ringkv/process"
)

// Range and precision of recorded latencies: a microsecond to a minute, three digits.
const (
	minLatencyUs  = 1
	maxLatencyUs  = 60_000_000
	latencyDigits = 3
)

// opStats are the measurements of one kind of operation.
type opStats struct {
	latency *hdrhistogram.Histogram // of successful operations, microseconds
	errors  map[string]int64        // by errorKind
}

func newOpStats() opStats {
	return opStats{latency: hdrhistogram.New(minLatencyUs, maxLatencyUs, latencyDigits), errors: make(map[string]int64)}
}

func (s *opStats) record(took time.Duration, err error) {
	if err != nil {
		s.errors[errorKind(err)]++
		return
	}
	_ = s.latency.RecordValue(min(max(took.Microseconds(), minLatencyUs), maxLatencyUs))
}

func (s *opStats) add(other *opStats) {
	s.latency.Merge(other.latency)
	for kind, n := range other.errors {
		s.errors[kind] += n
	}
}

// Result is the result of one workload, in the JSON format of --json.
type Result struct {
	Workload     string           `json:"workload"`
	Clients      int              `json:"clients"`
	ValueBytes   int              `json:"value_bytes"`
	Keys         int              `json:"keys"`
	Hot          bool             `json:"hot,omitempty"` // Keys is the number of contended keys
	Seconds      float64          `json:"seconds"`
	Ops          int64            `json:"operations"`
	OpsPerSec    float64          `json:"operations_per_second"`
	Get          *OpResult        `json:"get,omitempty"`
	Put          *OpResult        `json:"put,omitempty"`
	Txn          *OpResult        `json:"txn,omitempty"`       // whole transactions
	Reads        *OpResult        `json:"reads,omitempty"`     // the reads of a transaction, together
	Commit       *OpResult        `json:"commit,omitempty"`    // the last request of a transaction
	Lock         *OpResult        `json:"lock,omitempty"`      // from the request for a lock to its release
	HandOver     *OpResult        `json:"hand_over,omitempty"` // from the release of a contended lock to the next holder
	Expiry       *ExpiryResult    `json:"expiry,omitempty"`    // only for the workload expire
	Backup       *BackupResult    `json:"backup,omitempty"`    // only for the workload backup
	Rebalance    *RebalanceResult `json:"rebalance,omitempty"` // only for the workload rebalance
	Import       *ImportResult    `json:"import,omitempty"`    // only for the workload import
	WorstSeconds *SecondsResult   `json:"worst_seconds,omitempty"`
	Conflicts    int64            `json:"conflicts,omitempty"` // number of retries of transactions
	Errors       map[string]int64 `json:"errors,omitempty"`
	ClientCPUUs  float64          `json:"client_cpu_us_per_operation"`
	ServerCPUUs  float64          `json:"server_cpu_us_per_operation,omitempty"` // sum of all servers
	Servers      []ServerUsage    `json:"servers,omitempty"`

	elapsed   time.Duration
	ownCPU    time.Duration
	printMore func(io.Writer) error // prints Expiry, Backup, Rebalance or Import; nil for other workloads
}

// OpResult is the latency of one kind of operation in microseconds.
type OpResult struct {
	Ops    int64   `json:"operations"`
	MeanUs float64 `json:"mean_us"`
	P50Us  int64   `json:"p50_us"`
	P90Us  int64   `json:"p90_us"`
	P99Us  int64   `json:"p99_us"`
	P999Us int64   `json:"p999_us"`
	MaxUs  int64   `json:"max_us"`
}

// gather adds the measurements of all workers.
func (r *Result) gather(l *load, workers []*worker) {
	locks, handOvers := newOpStats(), newOpStats()
	gets, puts, txns, reads, commits := newOpStats(), newOpStats(), newOpStats(), newOpStats(), newOpStats()
	for _, w := range workers {
		gets.add(&w.gets)
		puts.add(&w.puts)
		txns.add(&w.txns)
		reads.add(&w.reads)
		commits.add(&w.commits)
		locks.add(&w.locks)
		handOvers.add(&w.handOvers)
		r.Conflicts += w.conflicts
	}
	r.Workload, r.Clients, r.ValueBytes = l.workload.name, l.cfg.Clients, l.cfg.ValueBytes
	r.Keys, r.Hot = l.keys.n, l.cfg.Hot > 0
	r.Get, r.Put, r.Txn, r.Reads, r.Commit = gets.result(), puts.result(), txns.result(), reads.result(), commits.result()
	r.Lock, r.HandOver = locks.result(), handOvers.result()
	r.Ops = locks.latency.TotalCount() + gets.latency.TotalCount() + puts.latency.TotalCount() + txns.latency.TotalCount()
	r.Seconds = r.elapsed.Seconds()
	r.OpsPerSec = float64(r.Ops) / r.Seconds
	r.Errors = make(map[string]int64)
	for _, s := range []*opStats{&gets, &puts, &txns, &locks} {
		for kind, n := range s.errors {
			r.Errors[kind] += n
		}
	}
	r.account()
}

// account divides the CPU time by the number of operations.
func (r *Result) account() {
	if r.Ops == 0 {
		return
	}
	r.ClientCPUUs = float64(r.ownCPU.Microseconds()) / float64(r.Ops)
	for i := range r.Servers {
		s := &r.Servers[i]
		s.CPUUs = float64(s.cpu.Microseconds()) / float64(r.Ops)
		r.ServerCPUUs += s.CPUUs
	}
}

// result returns the percentiles, nil without successful operations.
func (s *opStats) result() *OpResult {
	h := s.latency
	if h.TotalCount() == 0 {
		return nil
	}
	return &OpResult{
		Ops: h.TotalCount(), MeanUs: h.Mean(), MaxUs: h.Max(),
		P50Us: h.ValueAtQuantile(50), P90Us: h.ValueAtQuantile(90),
		P99Us: h.ValueAtQuantile(99), P999Us: h.ValueAtQuantile(99.9),
	}
}

func (r *Result) print(out io.Writer) error {
	hot := ""
	if r.Hot {
		hot = "hot "
	}
	_, _ = fmt.Fprintf(out, "%s: %.0f operations/s (%d in %.1f s; %d clients, %d-byte values, %d %skeys)\n",
		r.Workload, r.OpsPerSec, r.Ops, r.Seconds, r.Clients, r.ValueBytes, r.Keys, hot)
	w := output.Table(out)
	_, _ = fmt.Fprintln(w, "  latency ms\tmean\tp50\tp90\tp99\tp99.9\tmax")
	r.Get.print(w, workloadGet)
	r.Put.print(w, workloadPut)
	r.Txn.print(w, r.Workload)
	r.Reads.print(w, "  its reads")
	r.Commit.print(w, "  its commit")
	r.Lock.print(w, workloadLock)
	r.HandOver.print(w, "  hand-over")
	if err := w.Flush(); err != nil {
		return err
	}
	if r.WorstSeconds != nil {
		_, _ = fmt.Fprintln(out, " ", r.WorstSeconds)
	}
	if r.Txn != nil {
		_, _ = fmt.Fprintf(out, "  retries after conflicts: %d, %.3f per transaction; longest transaction %.1f ms\n",
			r.Conflicts, float64(r.Conflicts)/float64(r.Txn.Ops), float64(r.Txn.MaxUs)/1000)
	}
	if r.printMore != nil {
		if err := r.printMore(out); err != nil {
			return err
		}
	}
	if len(r.Errors) > 0 {
		_, _ = fmt.Fprintln(out, "  errors:", describeErrors(r.Errors))
	}
	_, _ = fmt.Fprintf(out, "  CPU per operation: client %.1f us", r.ClientCPUUs)
	if len(r.Servers) > 0 {
		_, _ = fmt.Fprintf(out, ", servers %.1f us (%s)", r.ServerCPUUs, describeServers(r.Servers))
	}
	_, err := fmt.Fprintln(out)
	return err
}

func (o *OpResult) print(w io.Writer, name string) {
	if o == nil {
		return
	}
	ms := func(us int64) string { return fmt.Sprintf("%.2f", float64(us)/1000) }
	_, _ = fmt.Fprintf(w, "  %s\t%.2f\t%s\t%s\t%s\t%s\t%s\n",
		name, o.MeanUs/1000, ms(o.P50Us), ms(o.P90Us), ms(o.P99Us), ms(o.P999Us), ms(o.MaxUs))
}

func describeErrors(errs map[string]int64) string {
	parts := make([]string, 0, len(errs))
	for kind, n := range errs {
		parts = append(parts, fmt.Sprintf("%s %d", kind, n))
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}

func describeServers(servers []ServerUsage) string {
	parts := make([]string, len(servers))
	for i, s := range servers {
		parts[i] = fmt.Sprintf("pid %d: %.1f us, %.0f MB RSS", s.PID, s.CPUUs, float64(s.RSSBytes)/1e6)
	}
	return strings.Join(parts, "; ")
}

// printComparison prints the results of several workloads in one table. It compares latency and, if known, CPU time with the
// first one.
func printComparison(out io.Writer, results []*Result) error {
	w := output.Table(out)
	first := results[0]
	cpu := first.ServerCPUUs > 0
	_, _ = fmt.Fprint(w, "compared\toperations/s\tp50 ms\tp99 ms\tp50 to the first")
	if cpu {
		_, _ = fmt.Fprint(w, "\tservers' CPU us\tto the first")
	}
	_, _ = fmt.Fprintln(w)
	for _, r := range results {
		o, to := r.main(), first.main()
		if o == nil || to == nil {
			continue
		}
		_, _ = fmt.Fprintf(w, "%s\t%.0f\t%.2f\t%.2f\t%.2f", r.Workload, r.OpsPerSec,
			float64(o.P50Us)/1000, float64(o.P99Us)/1000, float64(o.P50Us)/float64(max(1, to.P50Us)))
		if cpu {
			_, _ = fmt.Fprintf(w, "\t%.1f\t%.2f", r.ServerCPUUs, r.ServerCPUUs/first.ServerCPUUs)
		}
		_, _ = fmt.Fprintln(w)
	}
	return w.Flush()
}

// main returns the latency of the workload's main operation, nil if none succeeded.
func (r *Result) main() *OpResult {
	return cmp.Or(r.Lock, r.Txn, r.Put, r.Get)
}

// ServerUsage is what a server process used while a workload was measured.
type ServerUsage struct {
	PID       int     `json:"pid"`
	CPUUs     float64 `json:"cpu_us_per_operation"`
	RSSBytes  int64   `json:"rss_bytes"`      // at the end
	PeakBytes int64   `json:"peak_rss_bytes"` // since the start of the process

	cpu time.Duration
}

// usageBetween returns the difference between two readings of the same processes.
func usageBetween(before, after []process.Usage) []ServerUsage {
	list := make([]ServerUsage, len(after))
	for i, u := range after {
		list[i] = ServerUsage{PID: u.PID, RSSBytes: u.RSS, PeakBytes: u.Peak, cpu: u.CPU - before[i].CPU}
	}
	return list
}
