package monitor

import (
	"context"
	"math"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
)

// Stats are the figures of all nodes.
type Stats struct {
	End   time.Time   // of the last step
	Nodes []NodeStats // by name
	All   Series
}

// NodeStats are the figures of a node.
type NodeStats struct {
	Name    string
	Answers bool // a node that did not answer has no Series
	Series
}

// Series has one value for each step, the oldest first. NaN: not known.
type Series struct {
	Requests []float64 // their number
	Errors   []float64 // their number
	P50      []float64 // in milliseconds, like those that follow
	P99      []float64
	FsyncP99 []float64

	DiskFree, DataBytes int64 // now
}

// MaxMinutes is the longest time that Stats covers.
const MaxMinutes = int(HistorySteps * HistoryStep / time.Minute)

// settleTime is how long after a step the nodes certainly have its figures.
const settleTime = 500 * time.Millisecond

// Stats returns the figures of the last minutes, up to MaxMinutes. Error: router.ErrNotMember.
func (m *Monitor) Stats(ctx context.Context, minutes int) (Stats, error) {
	s := m.cfg.Router.State()
	if !m.cfg.Member() || s == nil {
		return Stats{}, router.ErrNotMember
	}
	steps := minutes * int(time.Minute/HistoryStep)
	out := Stats{End: time.Now().Add(-settleTime).Truncate(HistoryStep).Round(0)}
	answers := m.ask(ctx, s, query{End: out.End, Steps: steps})
	var reports []*report
	for i := range answers {
		a := &answers[i]
		n := NodeStats{Name: a.node.Name, Answers: a.report != nil}
		if n.Answers {
			reports = append(reports, a.report)
			n.Series = sum(steps, a.report)
		}
		out.Nodes = append(out.Nodes, n)
	}
	out.All = sum(steps, reports...)
	return out, nil
}

// sum adds up the figures of some nodes. Percentiles come from the sums of the histograms.
func sum(steps int, reports ...*report) Series {
	var s Series
	for _, r := range reports {
		s.DiskFree, s.DataBytes = s.DiskFree+r.DiskFree, s.DataBytes+r.DataBytes
	}
	for i := range steps {
		var latency, fsync []Counts
		requests, errors := math.NaN(), math.NaN()
		for _, r := range reports {
			if i >= len(r.Samples) || r.Samples[i] == nil {
				continue
			}
			sample := r.Samples[i]
			if len(latency) == 0 {
				requests, errors = 0, 0
			}
			requests, errors = requests+float64(sample.Requests), errors+float64(sample.Errors)
			latency, fsync = append(latency, sample.Latency), append(fsync, sample.Fsync)
		}
		all := Sum(latency...)
		s.Requests, s.Errors = append(s.Requests, requests), append(s.Errors, errors)
		s.P50, s.P99 = append(s.P50, percentile(all, .5)), append(s.P99, percentile(all, .99))
		s.FsyncP99 = append(s.FsyncP99, percentile(Sum(fsync...), .99))
	}
	return s
}

func percentile(c Counts, share float64) float64 {
	d, ok := c.Percentile(share)
	if !ok {
		return math.NaN()
	}
	return float64(d.Round(10*time.Microsecond)) / float64(time.Millisecond)
}
