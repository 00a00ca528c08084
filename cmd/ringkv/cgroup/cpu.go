package cgroup

import (
	"io/fs"
	"path"
	"strconv"
	"strings"
	"time"
)

// CPUThrottled returns the total length of the periods in which a CPU quota has run out: that of this process's cgroup, or of one above it.
// It knows cgroups v1 and v2. Only differences mean something, and a change of the quotas may make the result jump.
//
// A container does not see the quotas above it. If no quota is visible, the result is the time for which the cgroup was stopped, summed over
// all processors. Older kernels do not tell that.
func CPUThrottled(root fs.FS) (total time.Duration) {
	dirs, limited := cgroups(root, "cpu"), false
	for _, dir := range dirs {
		if period := quotaPeriod(root, dir); period > 0 {
			total += time.Duration(stat(root, path.Join(dir, "cpu.stat"), "nr_throttled")) * period
			limited = true
		}
	}
	if limited {
		return total
	}
	for _, dir := range dirs { // the nearest one that has the controller
		local := path.Join(dir, "cpu.stat.local")
		v1, v2 := time.Duration(stat(root, local, "throttled_time")), time.Duration(stat(root, local, "throttled_usec"))*time.Microsecond
		if v1+v2 > 0 {
			return v1 + v2
		}
	}
	return 0
}

// quotaPeriod returns the period of a cgroup's own quota, 0 if it has none.
func quotaPeriod(root fs.FS, dir string) time.Duration {
	if number(root, path.Join(dir, "cpu.cfs_quota_us")) > 0 {
		return time.Duration(number(root, path.Join(dir, "cpu.cfs_period_us"))) * time.Microsecond
	}
	quota, period, _ := strings.Cut(lines(root, path.Join(dir, "cpu.max"))[0], " ")
	if quota == "max" {
		return 0
	}
	micros, _ := strconv.ParseInt(period, 10, 64)
	return time.Duration(micros) * time.Microsecond
}
