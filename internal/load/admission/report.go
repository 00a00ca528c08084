package admission

import (
	"time"

	"github.com/ringkv/ringkv/internal/metric"
)

// account has the totals of the clients with one name of a token, since the node's start.
type account struct {
	work                       float64
	waited                     time.Duration
	waits, overloaded, limited uint64
}

const (
	// maxAccounts bounds the labels of the metrics. Tokens that come later share the account otherTokens.
	maxAccounts = 64
	otherTokens = "(others)"
	noToken     = "(none)"
)

func (g *Gate) accountOf(token string) *account {
	switch {
	case token == "":
		token = noToken
	case g.accounts[token] == nil && len(g.accounts) >= maxAccounts:
		token = otherTokens
	}
	if g.accounts[token] == nil {
		g.accounts[token] = new(account)
	}
	return g.accounts[token]
}

// Metrics returns the state of the gate, and the totals of each token.
func (g *Gate) Metrics() []metric.Sample {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := []metric.Sample{
		metric.Gauge("ringkv_admission_bound", g.bound, "Units of work that may run at once."),
		metric.Gauge("ringkv_admission_running", g.work, "Units of work that running requests hold."),
		metric.Gauge("ringkv_admission_waiting", g.waiting, "Requests that wait for admission, or for the limit of their token."),
	}
	g.accountOf("") // so that an idle node has these metrics too
	for token, a := range g.accounts {
		all = append(all,
			metric.Counter("ringkv_admission_work_total", a.work,
				"Units of work of requests that have ended, by token. Beyond 64 names, tokens count as (others).", "token", token),
			metric.Counter("ringkv_admission_waits_total", a.waits, "Requests that have waited to start, by token.", "token", token),
			metric.Counter("ringkv_admission_wait_seconds_total", a.waited.Seconds(),
				"Time that requests have waited to start, by token.", "token", token),
		)
		for reason, n := range map[string]uint64{"overloaded": a.overloaded, "limit": a.limited} {
			all = append(all, metric.Counter("ringkv_admission_refusals_total", n,
				"Requests that did not start in time, by token and reason: overloaded, or limit.", "reason", reason, "token", token))
		}
	}
	return all
}

// A client keeps a node saturated if it has wanted the whole bound for saturatedAfter, without a pause of busyGap.
const (
	saturatedAfter = 2 * time.Second
	busyGap        = time.Second
)

// noteDemand is called when a request of c has arrived. What waits for the client's limit is no demand.
func (c *client) noteDemand(bound int64, now time.Duration) {
	demand := c.running
	if c.slot != noSlot {
		demand += int64(c.queued)
	}
	if demand < bound {
		return
	}
	if c.busyAt == 0 || now-c.busyAt > busyGap {
		c.busySince = now
		c.busyWork = 0
	}
	c.busyAt = now
}

// noteSwitch is called when c has become active or idle. Short pauses add up, so a client that sends a burst now and then, and is idle
// for most of the time, does not keep the node saturated.
func (c *client) noteSwitch(now time.Duration) {
	lasted := now - c.switchedAt
	c.switchedAt = now
	if c.isActive() {
		c.idleSurplus += lasted
	} else {
		c.idleSurplus = max(c.idleSurplus-lasted, 0)
	}
	if c.idleSurplus > busyGap {
		c.busyAt, c.idleSurplus = 0, 0
	}
}

// Saturation says which client keeps a node saturated. It travels between nodes as JSON.
type Saturation struct {
	Client Client
	Lasted time.Duration
	Work   float64 // a second, in that time
}

// Saturation returns nil unless a client keeps the node saturated. Of several it names the one with the most work running and queued.
func (g *Gate) Saturation() (found *Saturation) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now, most := g.now(), -1.0
	for _, c := range g.clients {
		demand := float64(c.running) + c.queued
		if now-c.busyAt <= busyGap && c.busyAt-c.busySince >= saturatedAfter && demand > most {
			lasted := now - c.busySince
			found, most = &Saturation{Client: c.id, Lasted: lasted, Work: c.busyWork / lasted.Seconds()}, demand
		}
	}
	return found
}
