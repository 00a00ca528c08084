package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
)

// breadthColumns are figures for each operation, in microseconds.
var breadthColumns = []column{
	busiestCPU, nodesCPU, clientCPU,
	{title: "time", value: func(r *result) float64 { return r.perOperation(r.elapsed) }},
}

func (b *breadthRun) add(k breadthKey, system string, r *result) {
	if b.results[k] == nil {
		b.results[k] = make(map[string]*row)
	}
	rounds := cmp.Or(b.results[k][system], new(row))
	rounds.results = append(rounds.results, r)
	b.results[k][system] = rounds
	line := []string{system, k.feature, k.through, k.about + ":"}
	for _, c := range breadthColumns {
		line = append(line, figure(c.value(r)))
	}
	say(line...)
}

// figure rounds to about three digits.
func figure(value float64) string {
	if math.IsNaN(value) {
		return ""
	}
	decimals := 2 - int(math.Floor(math.Log10(max(value, 0.01))))
	return fmt.Sprintf("%.*f", min(max(decimals, 0), 3), value)
}

// median returns a figure of a row, NaN if the system lacks that row.
func (b *breadthRun) median(k breadthKey, system string, value func(*result) float64) float64 {
	if rounds := b.results[k][system]; rounds != nil {
		return rounds.median(value)
	}
	return math.NaN()
}

// peerCPU returns the CPU time of PostgreSQL's primary for the feature of a row.
func (b *breadthRun) peerCPU(k breadthKey) float64 {
	if k.through == "redis-server" {
		return math.NaN()
	}
	return b.median(breadthKey{k.feature, "", k.about}, new(postgres).name(), busiestCPU.value)
}

// distance returns the CPU time of the busiest node as a multiple of the goal, which is half of that of PostgreSQL's primary.
func (b *breadthRun) distance(k breadthKey, system string) float64 {
	return b.median(k, system, busiestCPU.value) / (b.peerCPU(k) / 2)
}

// print prints the medians, the greatest distance from the goal first. With another build, each cell has its figure before the arrow.
func (b *breadthRun) print(w io.Writer) error {
	own, other := ringkv("").name(), otherBuild{}.name()
	both := func(value func(system string) float64) string {
		if before := figure(value(other)); before != "" {
			return before + " → " + figure(value(own))
		}
		return figure(value(own))
	}
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(b.results)), func(k breadthKey) bool { return k.through == "" })
	slices.SortFunc(keys, func(x, y breadthKey) int {
		return cmp.Or(cmp.Compare(b.distance(y, own), b.distance(x, own)), cmp.Compare(x.feature+x.about+x.through, y.feature+y.about+y.through))
	})
	var out, notes strings.Builder
	fmt.Fprintf(&out, "\nSeed %d. Times are in µs.\n\n", b.cfg.seed)
	out.WriteString("| feature | interface | for each | distance | PostgreSQL's primary | busiest node | all nodes | client | elapsed |\n")
	out.WriteString("|---|---|---|--:|--:|--:|--:|--:|--:|\n")
	for _, k := range keys {
		cells := []string{k.feature, k.through, k.about, both(func(s string) float64 { return b.distance(k, s) }), figure(b.peerCPU(k))}
		for _, c := range breadthColumns {
			cells = append(cells, both(func(s string) float64 { return b.median(k, s, c.value) }))
		}
		if k.through == "redis-server" { // the nodes take no part
			clear(cells[5:7])
		}
		fmt.Fprintf(&out, "| %s |\n", strings.Join(cells, " | "))
		if k.feature == "restore" {
			waits := both(func(s string) float64 { return b.longestWait(k, s) })
			fmt.Fprintf(&notes, "\nThe longest put of a light client beside the restore (%s), in any round: %s ms.\n", k.about, waits)
		}
	}
	_, err := io.WriteString(w, out.String()+notes.String())
	return err
}

func (b *breadthRun) longestWait(k breadthKey, system string) float64 {
	rounds := b.results[k][system]
	if rounds == nil {
		return math.NaN()
	}
	return ms(slices.MaxFunc(rounds.results, func(x, y *result) int { return cmp.Compare(x.max, y.max) }).max)
}
