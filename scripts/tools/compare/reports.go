package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// reportRows are the names for -rows of the table totals.
const reportRows = "sum,sum-indexed,count-indexed,count," + rowCountBeside

// rowCountBeside comes last, because it stores another million keys.
const rowCountBeside = "count-beside"

// report is one total, as each store is asked for it. The code says report, because the trades have totals of their own.
type report struct {
	row, what string
	options   client.TotalsOptions
	sql       string
}

func reports() []report {
	const (
		depot = "d07"
		count = "SELECT count(*) FROM shipments"
		where = " WHERE doc->>'depot' = '" + depot + "'"
		price = "(doc->'price')::numeric"
		sums  = "SELECT doc->>'carrier', doc->>'state', count(*), trim_scale(sum(" + price + ")), " +
			"trim_scale(min(" + price + ")), trim_scale(max(" + price + ")) FROM shipments"
		grouped = " GROUP BY 1, 2"
	)
	all := client.TotalsOptions{Prefix: shipmentPrefix}
	twentieth := client.TotalsOptions{Index: "by-depot", Equal: []any{depot}}
	return []report{
		{"sum", "grouped sum of all records", groupedSum(all, "/price"), sums + grouped},
		{"sum-indexed", "grouped sum of a twentieth, by an index", groupedSum(twentieth, "/price"), sums + where + grouped},
		{"count-indexed", "count of a twentieth, by an index", twentieth, count + where},
		{"count", "count of all records", all, count},
		{rowCountBeside, "count of all records, beside a million other keys", all, count},
	}
}

func groupedSum(o client.TotalsOptions, field string) client.TotalsOptions {
	o.GroupBy = []string{"/carrier", "/state"}
	o.Of = []string{field}
	return o
}

// askFunc computes a report once. It returns a line for each group, in the format of psql.
type askFunc func() ([]string, error)

// reportsTable compares the CPU time of totals to that of PostgreSQL with jsonb. The ratio is to the last system of a row.
func reportsTable(ctx context.Context, cfg *config) (*table, error) {
	inMillis := func(c column) column {
		return column{c.title, func(r *result) float64 { return c.value(r) / 1000 }, "%.1f ms"}
	}
	ratio := func(r *result) float64 { return busiestCPU.value(r) / busiestCPU.value(r.baseline) }
	t := &table{about: "a million records", columns: []column{
		inMillis(nodesCPU), inMillis(busiestCPU), p50, {"busiest node's CPU ÷ the last system's", ratio, "%.2f"},
	}}
	return t, cfg.withBuilds(ctx, localNodes, func(shops []shop) (err error) {
		slices.Reverse(shops)
		for _, s := range shops {
			if err := s.(ringkvShop).storeShipments(ctx, shipmentPrefix, "depot"); err != nil {
				return fmt.Errorf("%s: %w", s.name(), err)
			}
		}
		if cfg.postgres != "" {
			p := &postgres{bin: cfg.postgres}
			defer func() { err = errors.Join(err, p.stop()) }()
			if err := p.startWithShipments(ctx, cfg.dir); err != nil {
				return fmt.Errorf("%s: %w", p.name(), err)
			}
			shops = append(shops, p)
		}
		for _, r := range reports() {
			if err := cfg.measureReport(ctx, t, shops, &r); err != nil {
				return err
			}
		}
		return nil
	})
}

// reporter is a shop that has the shipments.
type reporter interface {
	cpu() (cpuTimes, error)
	profile(ctx context.Context, d time.Duration) (wait func())
	// prepareReport returns the cheapest way to compute a report. The caller must call end, unless there is an error.
	prepareReport(ctx context.Context, r *report) (ask askFunc, end func() error, _ error)
}

// measureReport adds a row for each shop, if -rows has the report. It fails unless all answers of all shops are equal.
func (cfg *config) measureReport(ctx context.Context, t *table, shops []shop, r *report) (err error) {
	if !cfg.wants(r.row) {
		return nil
	}
	var want []string
	asks := make([]askFunc, len(shops))
	for i, s := range shops {
		ask, end, failed := s.(reporter).prepareReport(ctx, r)
		if failed != nil {
			return fmt.Errorf("%s, %s: %w", s.name(), r.what, failed)
		}
		defer func() { err = errors.Join(err, end()) }()
		asks[i] = requireEqual(ask, &want)
		if _, err := repeatReport(ctx, s.(reporter), asks[i], 2*warmup); err != nil { // ringkv paces totals for a second after a write
			return fmt.Errorf("%s, %s: %w", s.name(), r.what, err)
		}
	}
	for round := range cfg.rounds {
		err := alternate(t, r.what, round, shops, func(i int) (*result, error) {
			s := shops[i].(reporter)
			defer s.profile(ctx, cfg.duration)()
			return repeatReport(ctx, s, asks[i], cfg.duration)
		})
		if err != nil {
			return err
		}
	}
	say(fmt.Sprintf("all answers have the same %d groups; the first is %s", len(want), want[0]))
	return nil
}

// requireEqual returns an ask that fails unless it gives the groups in want, in any order. The first answer sets those.
func requireEqual(ask askFunc, want *[]string) askFunc {
	return func() ([]string, error) {
		got, err := ask()
		if err != nil {
			return nil, err
		}
		slices.Sort(got)
		if *want == nil {
			*want = got
		}
		if len(got) == 0 || !slices.Equal(got, *want) {
			return nil, fmt.Errorf("the groups are %q, but the first answer had %q", got, *want)
		}
		return got, nil
	}
}

// repeatReport asks one report after the other, until some time has passed. Unlike a load it measures only whole requests, since one may
// take much of that time.
func repeatReport(ctx context.Context, s reporter, ask askFunc, d time.Duration) (*result, error) {
	before, err := s.cpu()
	if err != nil {
		return nil, err
	}
	var took []uint32
	began := time.Now()
	for time.Since(began) < d {
		start := time.Now()
		if _, err := ask(); err != nil || ctx.Err() != nil {
			return nil, errors.Join(err, context.Cause(ctx))
		}
		took = append(took, uint32(time.Since(start).Microseconds()))
	}
	r := &result{elapsed: time.Since(began), ops: len(took), p50: quantile(took, 0.5)}
	after, err := s.cpu()
	if err != nil {
		return nil, err
	}
	r.serverCPU, r.busiestCPU = after.since(before)
	return r, nil
}

func (s ringkvShop) prepareReport(ctx context.Context, r *report) (askFunc, func() error, error) {
	if r.row == rowCountBeside {
		if err := s.storeShipments(ctx, "other/"); err != nil {
			return nil, nil, err
		}
	}
	c, err := client.New(client.Config{Nodes: s.addrs()})
	if err != nil {
		return nil, nil, err
	}
	return func() ([]string, error) {
		found, err := c.Totals(ctx, r.options)
		return groupLines(found.Groups), err
	}, c.Close, nil
}

func groupLines(groups []client.TotalsGroup) (lines []string) {
	for _, g := range groups {
		cells := append(slices.Clone(g.By), g.Count)
		for _, f := range g.Of {
			cells = append(cells, f.Sum, f.Min, f.Max)
		}
		lines = append(lines, fmt.Sprintf("%v"+strings.Repeat("|%v", len(cells)-1), cells...))
	}
	return lines
}
