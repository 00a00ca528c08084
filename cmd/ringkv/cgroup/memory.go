package cgroup

import (
	"io/fs"
	"path"
	"runtime/debug"
	"slices"
	"strings"
)

// MemoryLimit returns the lowest memory limit of this process's cgroup and of those above it, in bytes; 0 if there is none. It knows
// cgroups v1 and v2. Version 1 has a huge number in place of no limit. Version 2 does not show limits above a cgroup namespace.
func MemoryLimit(root fs.FS) (limit int64) {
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

// LimitHeap makes Go collect garbage before the process uses four fifths of its memory, unless that is 0 or the user has set
// GOMEMLIMIT. The rest is for the program's code and for the kernel: sockets, and pages of files that are not written yet.
func LimitHeap(memory int64, environ []string) (undo func()) {
	if memory == 0 || slices.ContainsFunc(environ, func(v string) bool { return strings.HasPrefix(v, "GOMEMLIMIT=") }) {
		return func() {}
	}
	was := debug.SetMemoryLimit(memory / 5 * 4)
	return func() { debug.SetMemoryLimit(was) }
}
