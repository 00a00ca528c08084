//go:build !unix

package admission

import "time"

// CPUTime returns the CPU time that this process has used, and whether the system tells it.
func CPUTime() (time.Duration, bool) { return 0, false }
