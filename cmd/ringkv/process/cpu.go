package process

import (
	"time"

	"github.com/ringkv/ringkv/internal/load/admission"
)

// OwnCPU returns the CPU time that this process has used, 0 if the system does not tell it.
func OwnCPU() time.Duration {
	cpu, _ := admission.CPUTime()
	return cpu
}
