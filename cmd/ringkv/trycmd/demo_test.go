package trycmd

import (
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/demo"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

func TestDemoLineWidth(t *testing.T) {
	for _, n := range []int64{0, 777, 99_999, 12_345_678_901} {
		line := demoLine("delivery", 0.5, demo.Tally{Committed: n, Refused: n, Conflicts: n, Unknown: n, Failed: n})
		if len(line) >= output.Width {
			t.Errorf("%d columns: %s", len(line), line)
		}
	}
}
