package gossip

import (
	"net"
	"strings"
	"sync"
	"time"
)

// secretProblems explains the errors of memberlist, which have no types, between nodes with different secrets. Each text is found at
// either end.
var secretProblems = []struct{ text, cause string }{
	{"no installed keys could decrypt", "gossip refused: this node and the other one have different secrets; all nodes need the same --secret-file"},
	{"encryption is configured but remote state is not encrypted", "gossip refused: one node is secured and the other one has no secret; start all nodes with --secret-file"},
	{"remote state is encrypted and encryption is not configured", "gossip refused: the other node is secured and this one has no secret; start this node with --secret-file"},
}

// refusalEvery is the minimum time between two log lines about the same host and cause.
const refusalEvery = 5 * time.Minute

// refusals remembers what was logged about nodes with different secrets, by host and cause.
type refusals struct{ throttle }

// throttle limits how often a line is logged. It remembers at most maxForeign subjects.
type throttle struct {
	mu   sync.Mutex
	last map[string]time.Time // by subject
}

// explain returns the cause and the remedy if text is about different secrets. due says whether to log it
// now: at most once in refusalEvery for a host, and never without an address, because the rejoin loop reports the same error with it.
func (r *refusals) explain(text, addr string) (cause string, due bool) {
	for _, p := range secretProblems {
		if strings.Contains(text, p.text) {
			host, _, err := net.SplitHostPort(addr)
			return p.cause, err == nil && r.isDue(host+" "+p.cause, refusalEvery)
		}
	}
	return "", false
}

func (t *throttle) isDue(subject string, every time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if at, ok := t.last[subject]; ok && now.Sub(at) < every {
		return false
	}
	if t.last == nil || len(t.last) >= maxForeign {
		t.last = make(map[string]time.Time)
	}
	t.last[subject] = now
	return true
}
