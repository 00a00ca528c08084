package cgroup

import (
	"runtime/debug"
	"testing"
	"testing/fstest"
)

func TestCgroupLimit(t *testing.T) {
	const (
		v2        = "30 24 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw\n"
		v1        = "40 30 0:33 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n41 30 0:34 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n"
		container = "41 30 0:34 /docker/abc /sys/fs/cgroup/memory ro master:9 - cgroup cgroup rw,memory\n"
	)
	for _, tc := range []struct {
		name, groups, mounts string
		files                map[string]string // under /sys/fs/cgroup
		want                 int64
	}{
		{"no cgroups", "", "", nil, 0},
		{"v2 in a container", "0::/\n", v2, map[string]string{"memory.max": "100\n", "memory.high": "max\n"}, 100},
		{"v2 without a limit", "0::/a\n", v2, map[string]string{"a/memory.max": "max\n"}, 0},
		{"v2 with a lower limit above", "0::/a/b\n", v2, map[string]string{"a/b/memory.max": "200\n", "a/memory.max": "100\n"}, 100},
		{"v2 throttled", "0::/a\n", v2, map[string]string{"a/memory.max": "200\n", "a/memory.high": "100\n"}, 100},
		{"v1 beside v2", "4:cpu:/x\n3:memory:/a\n0::/\n", v1 + v2, map[string]string{"memory/a/memory.limit_in_bytes": "100\n"}, 100},
		{"v1 in a container", "3:memory:/docker/abc\n", container, map[string]string{"memory/memory.limit_in_bytes": "100\n"}, 100},
		{"v1 of another container", "3:memory:/docker/abcd\n", container, map[string]string{"memory/memory.limit_in_bytes": "100\n"}, 0},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(tc.groups)}, "proc/self/mountinfo": {Data: []byte(tc.mounts)}}
		for name, text := range tc.files {
			root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := MemoryLimit(root); got != tc.want {
			t.Errorf("%s: %d, want %d", tc.name, got, tc.want)
		}
	}
}

func TestLimitsOfVersion1InContainers(t *testing.T) {
	const none = "9223372036854771712\n"
	for _, tc := range []struct{ name, group, root, limit, stat string }{
		{"the limit is on a cgroup above the mount", "/task/abc", "/task/abc", none, "rss 4096\nhierarchical_memory_limit 1073741824\n"},
		{"mountinfo escapes a backslash", `/machine.slice/a\x2db.scope`, `/machine.slice/a\134x2db.scope`, "1073741824\n", ""},
	} {
		root := fstest.MapFS{
			"proc/self/cgroup":                           {Data: []byte("3:memory:" + tc.group + "\n")},
			"proc/self/mountinfo":                        {Data: []byte("41 30 0:34 " + tc.root + " /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n")},
			"sys/fs/cgroup/memory/memory.limit_in_bytes": {Data: []byte(tc.limit)},
			"sys/fs/cgroup/memory/memory.stat":           {Data: []byte(tc.stat)},
		}
		if got := MemoryLimit(root); got != 1<<30 {
			t.Errorf("%s: %d, want 1 GiB", tc.name, got)
		}
	}
}

func TestLimitHeap(t *testing.T) {
	before := debug.SetMemoryLimit(-1)
	for name, tc := range map[string]struct {
		memory  int64
		environ []string
		want    int64
	}{
		"a container":      {500 << 20, nil, 400 << 20},
		"no limit":         {0, nil, before},
		"the user's limit": {500 << 20, []string{"GOMEMLIMIT=1GiB"}, before},
	} {
		undo := LimitHeap(tc.memory, tc.environ)
		got := debug.SetMemoryLimit(-1)
		undo()
		if got != tc.want {
			t.Errorf("%s: %d, want %d", name, got, tc.want)
		}
	}
}
