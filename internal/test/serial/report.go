package serial

import (
	"fmt"
	"strings"
)

// Finding is a proof that a history is not strictly serializable.
type Finding struct {
	Anomaly Anomaly
	Txns    []Txn    // the transactions involved; of a cycle, in its order
	Steps   []string // one sentence for each observation, or for each edge of the cycle
}

// String returns several lines: the anomaly, the steps and the transactions.
func (f Finding) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v\n", f.Anomaly)
	for _, s := range f.Steps {
		fmt.Fprintf(&b, "  %s\n", s)
	}
	for _, t := range f.Txns {
		fmt.Fprintf(&b, "    %v\n", t)
	}
	return b.String()
}

// Report is the result of checking a history.
type Report struct {
	// Findings has the most severe anomaly first, and each anomaly at most once. It is empty if the history is strictly
	// serializable. Of the anomalies that are cycles it has only the most severe one.
	Findings []Finding
}

// Worst returns the most severe anomaly, or None.
func (r Report) Worst() Anomaly {
	if len(r.Findings) == 0 {
		return None
	}
	return r.Findings[0].Anomaly
}

// String returns all findings as text.
func (r Report) String() string {
	if len(r.Findings) == 0 {
		return "strictly serializable\n"
	}
	var b strings.Builder
	for _, f := range r.Findings {
		b.WriteString(f.String())
	}
	return b.String()
}

// findings has the first finding of each anomaly.
type findings [anomalies]*Finding

// note adds a finding unless there is one of this anomaly. It calls steps only if it adds it.
func (fs *findings) note(a Anomaly, txns []Txn, steps func() []string) {
	if fs[a] == nil {
		fs[a] = &Finding{Anomaly: a, Txns: txns, Steps: steps()}
	}
}

func (fs *findings) report() Report {
	var r Report
	for _, f := range fs {
		if f != nil {
			r.Findings = append(r.Findings, *f)
		}
	}
	return r
}
