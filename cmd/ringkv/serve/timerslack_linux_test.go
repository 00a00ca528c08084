package serve

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestRelaxTimers runs the test program as another process, because RelaxTimers replaces the process that calls it.
func TestRelaxTimers(t *testing.T) {
	const asked = "RELAX_TIMERS_TEST"
	if os.Getenv(asked) != "" {
		RelaxTimers()
		slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
		fmt.Printf("slack %v, error %v, pid %d\n", time.Duration(slack), err, os.Getpid())
		return
	}
	for name, tt := range map[string]struct{ before, after time.Duration }{
		"the kernel's default": {defaultSlack, relaxedSlack},
		"chosen by somebody":   {10 * time.Microsecond, 10 * time.Microsecond},
	} {
		t.Run(name, func(t *testing.T) {
			var out bytes.Buffer
			cmd := exec.Command(os.Args[0], "-test.run", "^TestRelaxTimers$")
			cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), asked+"=1"), &out, &out
			if err := startWithSlack(cmd, tt.before); err != nil {
				t.Fatal(err)
			}
			if err := cmd.Wait(); err != nil {
				t.Fatalf("%v\n%s", err, &out)
			}
			want := fmt.Sprintf("slack %v, error <nil>, pid %d\n", tt.after, cmd.Process.Pid)
			if !bytes.Contains(out.Bytes(), []byte(want)) {
				t.Errorf("got %q, want %q in it", &out, want)
			}
		})
	}
}

// startWithSlack starts cmd from a thread with this timer slack, which the process inherits.
func startWithSlack(cmd *exec.Cmd, slack time.Duration) error {
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // and never unlocked: the thread ends with its goroutine
		if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(slack), 0, 0, 0); err != nil {
			started <- err
			return
		}
		started <- cmd.Start()
	}()
	return <-started
}
