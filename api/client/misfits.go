package client

import (
	"iter"
	"log/slog"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
)

// reportMisfits calls Config.OnMisfits if there are any.
func (c *Client) reportMisfits(m api.Misfits) {
	if m.Count > 0 {
		c.cfg.OnMisfits(m)
	}
}

// iterate returns the iterator of a listing or a query. read yields the items, and adds up the misfits of their pages. Its error becomes
// the last element. The misfits are reported when the loop ends in any way.
func (c *Client) iterate(read func(misfits *api.Misfits, yield func(Item, error) bool) error) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		var misfits api.Misfits
		defer func() { c.reportMisfits(misfits) }()
		if err := read(&misfits, yield); err != nil {
			yield(Item{}, err)
		}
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
