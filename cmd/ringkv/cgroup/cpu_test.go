package cgroup

import (
	"testing"
	"testing/fstest"
	"time"
)

func TestCPUThrottled(t *testing.T) {
	const (
		v2 = "30 24 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw\n"
		v1 = "39 30 0:32 / /sys/fs/cgroup/cpuset rw - cgroup cgroup rw,cpuset\n" +
			"40 30 0:33 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu,cpuacct\n"
		container = "40 30 0:33 /docker/abc /sys/fs/cgroup/cpu ro - cgroup cgroup rw,cpu\n"
		ten       = "nr_periods 50\nnr_throttled 10\nthrottled_usec 7\n"
	)
	type files = map[string]string // under /sys/fs/cgroup
	for _, tc := range []struct {
		name, groups, mounts string
		files                files
		want                 time.Duration
	}{
		{"no cgroups", "", "", nil, 0},
		{"v2 in a container", "0::/\n", v2, files{"cpu.max": "50000 100000\n", "cpu.stat": ten, "cpu.stat.local": "throttled_usec 7\n"}, time.Second},
		{"v2 whose quota was removed", "0::/a\n", v2, files{"a/cpu.max": "max 100000\n", "a/cpu.stat": ten}, 0},
		{"v2 with a quota above", "0::/a/b\n", v2, files{"a/b/cpu.max": "max 100000\n", "a/cpu.max": "1000 20000\n", "a/cpu.stat": ten}, time.Second / 5},
		{"v2 with a quota above the container", "0::/\n", v2, files{"cpu.max": "max 100000\n", "cpu.stat.local": "throttled_usec 3000\n"}, 3 * time.Millisecond},
		{"v2 with nonsense", "0::/\n", v2, files{"cpu.max": "a b\n", "cpu.stat": "nr_throttled x\n"}, 0},
		{"v1 beside v2, with two quotas", "5:cpuset:/x\n4:cpu,cpuacct:/a/b\n0::/\n", v1 + v2, files{
			"cpu/a/b/cpu.cfs_quota_us": "1000\n", "cpu/a/b/cpu.cfs_period_us": "100000\n", "cpu/a/b/cpu.stat": ten,
			"cpu/a/cpu.cfs_quota_us": "2000\n", "cpu/a/cpu.cfs_period_us": "200000\n", "cpu/a/cpu.stat": ten,
		}, 3 * time.Second},
		{"v1 in a container", "4:cpu:/docker/abc\n", container, files{
			"cpu/cpu.cfs_quota_us": "1000\n", "cpu/cpu.cfs_period_us": "100000\n", "cpu/cpu.stat": ten,
		}, time.Second},
		{"v1 with a quota above the container", "4:cpu:/docker/abc\n", container, files{
			"cpu/cpu.cfs_quota_us": "-1\n", "cpu/cpu.cfs_period_us": "100000\n", "cpu/cpu.stat.local": "throttled_time 3000\n",
		}, 3 * time.Microsecond},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(tc.groups)}, "proc/self/mountinfo": {Data: []byte(tc.mounts)}}
		for name, text := range tc.files {
			root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := CPUThrottled(root); got != tc.want {
			t.Errorf("%s: %v, want %v", tc.name, got, tc.want)
		}
	}
}
