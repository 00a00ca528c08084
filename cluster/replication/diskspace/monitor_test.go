package diskspace

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/worker"
)

func TestUsageHasHysteresis(t *testing.T) {
	const reserve = 64 << 20
	free := int64(4 * reserve)
	m, err := New("", reserve, func(string) (int64, error) { return free, nil })
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		free int64
		want worker.DiskUsage
	}{
		{4 * reserve, worker.Normal},
		{reserve, worker.Normal},
		{reserve - 1, worker.Low},
		{reserve + reserve/8 - 1, worker.Low},
		{reserve + reserve/8, worker.Normal},
		{reserve/2 - 1, worker.Tight},
		{reserve/2 + reserve/8 - 1, worker.Tight},
		{reserve/2 + reserve/8, worker.Low},
		{0, worker.Full},
		{reserve/4 + reserve/8 - 1, worker.Full},
		{reserve/4 + reserve/8, worker.Tight},
		{reserve / 4, worker.Tight},
		{4 * reserve, worker.Normal},
	} {
		free = step.free
		if err := m.Measure(); err != nil || m.Usage() != step.want {
			t.Errorf("%d bytes free: %v, want %v, %v", step.free, m.Usage(), step.want, err)
		}
	}
}
