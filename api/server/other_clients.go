package server

import (
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
)

const (
	// otherClientsFor is how long after a request the node says that it has other clients.
	otherClientsFor = time.Second
	// otherClientsStep is how exact that time is. Requests within one step only read the time, so they do not contend for it.
	otherClientsStep = 10 * time.Millisecond
)

// otherClients tells bulk work whether the node has other clients. It is safe for concurrent use.
//
// The client of the bulk work then rests, and the node delays nothing. A delay at the node would come between the client's read and its
// conditional commit. Beside busy writers, that commit would nearly always fail.
type otherClients struct {
	born  time.Time
	until atomic.Int64 // the node has other clients until so long after born
}

// note records a request that is no bulk work.
func (o *otherClients) note(now time.Time) {
	if until := int64(now.Sub(o.born) + otherClientsFor); until-o.until.Load() > int64(otherClientsStep) {
		o.until.Store(until)
	}
}

// receive records a request for keys. If that is bulk work, it adds api.HeaderOtherClients to the response instead.
//
// Listings and totals do not count as other clients, because bulk work lists and counts what it changes.
func (o *otherClients) receive(w http.ResponseWriter, r *http.Request, route string, now time.Time) {
	switch {
	case isBackground(r.Header):
		if int64(now.Sub(o.born)) < o.until.Load() {
			w.Header().Set(api.HeaderOtherClients, "true")
		}
	case route != api.PathKV && route != api.PathList && route != api.PathTotals:
		o.note(now)
	}
}

// isBackground reports whether a request has the lowest urgency of RFC 9218.
func isBackground(h http.Header) bool {
	for _, line := range h[api.HeaderPriority] {
		for member := range strings.SplitSeq(line, ",") {
			if strings.TrimSpace(member) == api.PriorityBackground {
				return true
			}
		}
	}
	return false
}
