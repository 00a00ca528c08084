package sizetest

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const cgroupRoot = "/sys/fs/cgroup"

// Cgroup limits the CPU time of processes, or their memory with the page cache that they fill. The zero value limits nothing.
// The end of the test removes a cgroup. Its processes must have ended by then.
type Cgroup struct {
	dir string
	v1  bool
}

// NewCgroup creates a cgroup with a limit of memory, and without swap. With a limit of 0 it creates none.
func NewCgroup(t *testing.T, limit int64) Cgroup {
	t.Helper()
	if limit == 0 {
		return Cgroup{}
	}
	c, limitFile, swapFile := create(t, "memory"), "memory.max", "memory.swap.max"
	if c.v1 {
		limitFile, swapFile = "memory.limit_in_bytes", "memory.swappiness"
	}
	if err := c.write(limitFile, limit); err != nil {
		t.Fatal(err)
	}
	_ = c.write(swapFile, 0) // a kernel without swap lacks the file
	return c
}

// NewCPUCgroup creates a cgroup that limits nothing until LimitCPU.
func NewCPUCgroup(t *testing.T) Cgroup {
	t.Helper()
	return create(t, "cpu")
}

// LimitCPU allows the processes so many cores in each period of 20 ms; 0 means no limit.
func (c Cgroup) LimitCPU(cores float64) error {
	const period = 20_000 // microseconds
	quota := int(cores * period)
	switch {
	case c.v1:
		return errors.Join(c.write("cpu.cfs_period_us", period), c.write("cpu.cfs_quota_us", cmp.Or(quota, -1)))
	case quota == 0:
		return c.write("cpu.max", "max")
	default:
		return c.write("cpu.max", fmt.Sprint(quota, period))
	}
}

// Add moves a process into the cgroup.
func (c Cgroup) Add(pid int) error { return c.write("cgroup.procs", pid) }

func (c Cgroup) write(file string, value any) error {
	return os.WriteFile(filepath.Join(c.dir, file), fmt.Append(nil, value), 0o600)
}

// CreateCgroup creates a cgroup of a controller, for programs that are no tests. The caller must remove it.
func CreateCgroup(controller string) (Cgroup, error) {
	c, err := findParent(controller)
	if err == nil {
		c.dir, err = os.MkdirTemp(c.dir, "ringkv-test-")
	}
	if err != nil {
		return Cgroup{}, fmt.Errorf("create a cgroup, which needs root or a delegated %s controller: %w", controller, err)
	}
	return c, nil
}

// Remove removes a cgroup of CreateCgroup. Its processes must have ended.
func (c Cgroup) Remove() error { return os.Remove(c.dir) }

func create(t *testing.T, controller string) Cgroup {
	t.Helper()
	c, err := CreateCgroup(controller)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Remove(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// findParent returns the cgroup below which this process can use a controller. In version 1 that is its own. In version 2 a cgroup with
// processes has no children with limits, so it is the nearest one above that has.
func findParent(controller string) (Cgroup, error) {
	text, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return Cgroup{}, err
	}
	var dir string
	for line := range strings.Lines(string(text)) {
		switch f := strings.SplitN(strings.TrimSpace(line), ":", 3); {
		case len(f) != 3:
		case slices.Contains(strings.Split(f[1], ","), controller):
			return Cgroup{dir: filepath.Join(cgroupRoot, controller, f[2]), v1: true}, nil
		case f[1] == "":
			dir = filepath.Join(cgroupRoot, f[2])
		}
	}
	for ; strings.HasPrefix(dir, cgroupRoot); dir = filepath.Dir(dir) {
		controllers, _ := os.ReadFile(filepath.Join(dir, "cgroup.subtree_control"))
		if slices.Contains(strings.Fields(string(controllers)), controller) {
			return Cgroup{dir: dir}, nil
		}
	}
	return Cgroup{}, fmt.Errorf("no cgroup has the %s controller", controller)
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
