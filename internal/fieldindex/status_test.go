package fieldindex_test

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/fieldindex"
)

func TestSecondsLog(t *testing.T) {
	var log fieldindex.SecondsLog
	for _, ms := range []time.Duration{100_100, 100_900, 102_000} {
		log = log.With(ms * time.Millisecond)
	}
	for _, c := range []struct {
		at, total time.Duration
		justNow   bool
	}{{102, 2, true}, {103, 2, true}, {104, 2, false}, {131, 2, false}, {132, 1, false}, {134, 0, false}, {1e9, 0, false}} {
		if s := log.At(c.at * time.Second); s.Total() != c.total*time.Second || s.JustNow() != c.justNow {
			t.Errorf("at %d s the set is %b", c.at, s)
		}
	}
}
