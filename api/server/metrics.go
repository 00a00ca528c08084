package server

import (
	"log/slog"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/labstack/echo/v4"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/history"
)

// metrics are the metrics of the HTTP server, in their own registry.
type metrics struct {
	registry *prometheus.Registry
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	inFlight prometheus.Gauge
	conns    prometheus.Gauge
	evicted  prometheus.Counter
	refused  prometheus.Counter
	panics   prometheus.Counter
	unrouted *routeMetrics
	txns     *txnMetrics
	locks    *lockMetrics

	background *backgroundGate
}

func newMetrics(store Store, maxConns int) *metrics {
	m := &metrics{
		registry: prometheus.NewRegistry(),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ringkv_http_requests_total", Help: "Completed requests by method, route and status; 499 if the client gave the request up.",
		}, []string{"method", "route", "status"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "ringkv_http_request_seconds",
			Help:    "Time from the request's header to the end of the response.",
			Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10},
		}, []string{"method", "route", "status"}),
		inFlight: prometheus.NewGauge(prometheus.GaugeOpts{Name: "ringkv_http_in_flight", Help: "Running requests."}),
		conns:    prometheus.NewGauge(prometheus.GaugeOpts{Name: "ringkv_http_connections", Help: "Open client connections."}),
		evicted: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ringkv_http_evicted_connections_total",
			Help: "Connections without an accepted request that were closed because there were too many of them.",
		}),
		refused: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ringkv_refused_writes_total",
			Help: "Correct writes of keys, transactions and locks that were not executed, because a partition was unavailable, overloaded or out of disk space.",
		}),
		panics: prometheus.NewCounter(prometheus.CounterOpts{Name: "ringkv_http_panics_total", Help: "Panics in request handlers."}),
		txns:   newTxnMetrics(),
		locks:  newLockMetrics(),

		background: newBackgroundGate(),
	}
	limit := prometheus.NewGauge(prometheus.GaugeOpts{Name: "ringkv_http_connections_limit", Help: "Client connections that may be open."})
	limit.Set(float64(maxConns))
	m.registry.MustRegister(m.requests, m.seconds, m.inFlight, m.conns, limit, m.evicted, m.refused, m.panics, newStatsCollector(store),
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	m.registry.MustRegister(m.txns.collectors()...)
	m.registry.MustRegister(m.locks.collectors()...)
	m.unrouted = m.route("any", "none")
	return m
}

// metricsHandler answers GET /metrics.
func (s *Server) metricsHandler() echo.HandlerFunc {
	return echo.WrapHandler(promhttp.HandlerFor(s.metrics.registry, promhttp.HandlerOpts{
		ErrorLog: slog.NewLogLogger(s.cfg.Logger.Handler(), slog.LevelError),
	}))
}

// maxStatus is one more than the highest HTTP status.
const maxStatus = 600

// routeMetrics are the metrics of one method and route. A label lookup costs more than the counting, so each status
// is looked up only once.
type routeMetrics struct {
	all           *metrics
	method, route string
	admin         bool              // a change that only administrators may make
	recorder      *history.Recorder // nil if requests of this route do not count as load
	timed         bool              // their latencies do count
	byStatus      [maxStatus]atomic.Pointer[statusMetrics]
}

type statusMetrics struct {
	requests prometheus.Counter
	seconds  prometheus.Observer
}

func (m *metrics) route(method, route string) *routeMetrics {
	return &routeMetrics{all: m, method: method, route: route, admin: isWrite(method) && rightFor(route) == rightAdmin}
}

// observe records one request.
func (m *routeMetrics) observe(status int, took time.Duration) {
	if m.recorder != nil {
		m.record(status, took)
	}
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

// loadOf returns the metrics of a route that also counts in the history if it is about keys, transactions or locks.
func (s *Server) loadOf(method, path string) *routeMetrics {
	m := s.metrics.route(method, path)
	if s.monitor != nil && rightFor(path) == rightKeys && path != api.PathWatch {
		m.recorder, m.timed = s.monitor.Recorder(), path == keyPath || path == api.PathTxn
	}
	return m
}

// record counts one request in the history.
func (m *routeMetrics) record(status int, took time.Duration) {
	r := history.Request{Failed: status >= http.StatusInternalServerError}
	if m.timed {
		r.Took = max(took, 1)
		m.all.background.requests.Add(1)
	}
	r.Refused = isWrite(m.method) && (status == http.StatusServiceUnavailable || status == http.StatusInsufficientStorage)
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

// newLogCollector exports the number of lost log lines.
func newLogCollector(dropped func() uint64) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "ringkv_log_lines_dropped_total",
		Help: "Log lines that were dropped because standard error was blocked or closed.",
	}, func() float64 { return float64(dropped()) })
}

// newAuditCollector exports the number of lost lines of the audit log.
func newAuditCollector(dropped func() uint64) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "ringkv_audit_lines_dropped_total",
		Help: "Lines of the audit log that were dropped because its file was blocked or full.",
	}, func() float64 { return float64(dropped()) })
}

// newExpiryCollector exports the expiry of the HTTPS certificate.
func newExpiryCollector(expiry func() time.Time) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "ringkv_https_certificate_expiry_seconds",
		Help: "Unix time at which the HTTPS certificate of --tls-cert expires.",
	}, func() float64 { return float64(expiry().Unix()) })
}

type lockMetrics struct {
	seconds *prometheus.HistogramVec
}

func newLockMetrics() *lockMetrics {
	return &lockMetrics{seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "ringkv_lock_acquire_seconds",
		Help:    "Time from a lock request to its response, including the wait, by outcome (granted, canceled if its client left or lost its token, or the error code).",
		Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300, 600},
	}, []string{"outcome"})}
}

func (m *lockMetrics) collectors() []prometheus.Collector { return []prometheus.Collector{m.seconds} }

// observe records one request; err is nil if the lock was granted. canceled says that the request was withdrawn meanwhile.
func (m *lockMetrics) observe(err error, canceled bool, took time.Duration) {
	outcome := "granted"
	switch {
	case err != nil && canceled:
		outcome = "canceled"
	case err != nil:
		outcome = string(api.CodeOf(err))
	}
	m.seconds.WithLabelValues(outcome).Observe(took.Seconds())
}
