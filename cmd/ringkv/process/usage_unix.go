//go:build unix

package process

import (
	"fmt"
	"syscall"
	"time"
)

// OwnCPU returns the CPU time that this process has used.
func OwnCPU() time.Duration {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		return 0
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// ReadUsages reads the usage of every process of pids.
func ReadUsages(pids []int) ([]Usage, error) {
	usages := make([]Usage, len(pids))
	for i, pid := range pids {
		u, err := readUsage(pid)
		if err != nil {
			return nil, fmt.Errorf("process %d: %w", pid, err)
		}
		usages[i] = u
	}
	return usages, nil
}
