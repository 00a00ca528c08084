package server

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/txn"
)

// txnMetrics are the metrics of transactions that reached the Transactor.
type txnMetrics struct {
	total     *prometheus.CounterVec
	seconds   *prometheus.HistogramVec
	attempts  prometheus.Histogram
	conflicts prometheus.Counter
	replayed  prometheus.Counter
}

func newTxnMetrics(f promauto.Factory) *txnMetrics {
	labels := []string{"protocol", "outcome"}
	return &txnMetrics{
		total: f.NewCounterVec(prometheus.CounterOpts{
			Name: "ringkv_transactions_total",
			Help: "Completed transaction requests, by protocol (1pc: one partition took part) and outcome (committed, or the error code).",
		}, labels),
		seconds: f.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "ringkv_transaction_seconds",
			Help:    "Time from the end of the request to the outcome.",
			Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60},
		}, labels),
		attempts: f.NewHistogram(prometheus.HistogramOpts{
			Name: "ringkv_transaction_attempts", Help: "Attempts for each transaction with a known outcome.", Buckets: []float64{1, 2, 3, 5, 8, 13},
		}),
		conflicts: f.NewCounter(prometheus.CounterOpts{
			Name: "ringkv_transaction_conflicts_total", Help: "Attempts aborted by conflicts with other transactions.",
		}),
		replayed: f.NewCounter(prometheus.CounterOpts{
			Name: "ringkv_transactions_replayed_total", Help: "Stored responses that were sent again for an idempotency key. Other transaction metrics do not include them.",
		}),
	}
}

// observe records one request. out is nil if there is no outcome; err is the client's error, nil for a 200.
func (m *txnMetrics) observe(req *txn.Request, out *txn.Outcome, err error, took time.Duration) {
	if out != nil && out.Replayed {
		m.replayed.Inc()
		return
	}
	protocol, outcome := wireProtocol(req.Protocol), string(api.Committed)
	if out != nil {
		protocol = wireProtocol(out.Protocol)
		m.attempts.Observe(float64(out.Attempts))
		m.conflicts.Add(float64(max(out.Attempts, 1) - 1))
	}
	if err != nil {
		code := api.CodeOf(err)
		outcome = string(code)
		if code == api.CodeConflict {
			m.conflicts.Inc()
		}
	}
	m.total.WithLabelValues(string(protocol), outcome).Inc()
	m.seconds.WithLabelValues(string(protocol), outcome).Observe(took.Seconds())
}
