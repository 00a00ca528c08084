package main

import (
	"os/exec"
	"syscall"
	"testing"
	"time"
)

func needTools(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			t.Skip(err)
		}
	}
}

// TestLockEndsOtherGroupsOfItsCommand runs a child under timeout, which starts a process group of its own.
func TestLockEndsOtherGroupsOfItsCommand(t *testing.T) {
	t.Parallel()
	needTools(t, "timeout")
	script := func(trap string) string {
		return `exec 4>"$1"; timeout 120 sh -c '` + trap + `echo $0; exec sleep 120' $PPID & read line; exit 9`
	}
	t.Run("the script exits, and the child ignores SIGTERM", func(t *testing.T) {
		t.Parallel()
		s := startLocked(t, time.Minute, script(`trap "" TERM; `))
		s.must(s.stdin.Close())
		s.wantExit(9)
	})
	t.Run("ringkv is killed", func(t *testing.T) {
		t.Parallel()
		s := startLocked(t, time.Minute, script(""))
		s.must(s.ringkv.Process.Kill())
		poll(t, "the end of the child", func() bool { return !s.running() })
	})
}

func TestLockSparesDaemons(t *testing.T) {
	t.Parallel()
	needTools(t, "setsid")
	s := startLocked(t, time.Minute, `exec 4>"$1"; setsid sh -c 'echo $$; exec sleep 120' & read line`)
	daemon := s.watchdog // the ID that this script prints
	defer syscall.Kill(daemon, syscall.SIGKILL)
	s.must(s.stdin.Close())
	if _ = s.ringkv.Wait(); !s.released.Load() || !s.running() {
		t.Errorf("lock released: %v, daemon runs: %v; want both", s.released.Load(), s.running())
	}
}
