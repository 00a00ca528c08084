//go:build unix

package main

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// lockedScript is "ringkv lock" as a process, with a script that has a child. The child ignores all signals that it can.
type lockedScript struct {
	t        *testing.T
	cluster  *clienttest.Cluster
	ringkv   *exec.Cmd
	stdin    *os.File // the script exits with 9 when this is closed
	stdout   *bufio.Reader
	pipe     int // the script and its child have the other end open
	watchdog int

	cut          atomic.Bool  // the node does not answer
	renewals     atomic.Int64 // answered ones
	extended     atomic.Int64 // when the TTL last began, in Unix nanoseconds
	released     atomic.Bool
	releasedSoon atomic.Bool // while a process of the script ran
}

const scriptWithChild = `exec 4>"$1"
(trap "" TERM INT HUP; echo $PPID; exec sleep 120) &
read line; exit 9`

func startLockedScript(t *testing.T, ttl time.Duration) *lockedScript {
	t.Helper()
	return startLocked(t, ttl, scriptWithChild)
}

func startLocked(t *testing.T, ttl time.Duration, script string) *lockedScript {
	t.Helper()
	s := &lockedScript{t: t, cluster: clienttest.New(1)}
	t.Cleanup(s.cluster.Close)
	fifo := filepath.Join(t.TempDir(), "running")
	err := syscall.Mkfifo(fifo, 0o600)
	s.must(err)
	s.pipe, err = syscall.Open(fifo, syscall.O_RDONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	s.must(err)
	t.Cleanup(func() { _ = syscall.Close(s.pipe) })
	s.cluster.Nodes[0].Intercept(s.intercept)

	s.ringkv = exec.Command("ringkv", "lock", "m", "-n", s.cluster.Addrs()[0], "--ttl", ttl.String(), "--", "sh", "-c", script, "sh", fifo)
	s.ringkv.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // without a terminal
	in, stdin, err := os.Pipe()
	s.must(err)
	s.ringkv.Stdin, s.stdin = in, stdin
	out, err := s.ringkv.StdoutPipe()
	s.must(err)
	s.must(s.ringkv.Start())
	t.Cleanup(func() { _, _, _, _ = in.Close(), stdin.Close(), s.ringkv.Process.Kill(), s.ringkv.Wait() })
	s.stdout = bufio.NewReader(out)
	_, err = fmt.Fscan(s.stdout, &s.watchdog)
	s.must(err)
	return s
}

func (s *lockedScript) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *lockedScript) intercept(_ http.ResponseWriter, r *http.Request) bool {
	switch {
	case r.Method == http.MethodDelete:
		s.releasedSoon.Store(s.running())
		s.released.Store(true)
	case s.cut.Load():
		panic(http.ErrAbortHandler)
	case r.Method == http.MethodPut:
		s.renewals.Add(1)
		fallthrough
	case r.Method == http.MethodPost:
		s.extended.Store(time.Now().UnixNano())
	}
	return false
}

// running reports whether the script or its child runs.
func (s *lockedScript) running() bool {
	n, _ := syscall.Read(s.pipe, make([]byte, 1))
	return n != 0
}

// poll waits for a state of other processes, which report no event.
func poll(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited 30 s for: %s", what)
		}
	}
}

func (s *lockedScript) wantExit(code int) {
	s.t.Helper()
	if _ = s.ringkv.Wait(); s.ringkv.ProcessState.ExitCode() != code {
		s.t.Errorf("ringkv has ended with %v, want exit code %d", s.ringkv.ProcessState, code)
	}
	if s.running() || s.releasedSoon.Load() {
		s.t.Error("the script's child has outlived the lock")
	}
}

func TestLockIsReleasedAfterTheWholeGroup(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end  func(*lockedScript) error
		code int
	}{
		"exit":    {func(s *lockedScript) error { return s.stdin.Close() }, 9},
		"SIGTERM": {func(s *lockedScript) error { return s.ringkv.Process.Signal(syscall.SIGTERM) }, 143},
		"SIGINT":  {func(s *lockedScript) error { return s.ringkv.Process.Signal(syscall.SIGINT) }, 130},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startLockedScript(t, time.Minute)
			s.must(c.end(s))
			s.wantExit(c.code)
			if !s.released.Load() {
				t.Error("the lock was not released")
			}
		})
	}
}

func TestGroupEndsBeforeItsLockExpires(t *testing.T) {
	t.Parallel()
	// SIGKILL is due at 95 % of the TTL. The slack is for a busy machine, and shorter than what a grace of 3 s would add.
	const ttl, slack = 1500 * time.Millisecond, time.Second
	for name, c := range map[string]struct {
		fault func(*lockedScript) error
		code  int
	}{
		"no connection":      {func(s *lockedScript) error { s.cut.Store(true); return nil }, cli.ExitLock},
		"taken away":         {func(s *lockedScript) error { s.cluster.BreakLock("m"); return nil }, cli.ExitLock},
		"its job is killed":  {func(s *lockedScript) error { return syscall.Kill(-s.ringkv.Process.Pid, syscall.SIGKILL) }, -1},
		"its job is stopped": {func(s *lockedScript) error { return syscall.Kill(-s.ringkv.Process.Pid, syscall.SIGSTOP) }, cli.ExitLock},
		"no connection, and a stopped watchdog": {func(s *lockedScript) error {
			s.cut.Store(true)
			return syscall.Kill(s.watchdog, syscall.SIGSTOP)
		}, cli.ExitLock},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startLockedScript(t, ttl)
			s.must(c.fault(s))
			extended := func() time.Time { return time.Unix(0, s.extended.Load()) }
			ranUntil := extended() // at least; a pause of the test itself must not count
			poll(t, "the end of the script and its child", func() bool {
				now := time.Now()
				if !s.running() {
					return true
				}
				ranUntil = now
				return false
			})
			if late := ranUntil.Sub(extended()) - ttl; late > slack {
				t.Errorf("they ran %v longer than the lock", late)
			}
			_ = s.ringkv.Process.Signal(syscall.SIGCONT)
			s.wantExit(c.code)
		})
	}
}

func TestRenewalsKeepTheGroupRunning(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	s := startLockedScript(t, 3*time.Second)
	poll(t, "renewals for longer than the TTL", func() bool { return s.renewals.Load() >= 4 || !s.running() })
	s.must(s.stdin.Close())
	s.wantExit(9)
}

func TestGroupEndsWithItsWatchdog(t *testing.T) {
	t.Parallel()
	// ringkv forwards signals as soon as it knows the group. TestWatchdogKilledBeforeItsReport covers the time until then.
	s := startLocked(t, time.Minute, `exec 4>"$1"; trap "echo forwarded" WINCH; (trap "" TERM; echo $PPID; exec sleep 120) & wait; wait`)
	s.must(s.ringkv.Process.Signal(syscall.SIGWINCH))
	_, err := fmt.Fscan(s.stdout, new(string))
	s.must(err)
	s.must(syscall.Kill(s.watchdog, syscall.SIGKILL))
	s.wantExit(cli.ExitSignal + int(syscall.SIGKILL))
}

func TestLockedCommandInheritsFromRingkv(t *testing.T) {
	t.Parallel()
	cluster := clienttest.New(1)
	defer cluster.Close()
	const script = `trap "" HUP; echo in | ringkv lock m -n "$1" -- sh -c 'cat; echo three >&3; kill -HUP $$; echo five >&5; echo no >&4 2>&-' 3>&1 5>&1`
	if out, _ := exec.Command("sh", "-c", script, "sh", cluster.Addrs()[0]).Output(); string(out) != "in\nthree\nfive\n" {
		t.Errorf("%q", out)
	}
}
