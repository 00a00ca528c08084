package client

import (
	"errors"
	"math"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
)

// probeDelay is the time between a failed attempt and the next probe of the node. It doubles with each failure in a
// row.
const (
	probeDelay    = 500 * time.Millisecond
	maxProbeDelay = 30 * time.Second
)

// endpoint is the client API of one node. It is safe for concurrent use. Its times are nanoseconds since born, on the
// monotonic clock.
type endpoint struct {
	scheme string
	addr   string // host:port
	born   time.Time

	cluster atomic.Pointer[string] // id of the cluster that has named this address; nil for an address of Config.Nodes
	foreign atomic.Bool            // the address has led to another cluster, and not to its own since

	headerless atomic.Bool // as in identity; false after a failure

	respondedAt    atomic.Int64 // time of the last response; 0 if none came since the last failure
	responded      atomic.Bool  // a response came before the last failure
	failures       atomic.Int32 // failed attempts in a row
	probeAt        atomic.Int64 // time of the next probe
	otherClientsAt atomic.Int64 // time of the last response to bulk work, if that said that the node has other clients; else 0

	lanes lanes
	txns  txnLoad
}

func newEndpoint(scheme, addr string) *endpoint {
	return &endpoint{scheme: scheme, addr: addr, born: time.Now()}
}

func (e *endpoint) now() int64 { return max(1, int64(time.Since(e.born))) }

// clusterID returns the cluster that e must lead to, "" for an address of Config.Nodes.
func (e *endpoint) clusterID() string {
	if id := e.cluster.Load(); id != nil {
		return *id
	}
	return ""
}

// learnedFrom records that the cluster id names e as one of its nodes. What was known of e in another cluster no longer counts.
func (e *endpoint) learnedFrom(id string) {
	if old := e.cluster.Swap(&id); old != nil && *old != id {
		e.respondedAt.Store(0)
		e.failures.Store(0)
		e.foreign.Store(false)
	}
}

// noteCluster marks e as foreign if err says so, and returns err.
func (e *endpoint) noteCluster(err error) error {
	if errors.Is(err, api.ErrWrongCluster) {
		e.foreign.Store(true)
		e.respondedAt.Store(0)
	}
	return err
}

// markFailed records that e did not respond.
func (e *endpoint) markFailed() {
	if e.respondedAt.Swap(0) != 0 {
		e.responded.Store(true)
	}
	e.headerless.Store(false)
	n := min(e.failures.Add(1), 10)
	e.probeAt.Store(e.now() + int64(min(probeDelay<<(n-1), maxProbeDelay)))
}

// markAlive records a response of e.
func (e *endpoint) markAlive() {
	e.respondedAt.Store(e.now())
	if e.failures.Load() != 0 {
		e.failures.Store(0)
		e.foreign.Store(false)
	}
}

// hasResponded reports whether e has ever responded.
func (e *endpoint) hasResponded() bool { return e.responded.Load() || e.respondedAt.Load() != 0 }

// sinceResponse returns the time since the last response.
func (e *endpoint) sinceResponse() time.Duration {
	at := e.respondedAt.Load()
	if at == 0 {
		return math.MaxInt64
	}
	return time.Duration(e.now() - at)
}

// healthy reports whether the last attempt got a response. Healthy nodes are tried before others.
func (e *endpoint) healthy() bool { return e.failures.Load() == 0 }

// probeDue reports whether it is time to probe e. After each failure it returns true to one caller only.
func (e *endpoint) probeDue() bool {
	at, now := e.probeAt.Load(), e.now()
	return at <= now && e.probeAt.CompareAndSwap(at, now+int64(maxProbeDelay))
}
