package sizetest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const cgroupRoot = "/sys/fs/cgroup"

// Cgroup limits the memory of processes, with the page cache that they fill. The zero value limits nothing.
type Cgroup struct{ dir string }

// NewCgroup creates a cgroup without swap, which the end of the test removes. Its processes must have ended by then. With a limit of 0 it
// creates none.
func NewCgroup(t *testing.T, limit int64) Cgroup {
	t.Helper()
	if limit == 0 {
		return Cgroup{}
	}
	parent, limitFile, swapFile, err := findParent()
	var dir string
	if err == nil {
		dir, err = os.MkdirTemp(parent, "ringkv-test-") //nolint:usetesting // it is a cgroup, not a temporary directory
	}
	if err != nil {
		t.Fatalf("create a cgroup, which needs root or a delegated memory controller: %v", err)
	}
	t.Cleanup(func() {
		if err := os.Remove(dir); err != nil {
			t.Error(err)
		}
	})
	if err := os.WriteFile(filepath.Join(dir, limitFile), fmt.Append(nil, limit), 0o600); err != nil {
		t.Fatal(err)
	}
	_ = os.WriteFile(filepath.Join(dir, swapFile), []byte("0"), 0o600) // a kernel without swap lacks the file
	return Cgroup{dir}
}

// findParent returns the cgroup below which this process can limit memory. In version 1 that is its own. In version 2 a cgroup with
// processes has no children with limits, so it is the nearest one above that has.
func findParent() (dir, limitFile, swapFile string, err error) {
	text, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", "", "", err
	}
	for line := range strings.Lines(string(text)) {
		switch f := strings.SplitN(strings.TrimSpace(line), ":", 3); {
		case len(f) != 3:
		case slices.Contains(strings.Split(f[1], ","), "memory"):
			return filepath.Join(cgroupRoot, "memory", f[2]), "memory.limit_in_bytes", "memory.swappiness", nil
		case f[1] == "":
			dir = filepath.Join(cgroupRoot, f[2])
		}
	}
	for ; strings.HasPrefix(dir, cgroupRoot); dir = filepath.Dir(dir) {
		controllers, _ := os.ReadFile(filepath.Join(dir, "cgroup.subtree_control"))
		if slices.Contains(strings.Fields(string(controllers)), "memory") {
			return dir, "memory.max", "memory.swap.max", nil
		}
	}
	return "", "", "", errors.New("no cgroup has the memory controller")
}

// Confine returns a program that enters the cgroup, and then becomes another program.
func (c Cgroup) Confine(t *testing.T, program string) string {
	t.Helper()
	if c.dir == "" {
		return program
	}
	quote := func(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
	script := fmt.Appendf(nil, "#!/bin/sh\necho $$ >%s && exec %s \"$@\"\n", quote(filepath.Join(c.dir, "cgroup.procs")), quote(program))
	path := filepath.Join(t.TempDir(), "confined")
	if err := os.WriteFile(path, script, 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}
