package gossip

import (
	"context"
	"log"
	"log/slog"
	"strings"
	"time"
)

// warnEvery is the minimum time between two errors of memberlist at level warn. While a node is down, memberlist repeats them many
// times a second.
const warnEvery = 30 * time.Second

// logBridge writes memberlist's log lines to slog: errors at level warn, at most one per warnEvery, everything else at level debug.
type logBridge struct {
	logger   *slog.Logger
	refusals *refusals
	warnings throttle
}

func newLogger(logger *slog.Logger, r *refusals) *log.Logger {
	return log.New(&logBridge{logger: logger, refusals: r}, "", 0)
}

// Write takes one line, such as "[ERR] memberlist: ...".
func (b *logBridge) Write(line []byte) (int, error) {
	level, text := slog.LevelDebug, strings.TrimSpace(string(line))
	_, from, _ := strings.Cut(text, "from=")
	if cause, due := b.refusals.explain(text, from); cause != "" {
		if due {
			b.logger.Warn(cause, "from", from)
		}
		return len(line), nil
	}
	refusal := strings.Contains(text, errForeign.Error()) // logForeign has logged it
	if !refusal && strings.HasPrefix(text, "[ERR]") && b.warnings.isDue("", warnEvery) {
		level = slog.LevelWarn
	}
	if _, after, ok := strings.Cut(text, "memberlist: "); ok {
		text = after
	}
	b.logger.Log(context.Background(), level, "memberlist", "text", text)
	return len(line), nil
}
