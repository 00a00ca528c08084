package server

import (
	"net"
	"net/http"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// conns counts the goroutines of client connections. Shutdown waits until all have ended.
type conns struct {
	open    prometheus.Gauge
	running sync.WaitGroup
}

// countConn follows the state of connections. net/http reports StateNew before it starts the connection's goroutine,
// and StateClosed at the goroutine's end.
func (c *conns) countConn(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		c.Begin()
	case http.StateClosed, http.StateHijacked:
		c.End()
	}
}

func (c *conns) Begin() {
	c.running.Add(1)
	c.open.Inc()
}

// End must be called at the end of a connection's last goroutine.
func (c *conns) End() {
	c.open.Dec()
	c.running.Done()
}
