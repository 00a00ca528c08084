package server

import (
	"cmp"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/secret"
)

// auditEntry is one line of the audit log. Clients that are refused determine none of its text except their address.
type auditEntry struct {
	Time        time.Time `json:"time"`
	Msg         string    `json:"msg"`                    // always "audit", to find the lines among others
	Action      string    `json:"action"`                 // method and path, as in openapi.yaml; or REDIS and a command
	Subject     string    `json:"subject,omitempty"`      // the node or token that was changed, or the new number of replicas
	SubjectName string    `json:"subject_name,omitempty"` // of a new token
	TokenID     string    `json:"token_id,omitempty"`     // of the client; "operator" for the cluster's secret
	TokenName   string    `json:"token_name,omitempty"`
	Client      string    `json:"client"` // IP address
	Status      int       `json:"status"`
	Result      string    `json:"result"`             // "ok" or the code of the error
	Repeated    int       `json:"repeated,omitempty"` // further requests like this one in the last minute
}

const (
	sumInterval = time.Minute
	maxRefused  = 100 // clients with lines of their own in a minute; all others share one for each status
	otherClient = "others"
)

// auditLog writes the audit log. Refusals are summed up, so that strangers cannot fill the disk. So are the requests of archivers.
type auditLog struct {
	out io.Writer // nil: no audit log

	mu     sync.Mutex // guards the fields below
	series []*series
	timer  *time.Timer // writes the sums; nil if series is empty
	closed bool        // no further timer starts
}

// series is the repeated requests of one client with the same token and status. An archiver's also have the same action and subject.
type series struct {
	net  any // as from clientNet, or otherClient
	last auditEntry
}

// The keys of what handlers and problem documents add to an *echo.Context for the audit log.
const (
	auditSubject     = "audit-subject"
	auditSubjectName = "audit-subject-name"
	auditCode        = "audit-code"
)

// isAudited reports whether a request appears in the audit log: if it was refused, or if it is an action of an administrator.
func isAudited(m *routeMetrics, status int) bool { return m.admin || isRefusal(status) }

func isRefusal(status int) bool {
	return status == http.StatusUnauthorized || status == http.StatusForbidden || status == http.StatusTooManyRequests
}

// audit adds a finished request, or an operation of a batch, to the audit log.
func (s *Server) audit(c *echo.Context, m *routeMetrics, status int) {
	r := c.Request()
	if s.auditLog.out == nil || !isAudited(m, status) {
		return
	}
	text := func(key string) string { value, _ := c.Get(key).(string); return value }
	s.auditLog.add(r.RemoteAddr, senderOf(r), auditEntry{
		Action: s.action(c, m), Status: status, Result: cmp.Or(text(auditCode), "ok"), Subject: text(auditSubject), SubjectName: text(auditSubjectName),
	})
}

// add adds what the client at an address has done. sender is nil if that is not known.
func (a *auditLog) add(remoteAddr string, sender *api.Token, e auditEntry) {
	e.Time, e.Msg, e.Client = time.Now().UTC(), "audit", clientAddr(remoteAddr)
	if sender != nil {
		e.TokenID, e.TokenName = sender.ID, sender.Name
	}
	if isRefusal(e.Status) || isArchiving(&e) {
		a.count(clientNet(remoteAddr), e)
	} else {
		a.write(&e)
	}
}

// isArchiving reports whether an action is one that an archiver, or the follower of a standby, repeats every few seconds.
func isArchiving(e *auditEntry) bool {
	switch e.Action {
	case "POST " + api.PathChanges, "PUT " + api.PathArchives + "/{name}",
		"GET " + api.PathStandby, "POST " + api.PathStandby, "PUT " + api.PathStandby:
		return e.Result == "ok"
	}
	return false
}

// action returns the method and the path of the route. Requests without a valid token were not routed.
func (s *Server) action(c *echo.Context, m *routeMetrics) string {
	if m != s.metrics.unrouted {
		return m.method + " " + m.route
	}
	r := c.Request()
	s.echo.Router().Route(c)
	if path, ok := s.paths[c.Path()]; ok && (isWrite(r.Method) || r.Method == http.MethodGet || r.Method == http.MethodHead) {
		return r.Method + " " + path
	}
	return "unknown"
}

// write writes one line. An error is counted by the writer.
func (a *auditLog) write(e *auditEntry) {
	_, _ = a.out.Write(append([]byte(secret.Redact(string(mustJSON(e)))), '\n'))
}

// count writes the first request of a series at once, and counts further ones.
func (a *auditLog) count(net any, e auditEntry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := a.find(net, &e)
	if r == nil && len(a.series) >= maxRefused && isRefusal(e.Status) {
		net, e.Client, e.TokenID, e.TokenName = otherClient, otherClient, "", ""
		r = a.find(net, &e)
	}
	if r != nil {
		e.Repeated = r.last.Repeated + 1
		r.last = e
		return
	}
	a.write(&e)
	a.series = append(a.series, &series{net, e})
	if a.timer == nil {
		a.timer = time.AfterFunc(sumInterval, a.sum)
	}
}

// find returns the series of e, nil if there is none. mu is held.
func (a *auditLog) find(net any, e *auditEntry) *series {
	for _, r := range a.series {
		sameAction := isRefusal(e.Status) || r.last.Action == e.Action && r.last.Subject == e.Subject
		if r.net == net && r.last.Status == e.Status && r.last.TokenID == e.TokenID && sameAction {
			return r
		}
	}
	return nil
}

// sum writes a line for each series that has grown since its last line, and forgets the others.
func (a *auditLog) sum() {
	a.mu.Lock()
	defer a.mu.Unlock()
	again := a.series[:0]
	for _, r := range a.series {
		if r.last.Repeated > 0 {
			a.write(&r.last)
			r.last.Repeated = 0
			again = append(again, r)
		}
	}
	clear(a.series[len(again):])
	a.series = again
	if a.timer = nil; len(again) > 0 && !a.closed {
		a.timer = time.AfterFunc(sumInterval, a.sum)
	}
}

// close writes the sums. No request may be running.
func (a *auditLog) close() {
	a.mu.Lock()
	timer := a.timer
	a.closed = true
	a.mu.Unlock()
	if timer != nil && timer.Stop() {
		a.sum()
	}
}
