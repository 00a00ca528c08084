// Package sysmem finds out how much memory this process may use. It reads /proc and /sys from a file system that tests can replace.
package sysmem

import (
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Addressable is the most memory that a process of this platform can use, in bytes.
const Addressable = math.MaxInt

// Machine returns the memory of the machine in bytes, 0 if it is not known.
func Machine(root fs.FS) int64 {
	for _, line := range lines(root, "proc/meminfo") {
		if f := strings.Fields(line); len(f) == 3 && f[0] == "MemTotal:" {
			kib, _ := strconv.ParseInt(f[1], 10, 64)
			return kib << 10
		}
	}
	return fromKernel()
}

// CgroupLimit returns the lowest memory limit of this process's cgroup and of those above it, in bytes; 0 if there is none. It knows
// cgroups v1 and v2. Version 1 has a huge number in place of no limit. Version 2 does not show limits above a cgroup namespace.
func CgroupLimit(root fs.FS) (limit int64) {
	lower := func(n int64) {
		if n > 0 && (limit == 0 || n < limit) {
			limit = n
		}
	}
	for _, line := range lines(root, "proc/self/cgroup") {
		var dirs, files []string
		switch f := strings.SplitN(line, ":", 3); {
		case len(f) != 3:
		case f[1] == "":
			dirs, files = directories(root, f[2], "cgroup2", ""), []string{"memory.max", "memory.high"}
		case slices.Contains(strings.Split(f[1], ","), "memory"):
			dirs, files = directories(root, f[2], "cgroup", "memory"), []string{"memory.limit_in_bytes"}
		}
		for _, dir := range dirs {
			for _, file := range files {
				lower(number(root, path.Join(dir, file)))
			}
			lower(inherited(root, dir))
		}
	}
	return limit
}

// directories returns those of a cgroup and of its ancestors, as far as they are mounted. In a container the mount begins at the
// container's cgroup.
func directories(root fs.FS, group, fsType, option string) (dirs []string) {
	for _, line := range lines(root, "proc/self/mountinfo") {
		before, after, _ := strings.Cut(line, " - ")
		mount, kind := strings.Fields(before), strings.Fields(after)
		if len(mount) < 5 || len(kind) < 3 || kind[0] != fsType || option != "" && !slices.Contains(strings.Split(kind[2], ","), option) {
			continue
		}
		below, ok := strings.CutPrefix(group+"/", strings.TrimSuffix(unescape(mount[3]), "/")+"/")
		if !ok {
			continue
		}
		for dir := path.Clean("/" + below); ; dir = path.Dir(dir) {
			if dirs = append(dirs, path.Join(".", unescape(mount[4]), dir)); dir == "/" {
				break
			}
		}
	}
	return dirs
}

// unescape decodes a path of mountinfo, where the kernel writes these four characters in octal.
func unescape(field string) string {
	return strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace(field)
}

// inherited returns the lowest limit of a cgroup of version 1 and of all above it, also of those that are not mounted; 0 if it is not known.
func inherited(root fs.FS, dir string) int64 {
	for _, line := range lines(root, path.Join(dir, "memory.stat")) {
		if text, ok := strings.CutPrefix(line, "hierarchical_memory_limit "); ok {
			n, _ := strconv.ParseInt(text, 10, 64)
			return n
		}
	}
	return 0
}

// number returns the number in a file, 0 if there is none.
func number(root fs.FS, name string) int64 {
	n, _ := strconv.ParseInt(lines(root, name)[0], 10, 64)
	return n
}

// lines returns the lines of a file, one empty line if it cannot be read.
func lines(root fs.FS, name string) []string {
	text, _ := fs.ReadFile(root, name)
	return strings.Split(string(text), "\n")
}
