package server

import (
	"log/slog"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/load/traffic"
)

// A node logs at most hangUpLines hang-ups in hangUpPeriod. The next line counts those that were left out.
const (
	hangUpLines  = 20
	hangUpPeriod = time.Minute
)

// hangUpLog logs the Redis clients that close a connection without reading the replies to executed writes.
type hangUpLog struct {
	mu      sync.Mutex // guards the fields below
	began   time.Time  // of the period
	lines   int        // in the period
	leftOut int        // since the last line
}

func (l *hangUpLog) add(log *slog.Logger, s *traffic.Sender, writes int) {
	leftOut, ok := l.admit()
	if !ok {
		return
	}
	args := []any{"client", s.Name(), "addr", clientAddr(s.Addr), "writes", writes}
	if s.Alias != "" {
		args = append(args, "client_name", s.Alias)
	}
	if leftOut > 0 {
		args = append(args, "left_out", leftOut)
	}
	log.Warn("a Redis client hung up on executed writes; if it sends them again, they are applied twice", args...)
}

// admit counts a hang-up, and reports whether it gets a line.
func (l *hangUpLog) admit() (leftOut int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.began) >= hangUpPeriod {
		l.began, l.lines = time.Now(), 0
	}
	if l.lines == hangUpLines {
		l.leftOut++
		return 0, false
	}
	l.lines++
	leftOut, l.leftOut = l.leftOut, 0
	return leftOut, true
}
