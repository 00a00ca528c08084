package reports

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/ringkv/ringkv/internal/metric"
)

// This file describes consumer groups, for the packages that store, judge and serve their reports. It has no state.

// MaxGroups is the number of groups beyond which health warns. It bounds the series of a metric.
const MaxGroups = 4096

// Figures are what a worker reports of its group.
type Figures struct {
	Lag, MaxLag               time.Duration
	Workers, Failing, Stopped int
}

// Precision says which Figures of a report are exact. The others are lower bounds, and do not lower what the cluster knows.
type Precision uint8

// The precisions.
const (
	NothingExact Precision = iota
	CountsExact
	AllExact
)

// Group is the last report of a group, with a lag that has grown since.
type Group struct {
	Positions string // any bytes
	Figures
	SilentFor  time.Duration // since the last report, if reports have ceased; then Workers is 0
	StoppedFor time.Duration // since the first report with a stopped journal
}

// GroupName returns the positions of a group as one word of a shell. So distinct groups have distinct names. A name is printable UTF-8
// without spaces, and survives terminals, JSON, labels and the folding of lines.
func GroupName(positions string) string {
	isSpecial := func(r rune) bool { return r >= utf8.RuneSelf || !isPlain(byte(r)) }
	needsEscape := func(r rune) bool { return r == ' ' || r == '\'' || r == utf8.RuneError || !unicode.IsPrint(r) }
	if !strings.ContainsFunc(positions, isSpecial) {
		return positions
	}
	if !strings.ContainsFunc(positions, needsEscape) {
		return "'" + positions + "'"
	}
	name := []byte("$'")
	for _, b := range []byte(positions) {
		if isPlain(b) {
			name = append(name, b)
		} else {
			name = fmt.Appendf(name, `\x%02x`, b)
		}
	}
	return string(name) + "'"
}

// isPlain reports whether a byte needs no quotes in a shell.
func isPlain(b byte) bool {
	return 'a' <= b && b <= 'z' || 'A' <= b && b <= 'Z' || '0' <= b && b <= '9' || strings.IndexByte("_./:-", b) >= 0
}

// Behind reports whether an entry has waited too long, or the workers are silent for too long.
func (g *Group) Behind() bool { return g.Lag > g.MaxLag }

// GroupMetrics returns the metrics of up to MaxGroups groups. It prefers those that need an operator, so that their alerts fire.
func GroupMetrics(groups []Group) (all []metric.Sample) {
	if len(groups) > MaxGroups {
		isWell := func(g Group) bool { return !g.Behind() && g.Stopped == 0 }
		well := slices.DeleteFunc(slices.Clone(groups), func(g Group) bool { return !isWell(g) })
		groups = append(slices.DeleteFunc(slices.Clone(groups), isWell), well...)[:MaxGroups]
	}
	for _, g := range groups {
		name := GroupName(g.Positions)
		all = append(all,
			metric.Gauge("ringkv_consumer_group_lag_seconds", g.Lag.Seconds(),
				"Longest wait of an entry, plus the time since the last report. group is the folder of the positions, quoted for a shell.", "group", name),
			metric.Gauge("ringkv_consumer_group_max_lag_seconds", g.MaxLag.Seconds(), "Lag beyond which a consumer group is behind (MaxLag).", "group", name),
			metric.Gauge("ringkv_consumer_group_workers", g.Workers, "Workers of a consumer group; 0 if its reports have ceased.", "group", name),
			metric.Gauge("ringkv_consumer_group_failing_journals", g.Failing, "Journals whose next entry is retried, or takes long.", "group", name),
			metric.Gauge("ringkv_consumer_group_stopped_journals", g.Stopped, "Journals that need an operator.", "group", name))
	}
	return all
}
