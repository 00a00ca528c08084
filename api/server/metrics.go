package server

import (
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/status/monitor"
)

// metrics are the metrics of HTTP requests.
type metrics struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	inFlight prometheus.Gauge
	refused  prometheus.Counter
	panics   prometheus.Counter
	unrouted *routeMetrics

	monitor Monitor // nil if the server has none
}

func newMetrics(f promauto.Factory, monitor Monitor) *metrics {
	m := &metrics{
		requests: f.NewCounterVec(prometheus.CounterOpts{
			Name: "ringkv_http_requests_total", Help: "Completed requests by method, route and status; 499 if the client canceled the request.",
		}, []string{"method", "route", "status"}),
		seconds: f.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "ringkv_http_request_seconds",
			Help:    "Time from the request's header to the end of the response.",
			Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10},
		}, []string{"method", "route", "status"}),
		inFlight: f.NewGauge(prometheus.GaugeOpts{Name: "ringkv_http_in_flight", Help: "Running requests."}),
		refused: f.NewCounter(prometheus.CounterOpts{
			Name: "ringkv_refused_writes_total",
			Help: "Correct writes of keys, transactions and locks that were not executed, because a partition was unavailable, overloaded or out of disk space.",
		}),
		panics: f.NewCounter(prometheus.CounterOpts{Name: "ringkv_http_panics_total", Help: "Panics in request handlers."}),

		monitor: monitor,
	}
	m.unrouted = m.route("any", "none")
	m.unrouted.traced = true // a flood of refused requests is work too
	return m
}

// countDenied counts n requests in the history if their status refuses a token.
func (m *metrics) countDenied(status, n int) {
	if m.monitor != nil && (status == http.StatusUnauthorized || status == http.StatusForbidden) {
		m.monitor.Recorder().CountDenied(n)
	}
}

// maxStatus is one more than the highest HTTP status.
const maxStatus = 600

// routeMetrics are the metrics of one method and route. A label lookup costs more than the counting, so each status
// is looked up only once.
type routeMetrics struct {
	all           *metrics
	method, route string
	admin         bool              // a change that only administrators may make
	traced        bool              // its requests count for their clients, and may be slow
	recorder      *monitor.Recorder // nil if requests of this route do not count as load
	timed         bool              // their latencies do count
	byStatus      [maxStatus]atomic.Pointer[statusMetrics]
}

type statusMetrics struct {
	requests prometheus.Counter
	seconds  prometheus.Observer
}

func (m *metrics) route(method, route string) *routeMetrics {
	return &routeMetrics{all: m, method: method, route: route}
}

// observe records one request.
func (m *routeMetrics) observe(status int, took time.Duration) {
	if m.recorder != nil {
		m.record(status, took)
	}
	m.all.countDenied(status, 1)
	if status < 0 || status >= maxStatus {
		status = 0
	}
	by := m.byStatus[status].Load()
	if by == nil {
		by = m.resolve(status)
	}
	by.requests.Inc()
	by.seconds.Observe(took.Seconds())
}

// loadOf returns the metrics of a route. Requests for keys, transactions and locks also count in the history of monitor, unless that is nil.
func (m *metrics) loadOf(method string, r *route, monitor Monitor) *routeMetrics {
	load := m.route(method, r.path)
	changes := isWrite(method) || r.path == api.PathStandby // even a GET of the standby appends to the raft logs
	load.admin, load.traced = changes && (r.right == rightAdmin || r.right == rightBackup), r.right == rightKeys
	if monitor != nil && r.right == rightKeys && r.path != api.PathWatch && !strings.HasPrefix(r.path, api.PathBatch) { // a batch counts its operations
		load.recorder, load.timed = monitor.Recorder(), r.path == keyPath || r.path == api.PathTxn
	}
	return load
}

// record counts one request in the history.
func (m *routeMetrics) record(status int, took time.Duration) {
	r := monitor.Request{Failed: status >= http.StatusInternalServerError}
	if m.timed {
		r.Took = max(took, 1)
	}
	r.Refused = writes(m.method, m.route) && (status == http.StatusServiceUnavailable || status == http.StatusInsufficientStorage)
	if r.Refused {
		m.all.refused.Inc()
	}
	m.recorder.Count(r)
}

// resolve looks up the metrics for a status. Concurrent calls find the same ones, so it does not matter which result
// is stored.
func (m *routeMetrics) resolve(status int) *statusMetrics {
	text := strconv.Itoa(status)
	by := &statusMetrics{
		requests: m.all.requests.WithLabelValues(m.method, m.route, text),
		seconds:  m.all.seconds.WithLabelValues(m.method, m.route, text),
	}
	m.byStatus[status].Store(by)
	return by
}
