// Package metric lets a package declare its metrics where it measures them: each is one call with its name, value and help text.
// The HTTP server exports whatever samples it gets. This package has no state and does not import the Prometheus client, so the
// deterministic cores may use it.
package metric

import "time"

// Kind is the type of a metric.
type Kind uint8

// The kinds. A sample of KindNone is not exported.
const (
	KindNone Kind = iota
	KindGauge
	KindCounter
	KindHistogram
)

// Sample is the present value of a metric. Samples with the same name must differ in the values of their labels, and only in those.
type Sample struct {
	Name, Help string
	Kind       Kind
	Labels     []string // name, value, name, value, …
	Value      float64  // of a histogram: the sum of all observations

	Count   uint64             // of a histogram: all observations
	Buckets map[float64]uint64 // of a histogram: the observations up to each bound
}

// Number is a type of values.
type Number interface {
	~int | ~int64 | ~uint8 | ~uint32 | ~uint64 | ~float64
}

// Gauge returns a sample of a value that may fall. labels are pairs of a name and a value.
func Gauge[T Number](name string, value T, help string, labels ...string) Sample {
	return Sample{Name: name, Help: help, Kind: KindGauge, Labels: labels, Value: float64(value)}
}

// Counter returns a sample of a value that never falls while the process runs.
func Counter[T Number](name string, value T, help string, labels ...string) Sample {
	return Sample{Name: name, Help: help, Kind: KindCounter, Labels: labels, Value: float64(value)}
}

// Flag returns a gauge that is 1 or 0.
func Flag(name string, set bool, help string, labels ...string) Sample {
	if set {
		return Gauge(name, 1, help, labels...)
	}
	return Gauge(name, 0, help, labels...)
}

// Latency is a histogram of durations since the start of the node.
type Latency struct {
	Bounds []time.Duration // upper bounds, ascending
	Counts []uint64        // Counts[i]: observations above Bounds[i-1] and up to Bounds[i]; the last element: above all bounds
	Sum    time.Duration
}

// Histogram returns a sample of l in seconds, or one of KindNone if l has no buckets.
func Histogram(name string, l Latency, help string) Sample {
	if len(l.Counts) != len(l.Bounds)+1 {
		return Sample{}
	}
	s := Sample{Name: name, Help: help, Kind: KindHistogram, Value: l.Sum.Seconds(), Buckets: make(map[float64]uint64, len(l.Bounds))}
	for i, count := range l.Counts {
		if s.Count += count; i < len(l.Bounds) {
			s.Buckets[l.Bounds[i].Seconds()] = s.Count
		}
	}
	return s
}
