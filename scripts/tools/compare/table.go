package main

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"
)

// table has the results of all rounds.
type table struct {
	about   string // heading of the first column
	columns []column
	rows    []*row // in the order of their first results
	goals   []goal // if set, they are printed instead of the rows
}

// row is one load on one system.
type row struct {
	what, system string
	results      []*result // one for each round
}

// column is a figure of a result.
type column struct {
	title  string
	value  func(r *result) float64
	format string
}

// only returns a column that is empty for the results to which it does not apply.
func (c column) only(applies func(r *result) bool) column {
	return column{c.title, func(r *result) float64 {
		if !applies(r) {
			return math.NaN()
		}
		return c.value(r)
	}, c.format}
}

func (c column) cell(value float64) string {
	if math.IsNaN(value) {
		return ""
	}
	return fmt.Sprintf(c.format, value)
}

func (t *table) add(what string, s interface{ name() string }, r *result) {
	at := slices.IndexFunc(t.rows, func(r *row) bool { return r.what == what && r.system == s.name() })
	if at < 0 {
		at = len(t.rows)
		t.rows = append(t.rows, &row{what: what, system: s.name()})
	}
	t.rows[at].results = append(t.rows[at].results, r)
	figures := make([]string, len(t.columns))
	for i, c := range t.columns {
		figures[i] = c.cell(c.value(r))
	}
	say(fmt.Sprintf("%-6s  %s:", s.name(), what), strings.Join(figures, "  "))
	if r.failed > 0 {
		say(fmt.Sprintf("%d requests failed and do not count; the first: %v", r.failed, r.err))
	}
}

// print prints the medians, with the systems below each other.
func (t *table) print(w io.Writer) error {
	if t.goals != nil {
		return t.printGoals(w)
	}
	slices.SortStableFunc(t.rows, func(a, b *row) int { return t.first(a.what) - t.first(b.what) })
	titles := []string{t.about, ""}
	for _, c := range t.columns {
		titles = append(titles, c.title)
	}
	fmt.Fprintf(w, "\n| %s |\n|%s\n", strings.Join(titles, " | "), strings.Repeat("---|", len(titles)))
	for _, row := range t.rows {
		cells := []string{row.what, row.system}
		for _, c := range t.columns {
			cells = append(cells, c.cell(row.median(c.value)))
		}
		if _, err := fmt.Fprintf(w, "| %s |\n", strings.Join(cells, " | ")); err != nil {
			return err
		}
	}
	return nil
}

// first returns the index of the first row about what.
func (t *table) first(what string) int {
	return slices.IndexFunc(t.rows, func(r *row) bool { return r.what == what })
}

func (r *row) median(value func(*result) float64) float64 {
	values := make([]float64, len(r.results))
	for i, result := range r.results {
		values[i] = value(result)
	}
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// Columns of several tables.
var (
	perSecond     = column{"operations/s", (*result).perSecond, "%.0f"}
	nodesCPU      = column{"nodes' CPU", func(r *result) float64 { return r.perOperation(r.serverCPU) }, "%.0f µs"}
	busiestCPU    = column{"busiest node's CPU", func(r *result) float64 { return r.perOperation(r.busiestCPU) }, "%.0f µs"}
	clientCPU     = column{"client's CPU", func(r *result) float64 { return r.perOperation(r.clientCPU) }, "%.0f µs"}
	p50           = column{"p50", func(r *result) float64 { return ms(r.p50) }, "%.1f ms"}
	shareOfCore   = column{"of a core", func(r *result) float64 { return 100 * r.serverCPU.Seconds() / r.elapsed.Seconds() }, "%.1f %% of a core"}
	p90           = column{"p90", func(r *result) float64 { return ms(r.p90) }, "%.1f ms"}
	p99           = column{"p99", func(r *result) float64 { return ms(r.p99) }, "%.1f ms"}
	longest       = column{"longest", func(r *result) float64 { return ms(r.max) }, "%.0f ms"}
	slowestSecond = column{"slowest second", func(r *result) float64 { return float64(r.slowestSecond) }, "%.0f"}
	worstP99      = column{"highest p99 of a second", func(r *result) float64 { return ms(r.worstSecond) }, "%.0f ms"}
	memory        = column{"memory of a node", func(r *result) float64 { return float64(r.memory) / 1e6 }, "%.0f MB"}
	heap          = column{"heap of a node", func(r *result) float64 { return float64(r.heap) / 1e6 }, "%.0f MB"}
	disk          = column{"disk of a node", func(r *result) float64 { return float64(r.disk) / 1e6 }, "%.0f MB"}
	withoutLogs   = column{"without logs", func(r *result) float64 { return float64(r.engine) / 1e6 }, "%.0f MB"}
	restart       = column{"restart", func(r *result) float64 { return r.restart.Seconds() }, "%.1f s"}
	throughput    = column{"MB/s", func(r *result) float64 { return r.perSecond() * float64(r.valueBytes) / 1e6 }, "%.0f"}
)
