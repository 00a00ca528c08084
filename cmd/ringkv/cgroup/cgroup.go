// Package cgroup finds the limits that the cgroups of this process set on its memory and its CPU time, and keeps Go's heap within them.
// It reads /proc and /sys from a file system that tests can replace, and changes no cgroup.
package cgroup

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// cgroups returns the directories of this process's cgroup and of its ancestors, the nearest first: in version 2, and in the hierarchy of
// version 1 that has the controller.
func cgroups(root fs.FS, controller string) (dirs []string) {
	for _, line := range lines(root, "proc/self/cgroup") {
		switch f := strings.SplitN(line, ":", 3); {
		case len(f) != 3:
		case f[1] == "":
			dirs = append(dirs, directories(root, f[2], "cgroup2", "")...)
		case slices.Contains(strings.Split(f[1], ","), controller):
			dirs = append(dirs, directories(root, f[2], "cgroup", controller)...)
		}
	}
	return dirs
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

// stat returns the number after a key in a file of such lines, 0 if there is none.
func stat(root fs.FS, name, key string) int64 {
	for _, line := range lines(root, name) {
		if text, ok := strings.CutPrefix(line, key+" "); ok {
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
