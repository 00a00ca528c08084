//go:build unix

package admission

import (
	"syscall"
	"time"
)

// CPUTime returns the CPU time that this process has used, and whether the system tells it.
func CPUTime() (time.Duration, bool) {
	var r syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	return time.Duration(r.Utime.Nano() + r.Stime.Nano()), err == nil
}
