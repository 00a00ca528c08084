package workload

import (
	"fmt"
	"io"
	"log/slog"
	"maps"
	"regexp"
	"sync"
	"sync/atomic"
	"time"
)

// Trace records a run: its requests, its failures, and how often each thing has happened. Any goroutine may call its methods.
type Trace struct {
	File   io.Writer         // gets every line
	Report func(line string) // gets the first failures at once, so that a panic loses none
	Start  time.Time         // times in the trace and in the histories count from it
	Beats  atomic.Int64      // grows while the run makes progress
	// Forbids reports whether a line in the log of a process fails the run. It may be nil, and must not change once a process runs.
	Forbids func(process string, line []byte) bool

	mu       sync.Mutex // guards what follows
	counts   map[string]int
	failures int
}

// Now returns the time since Start.
func (t *Trace) Now() time.Duration { return time.Since(t.Start) }

// Line writes a line with the time to File, and returns it.
func (t *Trace) Line(format string, args ...any) string {
	line := fmt.Sprintf("%10.4f %s\n", t.Now().Seconds(), fmt.Sprintf(format, args...))
	fmt.Fprint(t.File, line)
	return line
}

// Fail records a broken promise.
func (t *Trace) Fail(format string, args ...any) {
	const reported = 5
	line := t.Line("FAILURE: "+format, args...)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failures++
	if t.failures <= reported {
		t.Report(line)
	}
}

// Failed reports whether Fail was called.
func (t *Trace) Failed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.failures > 0
}

// Add counts that something has happened n times.
func (t *Trace) Add(name string, n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = map[string]int{}
	}
	t.counts[name] += n
}

// Counts returns a copy of what Add has counted.
func (t *Trace) Counts() map[string]int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.counts)
}

// Logger returns the logger of a process that runs inside the test. It is silent once killed, which may be nil, is set.
func (t *Trace) Logger(name string, killed *atomic.Bool) *slog.Logger {
	withoutTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	return slog.New(slog.NewTextHandler(processLog{t, name, killed}, &slog.HandlerOptions{ReplaceAttr: withoutTime}))
}

// bugInLog matches what a node logs when it has recovered from a bug, which its clients may not notice.
var bugInLog = regexp.MustCompile(`panic|invariant|the replicas of a partition differ`)

type processLog struct {
	trace  *Trace
	name   string
	killed *atomic.Bool
}

func (l processLog) Write(line []byte) (int, error) {
	if l.killed == nil || !l.killed.Load() {
		l.trace.Line("%s %s", l.name, line[:len(line)-1])
	}
	if bugInLog.Match(line) || l.trace.Forbids != nil && l.trace.Forbids(l.name, line) {
		l.trace.Fail("%s logs: %s", l.name, line)
	}
	return len(line), nil
}
