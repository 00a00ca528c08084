package units_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/units"
)

// check wants for each text its value, or a part of its error after "!".
func check[T any](t *testing.T, parse func(string) (T, error), cases map[string]string) {
	t.Helper()
	for text, want := range cases {
		got, err := parse(text)
		message, fails := strings.CutPrefix(want, "!")
		if fails != (err != nil) || fails && !strings.Contains(err.Error(), message) || !fails && fmt.Sprint(got) != want {
			t.Errorf("%q: %v, %v; want %s", text, got, err, want)
		}
	}
}

func TestDuration(t *testing.T) {
	check(t, units.Duration, map[string]string{
		"0": "0s", "-1s": "-1s", "1h30m": "1h30m0s", "7d": "168h0m0s", "010d": "240h0m0s", "1d12h": "36h0m0s", "0.5D": "12h0m0s",
		"2 weeks": "336h0m0s", " 1 day 5 mins ": "24h5m0s", "1d500ms": "24h0m0.5s",
		"30": "!write 30s for seconds", "1M": "!minutes or months", "1.000d": "!thousands", "110000d": "!too large", "100000d100000d": "!too large",
		"": "!want a duration", "1d12": "!want a duration", "1y": "!want a duration", "-1d": "!want a duration", "1,5d": "!want a duration",
	})
}

func TestBytes(t *testing.T) {
	check(t, units.Bytes, map[string]string{
		"010": "10", "5B": "5", "2GiB": "2147483648", "2 gib": "2147483648", "512Mi": "536870912", "1.5GB": "1500000000", "0.1KiB": "102",
		"2G": "!write 2GiB (powers of 1,024) or 2GB", "512m": "!write 512MiB", "1.000MB": "!thousands", "9000000TiB": "!too large",
		"": "!want a number", "1.5": "!want a number", "1,5GB": "!want a number", "-1MB": "!want a number", "1GB1": "!want a number",
	})
}
