package serve

import "golang.org/x/sys/unix"

func fromKernel() int64 {
	n, _ := unix.SysctlUint64("hw.memsize") // 0 after an error
	return int64(n)
}
