package serve

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/fstest"
)

func TestMemoryOfANode(t *testing.T) {
	for _, tc := range []struct {
		name, cgroup string
		flag, want   int64
		warns        bool
	}{
		{"half of the machine", "max", 0, 1 << 30, false},
		{"a limit above the machine's memory", "9223372036854771712", 0, 1 << 30, false},
		{"the cgroup's limit", "1610612736", 0, 3 << 29, false},
		{"a limit that is too low", "268435456", 0, 256 << 20, true},
		{"the flag", "1610612736", 600 << 20, 600 << 20, false},
		{"a flag above the limit", "536870912", 600 << 20, 600 << 20, true},
	} {
		var log bytes.Buffer
		c := Config{MemoryBytes: tc.flag}
		c.settleMemory(fstest.MapFS{
			"proc/meminfo":        {Data: []byte("MemTotal:        2097152 kB\n")},
			"proc/self/cgroup":    {Data: []byte("0::/\n")},
			"proc/self/mountinfo": {Data: []byte("30 24 0:26 / /cgroup rw - cgroup2 cgroup2 rw\n")},
			"cgroup/memory.max":   {Data: []byte(tc.cgroup + "\n")},
		}, slog.New(slog.NewTextHandler(&log, nil)))
		if c.MemoryBytes != tc.want || tc.warns != (log.Len() > 0) {
			t.Errorf("%s: %d bytes, want %d; log %q", tc.name, c.MemoryBytes, tc.want, &log)
		}
	}
	for _, n := range []int64{-1, 512} {
		if err := (&Config{MemoryBytes: n}).checkMemory(); err == nil || !strings.Contains(err.Error(), "--memory-bytes") {
			t.Errorf("%d bytes: %v", n, err)
		}
	}
}
