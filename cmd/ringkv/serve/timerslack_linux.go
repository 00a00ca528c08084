package serve

import (
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The timer slack of prctl(2): how much later than requested Linux may wake a sleeping thread, to combine wake-ups.
const (
	defaultSlack = 50 * time.Microsecond
	relaxedSlack = 2 * time.Millisecond
)

// RelaxTimers increases the timer slack of this process, to save CPU time. While system calls are slow, as in a busy node, Go's
// monitor thread sleeps for only 20 µs at a time. With the default slack it wakes up 14,000 times a second and interrupts the
// threads that do the work. This program does not need such exact timers. With more slack, puts and gets take a fifth less CPU time: compare
// "ringkv bench --local put get" with the same after "echo 50001 >/proc/$$/timerslack_ns".
//
// A thread inherits the slack of the thread that created it, and the monitor thread starts before main. So RelaxTimers sets the
// slack and then executes the program again, with the same arguments and process id. Call it before anything else. It does
// nothing if that fails, or if the slack was already changed, for example by TimerSlackNSec= of systemd.
func RelaxTimers() {
	runtime.LockOSThread() // the new program inherits the slack of this thread
	defer runtime.UnlockOSThread()
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil || time.Duration(slack) != defaultSlack {
		return
	}
	self, err := os.Executable()
	if err != nil {
		return
	}
	if unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(relaxedSlack), 0, 0, 0) == nil {
		_ = syscall.Exec(self, os.Args, os.Environ()) // returns only on an error; then the process continues with the new slack for this thread
	}
}
