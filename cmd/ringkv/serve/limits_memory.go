package serve

import (
	"io/fs"
	"math"
	"strconv"
	"strings"
)

// addressableMemory is the most memory that a process of this platform can use, in bytes.
const addressableMemory = math.MaxInt

// machineMemory returns the memory of the machine in bytes, 0 if it is not known.
func machineMemory(root fs.FS) int64 {
	text, _ := fs.ReadFile(root, "proc/meminfo") // only Linux has it
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) == 3 && f[0] == "MemTotal:" {
			kib, _ := strconv.ParseInt(f[1], 10, 64)
			return kib << 10
		}
	}
	return fromKernel()
}
