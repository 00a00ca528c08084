package output

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// gatedWriter blocks until its gate is closed.
type gatedWriter struct {
	gate chan struct{}
	got  bytes.Buffer
	err  error // what it answers
}

func (w *gatedWriter) Write(p []byte) (int, error) {
	<-w.gate
	if w.err != nil {
		return 0, w.err
	}
	return w.got.Write(p)
}

func testReport(lines uint64) []byte { return fmt.Appendf(nil, "dropped %d\n", lines) }

func TestQueueKeepsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &gatedWriter{gate: make(chan struct{})}
		close(w.gate)
		q := NewQueue(w, testReport)
		fmt.Fprintln(q, "one")
		fmt.Fprintln(q, "two")
		if !q.Flush(time.Second) {
			t.Error("flush gave up on a stream that takes everything")
		}
		fmt.Fprintln(q, "three")
		q.Close(time.Second)
		if got := w.got.String(); got != "one\ntwo\nthree\n" {
			t.Errorf("got %q", got)
		}
	})
}

// TestQueueBlocked shows that writers do not block and that memory is limited while the stream is blocked. Afterwards, a line
// reports how many lines are missing.
func TestQueueBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &gatedWriter{gate: make(chan struct{})}
		q := NewQueue(w, testReport)
		line := strings.Repeat("x", 1023) + "\n"
		const lines = 3 * maxQueued / 1024
		for range lines {
			if n, err := q.Write([]byte(line)); n != len(line) || err != nil {
				t.Fatalf("Write = %d, %v", n, err)
			}
			synctest.Wait() // a queue that begins only after the first dropped line reports two gaps
		}
		const kept = maxQueued / 1024
		if got := q.Dropped(); got != lines-kept {
			t.Errorf("%d lines dropped, want %d", got, lines-kept)
		}
		if began := time.Now(); q.Flush(time.Second) || time.Since(began) != time.Second {
			t.Errorf("flush of a blocked stream took %v", time.Since(began))
		}
		close(w.gate)
		synctest.Wait()
		fmt.Fprintln(q, "later")
		q.Close(time.Second)
		want := strings.Repeat(line, kept) + fmt.Sprintf("dropped %d\nlater\n", lines-kept)
		if got := w.got.String(); got != want {
			t.Errorf("got %d bytes ending in %q, want %d", len(got), got[max(0, len(got)-40):], len(want))
		}
	})
}

// TestQueueSlow shows that every gap has a line with the number of missing lines if the stream is slow.
func TestQueueSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &slowWriter{pause: time.Millisecond}
		q := NewQueue(w, testReport)
		line := []byte(strings.Repeat("x", 1023) + "\n")
		const lines = 8 * maxQueued / 1024
		for range lines {
			_, _ = q.Write(line)
			time.Sleep(time.Millisecond / 2)
		}
		q.Close(time.Hour)
		missing := 0
		for _, n := range w.missing {
			missing += n
		}
		if missing+w.lines != lines || missing == 0 || len(w.missing) > 8 {
			t.Errorf("%d lines written, %d missing in %d places, want %d in all", w.lines, missing, len(w.missing), lines)
		}
	})
}

// slowWriter counts the lines that it receives.
type slowWriter struct {
	pause   time.Duration
	lines   int
	missing []int
}

func (w *slowWriter) Write(p []byte) (int, error) {
	time.Sleep(w.pause)
	var dropped int
	if _, err := fmt.Sscanf(string(p), "dropped %d", &dropped); err == nil {
		w.missing = append(w.missing, dropped)
	} else {
		w.lines++
	}
	return len(p), nil
}

// TestQueueCloseWhileBlocked shows that Close returns in time although the stream is blocked.
func TestQueueCloseWhileBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &gatedWriter{gate: make(chan struct{})}
		q := NewQueue(w, testReport)
		fmt.Fprintln(q, "last words")
		began := time.Now()
		q.Close(time.Second)
		if took := time.Since(began); took != time.Second {
			t.Errorf("close took %v", took)
		}
		close(w.gate) // lets the goroutine end
	})
}

// TestQueueWithoutReader shows that lines are counted as dropped after the pipe is closed. The attempts to report them do not
// count.
func TestQueueWithoutReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &gatedWriter{gate: make(chan struct{}), err: errors.New("broken pipe")}
		close(w.gate)
		q := NewQueue(w, testReport)
		fmt.Fprintln(q, "one")
		fmt.Fprintln(q, "two")
		q.Close(time.Second)
		if got := q.Dropped(); got != 2 {
			t.Errorf("%d lines lost, want 2", got)
		}
	})
}

// TestQueueErr shows that Err fails as long as the stream is blocked or refuses lines, and recovers without a further line.
func TestQueueErr(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		full := errors.New("the disk is full")
		w := &gatedWriter{gate: make(chan struct{}), err: full}
		q := NewQueue(w, testReport)
		want := func(when string, want error) {
			t.Helper()
			time.Sleep(time.Minute + time.Second)
			if err := q.Err(); err != want {
				t.Errorf("%s: %v, want %v", when, err, want)
			}
		}
		want("without lines", nil)
		fmt.Fprintln(q, "one")
		fmt.Fprintln(q, "two")
		want("blocked", errNotRead)
		close(w.gate)
		want("refused", full)
		w.err = nil
		q.Dropped() // orders that change before the next write
		want("mended", nil)
		q.Close(time.Second)
		if got := w.got.String(); got != "dropped 2\n" || q.Dropped() != 2 {
			t.Errorf("the stream has %q, and %d lines count as dropped", got, q.Dropped())
		}
	})
}
