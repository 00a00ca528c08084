package balancer

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/leaders"
)

func TestFsyncFloorFollowsTheDiskButNotTheLoad(t *testing.T) {
	var f fsyncFloor
	for _, step := range []struct {
		what           string
		at, took, want time.Duration
	}{
		{"the first", 0, 2, 2},
		{"a faster one", 0, 1, 1},
		{"a single slow one", 0, 50, 1},
		{"a usual one", 0, 2, 1},
		{"the disk becomes slow", 0, 30, 1},
		{"and stays so", 0, 20, 20},
		{"load", time.Second, 90, 20},
		{"more load", time.Second, 90, 20},
		{"slower still after the pause", risePause, 100, 90},
		{"fast again", risePause, 1, 1},
	} {
		f.add(step.took, step.at)
		if f.value != step.want {
			t.Errorf("%s: the floor is %d, want %d", step.what, f.value, step.want)
		}
	}
}

func TestSickDiskDoesNotCountAsTheSlowest(t *testing.T) {
	b := New(Config{Now: func() time.Duration { return 0 }})
	b.Fsync(time.Millisecond)
	b.fsyncs[2] = heardFsync{took: 20 * time.Millisecond}
	b.fsyncs[3] = heardFsync{took: time.Second}
	b.sick = []leaders.Verdict{{Node: 3}}
	if got := b.SlowestFsync(); got != 20*time.Millisecond {
		t.Errorf("the slowest fsync takes %v", got)
	}
}
