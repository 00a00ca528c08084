package serve

import "testing"

func TestHeadroomGrowsWithCoresAndMemory(t *testing.T) {
	for _, c := range []struct {
		cores           int
		memory, wantMiB int64
	}{
		{1, 16 << 30, 64}, {2, 16 << 30, 64}, {8, 16 << 30, 256}, {64, 64 << 30, 2048}, {64, 2 << 30, 256}, {64, 512 << 20, 64},
	} {
		if got := heapHeadroom(c.cores, c.memory); got != c.wantMiB<<20 {
			t.Errorf("%d cores and %d MiB: %d MiB, want %d MiB", c.cores, c.memory>>20, got>>20, c.wantMiB)
		}
	}
}

func TestGCPercent(t *testing.T) {
	const headroom = 64 << 20
	for _, c := range []struct {
		live int64
		want int
	}{
		{0, 100}, {4 << 20, 100}, {headroom, 100}, {2 * headroom, 50}, {4 * headroom, 20}, {3 * headroom, 30}, {64 * headroom, 20},
	} {
		if got := gcPercent(c.live, headroom); got != c.want {
			t.Errorf("%d MiB alive: %d %%, want %d %%", c.live>>20, got, c.want)
		}
	}
}

func TestOnlyGOGCTurnsTheTunerOff(t *testing.T) {
	for env, want := range map[string]bool{"GOGC=50": true, "GOMEMLIMIT=1GiB": false, "GOGCX=1": false, "PATH=GOGC=": false} {
		if got := gcPercentIsSet([]string{"HOME=/", env}); got != want {
			t.Errorf("%s: %t", env, got)
		}
	}
}
