package server

import (
	"errors"
	"net/http"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/session"
)

// redisMetrics are the metrics of the Redis port.
type redisMetrics struct {
	commands    *prometheus.CounterVec
	seconds     *prometheus.HistogramVec
	connections prometheus.Gauge
	hangUps     prometheus.Counter
	hangUpLog   hangUpLog
	byLabels    sync.Map // of *statusMetrics by redisLabels, since a label lookup costs more than the counting
	unsupported unsupportedLog
	// Commands on keys count in the node's history as requests for keys do.
	reads, writes *routeMetrics
}

type redisLabels struct{ command, result string }

func newRedisMetrics(f promauto.Factory, all *metrics, monitor Monitor) *redisMetrics {
	keys := &route{path: keyPath, right: rightKeys}
	return &redisMetrics{
		commands: f.NewCounterVec(prometheus.CounterOpts{
			Name: "ringkv_redis_commands_total",
			Help: "Answered commands of the Redis port, by command and result: ok, error, denied, aborted or unknown.",
		}, []string{"command", "result"}),
		seconds: f.NewHistogramVec(prometheus.HistogramOpts{
			Name: "ringkv_redis_command_seconds", Help: "Time from the start of a Redis command to its reply.",
			Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5},
		}, []string{"command"}),
		connections: f.NewGauge(prometheus.GaugeOpts{
			Name: "ringkv_redis_connections", Help: "Open connections to the Redis port. They count in ringkv_http_connections too, whose limit they share.",
		}),
		hangUps: f.NewCounter(prometheus.CounterOpts{
			Name: "ringkv_redis_hangups_total",
			Help: "Redis connections that ended before their client had read the replies to executed writes. It may send these again.",
		}),
		reads: all.loadOf(http.MethodGet, keys, monitor), writes: all.loadOf(http.MethodPut, keys, monitor),
	}
}

// redisStatus returns the status and the code that the result of a command would have in HTTP.
func redisStatus(r *session.Report) (int, api.Code) {
	var cause error
	switch {
	case !r.IsError:
		return http.StatusOK, "ok"
	case r.Err != nil && r.Err.Code == keyspace.Unknown:
		cause = api.ErrUnknownOutcome
	case r.Err != nil && r.Err.Code == keyspace.Aborted:
		cause = api.ErrUnavailable
	case r.Err != nil && r.Err.Cause != nil:
		cause = r.Err.Cause
	default:
		cause = api.ErrInvalid
	}
	p := api.NewProblem(cause, false)
	return p.Status, p.Code
}

func redisResult(status int) string {
	switch {
	case status == http.StatusOK:
		return "ok"
	case isRefusal(status):
		return "denied"
	case status == http.StatusServiceUnavailable:
		return "aborted"
	case status == http.StatusGatewayTimeout:
		return "unknown"
	}
	return "error"
}

// isAbortedByLimit reports whether a command of a token with a limit was aborted for no fault of the cluster: by the limit, by the deadline
// of its pipeline, or behind another failure.
func isAbortedByLimit(r *session.Report) bool {
	return r.IsCutOff() || r.Err != nil && errors.Is(r.Err.Cause, api.ErrTooManyRequests)
}

// observe counts n commands with the same report. limited says whether their token has a limit.
func (m *redisMetrics) observe(r *session.Report, status, n int, limited bool) {
	labels := redisLabels{r.Command, redisResult(status)}
	found, ok := m.byLabels.Load(labels)
	if !ok {
		found = &statusMetrics{m.commands.WithLabelValues(labels.command, labels.result), m.seconds.WithLabelValues(labels.command)}
		m.byLabels.Store(labels, found)
	}
	by, _ := found.(*statusMetrics)
	by.requests.Add(float64(n))
	load := m.reads
	if r.Writes {
		load = m.writes
	}
	load.all.countDenied(status, n)
	if limited && isAbortedByLimit(r) { // health must not blame the node
		status = http.StatusTooManyRequests
	}
	for range n {
		by.seconds.Observe(r.Took.Seconds())
		if r.UsedKeys && load.recorder != nil {
			load.record(status, r.Took)
		}
	}
}
