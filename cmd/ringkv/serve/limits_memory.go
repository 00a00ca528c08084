package serve

import (
	"io/fs"
	"math"
	"path"
	"strconv"
	"strings"
)

// addressableMemory is the most memory that a process of this platform can use, in bytes.
const addressableMemory = math.MaxInt

// machineMemory returns the memory of the machine in bytes, 0 if it is not known.
func machineMemory(root fs.FS) int64 {
	for _, line := range lines(root, "proc/meminfo") {
		if f := strings.Fields(line); len(f) == 3 && f[0] == "MemTotal:" {
			kib, _ := strconv.ParseInt(f[1], 10, 64)
			return kib << 10
		}
	}
	return fromKernel()
}

// cgroupMemoryLimit returns the lowest memory limit of this process's cgroup and of those above it, in bytes; 0 if there is none. It knows
// cgroups v1 and v2. Version 1 has a huge number in place of no limit. Version 2 does not show limits above a cgroup namespace.
func cgroupMemoryLimit(root fs.FS) (limit int64) {
	lower := func(n int64) {
		if n > 0 && (limit == 0 || n < limit) {
			limit = n
		}
	}
	for _, dir := range cgroups(root, "memory") {
		for _, file := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
			lower(number(root, path.Join(dir, file)))
		}
		lower(stat(root, path.Join(dir, "memory.stat"), "hierarchical_memory_limit")) // version 1: also of cgroups that are not mounted
	}
	return limit
}
