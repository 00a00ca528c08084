package server

import (
	"errors"
	"log/slog"
	"strings"
	"sync"

	"github.com/ringkv/ringkv/api/redis/session"
)

const (
	// maxUnsupported limits the lines of an unsupportedLog, and so its memory.
	maxUnsupported = 256
	maxCommandName = 40
)

// unsupportedLog logs the first refusal of each command that the Redis port lacks, because libraries swallow such errors.
type unsupportedLog struct {
	mu     sync.Mutex // guards logged
	logged map[string]bool
}

func (l *unsupportedLog) add(log *slog.Logger, client string, err error) {
	if e, ok := errors.AsType[*session.UnsupportedError](err); ok && isCommandName(e.Command) && l.isFirst(e.Command) {
		log.Warn("unsupported Redis command refused; further refusals of it are not logged", "command", e.Command, "reason", e.Reason, "client", client)
	}
}

func (l *unsupportedLog) isFirst(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.logged[name] || len(l.logged) == maxUnsupported {
		return false
	}
	if l.logged == nil {
		l.logged = make(map[string]bool)
	}
	l.logged[name] = true
	return true
}

// isCommandName keeps a token out of the log that somebody has pasted in place of a command.
func isCommandName(name string) bool {
	return len(name) <= maxCommandName && !strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r > '~' })
}
