//go:build unix

package wholetest

import (
	"fmt"
	"io"
	"time"

	"github.com/ringkv/ringkv/internal/test/workload"
)

// trace records a run. Events and failures are printed at once, so that a panic loses none. The file also gets the requests of the
// clients and the logs of the nodes.
type trace struct{ workload.Trace }

func newTrace(file io.Writer) *trace {
	return &trace{workload.Trace{File: file, Report: func(line string) { fmt.Print(line) }}}
}

func (t *trace) now() time.Duration              { return t.Now() }
func (t *trace) line(format string, args ...any) { t.Line(format, args...) }
func (t *trace) add(name string, n int)          { t.Add(name, n) }
func (t *trace) failed() bool                    { return t.Failed() }

// fail records a broken promise. The run ends soon after it.
func (t *trace) fail(format string, args ...any) { t.Fail(format, args...) }

// event records a fault, or something that the operator does or sees.
func (t *trace) event(format string, args ...any) { fmt.Print(t.Line("== "+format, args...)) }
