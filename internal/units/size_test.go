package units_test

import (
	"math"
	"testing"

	"github.com/ringkv/ringkv/internal/units"
)

func TestFormatBytes(t *testing.T) {
	for bytes, want := range map[int64]string{
		0: "0 bytes", 999: "999 bytes", 1000: "1.0 kB", 9949: "9.9 kB", 9950: "10 kB", 999_499: "999 kB", 999_500: "1.0 MB",
		1 << 30: "1.1 GB", 2e12: "2.0 TB", math.MaxInt64: "9.2 EB",
	} {
		if got := units.FormatBytes(bytes); got != want {
			t.Errorf("%d: got %q, want %q", bytes, got, want)
		}
	}
}
