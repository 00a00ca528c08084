package bench

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

// Comparison compares one workload on two clusters, in the JSON format of --json.
type Comparison struct {
	Workload  string  `json:"workload"`
	Rounds    int     `json:"rounds"`
	OpsPerSec Figure  `json:"operations_per_second"`
	ServerCPU *Figure `json:"server_cpu_us_per_operation,omitempty"` // sum of all servers of a cluster
	ClientCPU Figure  `json:"client_cpu_us_per_operation"`
}

// Figure is a figure of both clusters: the medians of all rounds. The ratios are those of the single rounds.
type Figure struct {
	Plain        float64 `json:"plain"`
	Secured      float64 `json:"secured"`
	Ratio        float64 `json:"ratio"` // secured to plain, the median
	LowestRatio  float64 `json:"lowest_ratio"`
	HighestRatio float64 `json:"highest_ratio"`
}

// Compare runs each workload on a plain and on a secured cluster in alternating rounds. Other load on the machine, which changes
// with time, so affects both alike. Both configurations must have the same workloads.
func Compare(ctx context.Context, plain, secured Config, rounds int) ([]Comparison, error) {
	var list []Comparison
	for _, name := range plain.Workloads {
		c, err := compare(ctx, name, [2]*Config{&plain, &secured}, rounds)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		list = append(list, c)
	}
	return list, nil
}

func compare(ctx context.Context, name string, configs [2]*Config, rounds int) (Comparison, error) {
	loads := [2]*load{{cfg: *configs[0], sampled: new(atomic.Int64)}, {cfg: *configs[1], sampled: new(atomic.Int64)}}
	defer loads[0].close()
	defer loads[1].close()
	for _, l := range loads {
		if err := l.prepareQuickly(ctx, name); err != nil {
			return Comparison{}, err
		}
	}
	var results [2][]*Result
	for range rounds {
		for i, l := range loads {
			next := &load{cfg: l.cfg, clients: l.clients, sampled: l.sampled, workload: l.workload, keys: l.keys}
			r, err := next.run(ctx)
			if err != nil {
				return Comparison{}, err
			}
			if r.Ops == 0 {
				return Comparison{}, fmt.Errorf("no operation succeeded: %s", describeErrors(r.Errors))
			}
			results[i] = append(results[i], r)
		}
	}
	c := Comparison{
		Workload: name, Rounds: rounds,
		OpsPerSec: newFigure(results, func(r *Result) float64 { return r.OpsPerSec }),
		ClientCPU: newFigure(results, func(r *Result) float64 { return r.ClientCPUUs }),
	}
	if len(configs[0].PIDs) > 0 {
		c.ServerCPU = new(newFigure(results, func(r *Result) float64 { return r.ServerCPUUs }))
	}
	return c, nil
}

// prepareQuickly is prepare with merged writes from more clients. With many keys, writing them would take longer than the rounds.
func (l *load) prepareQuickly(ctx context.Context, name string) error {
	filler := &load{cfg: l.cfg, sampled: l.sampled}
	defer filler.close()
	if filler.cfg.Merge = true; l.cfg.ValueBytes <= 4<<10 {
		filler.cfg.Clients = max(l.cfg.Clients, 512)
	}
	if err := filler.prepare(ctx, name); err != nil {
		return err
	}
	l.workload, l.keys = filler.workload, filler.keys
	return l.openClients()
}

func newFigure(results [2][]*Result, of func(*Result) float64) Figure {
	var values [2][]float64
	for i := range results {
		for _, r := range results[i] {
			values[i] = append(values[i], of(r))
		}
	}
	ratios := make([]float64, len(values[0]))
	for i := range ratios {
		ratios[i] = values[1][i] / max(values[0][i], 1e-9) // a short round may take less than the unit of CPU times
	}
	return Figure{
		Plain: median(values[0]), Secured: median(values[1]),
		Ratio: median(ratios), LowestRatio: slices.Min(ratios), HighestRatio: slices.Max(ratios),
	}
}

// median returns the median of values, which it sorts.
func median(values []float64) float64 {
	slices.Sort(values)
	n := len(values)
	return (values[(n-1)/2] + values[n/2]) / 2
}

// PrintCostOfTLS prints comparisons as a table.
func PrintCostOfTLS(out io.Writer, list []Comparison) error {
	w := output.Table(out)
	_, _ = fmt.Fprintln(w, "medians\tplain\twith TLS\tratio\tratios of the rounds")
	for _, c := range list {
		c.OpsPerSec.print(w, c.Workload+": operations/s")
		c.ServerCPU.print(w, c.Workload+": servers' CPU us")
		c.ClientCPU.print(w, c.Workload+": client's CPU us")
	}
	return w.Flush()
}

func (f *Figure) print(w io.Writer, name string) {
	if f != nil {
		_, _ = fmt.Fprintf(w, "%s\t%.1f\t%.1f\t%.2f\t%.2f to %.2f\n", name, f.Plain, f.Secured, f.Ratio, f.LowestRatio, f.HighestRatio)
	}
}
