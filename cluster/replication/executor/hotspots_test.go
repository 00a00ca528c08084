package executor

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// BenchmarkSampler measures what hot spots cost each read.
func BenchmarkSampler(b *testing.B) {
	e := New(Config{Tick: time.Second, StartTime: time.Now()})
	key := []byte("user/12345678/cart")
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			e.samples.read(0, key)
		}
	})
}

func TestKeysOfTheMetadataAreNotSampled(t *testing.T) {
	s := sampler{now: func() time.Duration { return time.Second }}
	for range 2000 {
		s.read(ring.MetaPartition, []byte("token"))
		s.read(0, []byte("stock"))
	}
	if got := s.log.Top(time.Second, hotWindow, 1, 5); len(got) != 1 || string(got[0].Key) != "stock" {
		t.Errorf("sampled %v, want only the key of a client", got)
	}
}
