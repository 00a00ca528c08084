//go:build unix

package wholetest

import (
	"fmt"
	"io"
	"log/slog"
	"regexp"
	"sync"
	"sync/atomic"
	"time"
)

// trace records a run. Events and failures are printed at once, so that a panic loses none. The file also gets the requests of the
// clients and the logs of the nodes.
type trace struct {
	file  io.Writer
	start time.Time
	beats atomic.Int64 // grows while virtual time passes

	mu       sync.Mutex // guards what follows
	counts   counts
	failures int
}

func (t *trace) now() time.Duration { return time.Since(t.start) }

func (t *trace) line(format string, args ...any) string {
	line := fmt.Sprintf("%10.4f %s\n", t.now().Seconds(), fmt.Sprintf(format, args...))
	io.WriteString(t.file, line)
	return line
}

// event records a fault, or something that the operator does or sees.
func (t *trace) event(format string, args ...any) { fmt.Print(t.line("== "+format, args...)) }

// fail records a broken promise. The run ends soon after it.
func (t *trace) fail(format string, args ...any) {
	const printed = 5
	line := t.line("FAILURE: "+format, args...)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failures++; t.failures <= printed {
		fmt.Print(line)
	}
}

func (t *trace) failed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.failures > 0
}

func (t *trace) add(name string, n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts[name] += n
}

// logger returns the logger of a process. It is silent once the process was killed.
func (t *trace) logger(name string, killed *atomic.Bool) *slog.Logger {
	withoutTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	return slog.New(slog.NewTextHandler(nodeLog{t, name, killed}, &slog.HandlerOptions{ReplaceAttr: withoutTime}))
}

// bugInLog matches what a node logs when it has recovered from a bug, which its clients may not notice.
var bugInLog = regexp.MustCompile(`panic|invariant|the replicas of a partition differ`)

type nodeLog struct {
	trace  *trace
	name   string
	killed *atomic.Bool
}

func (l nodeLog) Write(line []byte) (int, error) {
	if !l.killed.Load() {
		l.trace.line("%s %s", l.name, line[:len(line)-1])
	}
	if bugInLog.Match(line) {
		l.trace.fail("%s logs: %s", l.name, line)
	}
	return len(line), nil
}
