package client

import (
	"log/slog"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
)

// reportMisfits calls Config.OnMisfits if there are any. It takes a pointer, so that an iterator can defer it.
func (c *Client) reportMisfits(m *api.Misfits) {
	if m.Count > 0 {
		c.cfg.OnMisfits(*m)
	}
}

// misfitLog is the default of Config.OnMisfits. A program may repeat a query many times a second, so it logs a key at most once in a
// period of a minute, and at most maxLoggedMisfits keys.
type misfitLog struct {
	mu     sync.Mutex // guards what follows
	began  time.Time  // of the period
	logged map[string]bool
}

const maxLoggedMisfits = 20

func (l *misfitLog) warn(m api.Misfits) {
	if l.admits(m.Key) {
		slog.Warn("ringkv: a result lacks records that might match, because a field does not fit its type", "count", m.Count, "key", m.Key)
	}
}

func (l *misfitLog) admits(key string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.began) >= time.Minute {
		l.began = time.Now()
		l.logged = map[string]bool{}
	}
	if l.logged[key] || len(l.logged) == maxLoggedMisfits {
		return false
	}
	l.logged[key] = true
	return true
}
