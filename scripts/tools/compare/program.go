package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/process"
)

// program is a load generator in another process. It runs until SIGALRM, which is how pgbench ends at its own time limit, and then
// finishes the requests that it has begun.
type program struct {
	cmd       *exec.Cmd
	connected func(ctx context.Context) error // waits until the warm-up can begin; nil: at once
	log       func() ([]byte, error)          // returns its requests, after its end
}

// runProgram measures a load that p generates.
func (l *load) runProgram(ctx context.Context, c *cluster, p program) (r *result, err error) {
	var complaints bytes.Buffer
	p.cmd.Stderr = &complaints
	p.cmd.SysProcAttr = process.Attributes()
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = p.cmd.Process.Kill() })()
	var ended error
	running, end := context.WithCancel(ctx)
	defer end()
	var waiter sync.WaitGroup
	waiter.Go(func() {
		ended = p.cmd.Wait()
		end()
	})
	if p.connected != nil {
		err = p.connected(running)
	}
	var began atomic.Pointer[time.Time]
	if err == nil {
		r, err = l.measure(running, c, &began)
	}
	_ = p.cmd.Process.Signal(syscall.SIGALRM)
	waiter.Wait()
	if err := cmp.Or(ended, err); err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", p.cmd.Path, err, complaints.Bytes()[max(0, complaints.Len()-1000):])
	}
	text, err := p.log()
	if err != nil {
		return nil, err
	}
	w, err := readRequests(string(text), *began.Load(), r.elapsed)
	if err != nil {
		return nil, err
	}
	return r, r.gather([]*worker{w})
}

// readRequests parses a log in the format of pgbench --log. A line has the client, a serial number, the latency in microseconds, the
// script, and the end in seconds and microseconds since 1970. In place of a latency it may have "failed", or our own "unknown".
func readRequests(log string, from time.Time, measured time.Duration) (*worker, error) {
	w := &worker{}
	for line := range strings.Lines(log) {
		fields := strings.Fields(line)
		if len(fields) != 6 {
			return nil, fmt.Errorf("log line %q: want 6 fields", line)
		}
		switch fields[2] {
		case "failed":
			w.outcomes.refused++
			continue
		case "unknown":
			w.outcomes.unknown++
			continue
		}
		took, errTook := strconv.ParseUint(fields[2], 10, 32)
		seconds, errSeconds := strconv.ParseInt(fields[4], 10, 64)
		micros, errMicros := strconv.ParseInt(fields[5], 10, 64)
		if err := errors.Join(errTook, errSeconds, errMicros); err != nil {
			return nil, fmt.Errorf("log line %q: %w", line, err)
		}
		w.outcomes.committed++
		if ended := time.UnixMicro(seconds*1e6 + micros).Sub(from); ended >= 0 && ended <= measured {
			w.done = append(w.done, operation{uint32(ended.Microseconds()), uint32(took)})
		}
	}
	return w, nil
}
