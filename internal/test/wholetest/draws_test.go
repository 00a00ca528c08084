//go:build unix

package wholetest

import (
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/seed"
)

// sharedDraws gives the callers of a crowd random numbers from the seed of their test.
type sharedDraws struct {
	mu  sync.Mutex // guards rng
	rng *rand.Rand
}

func newSharedDraws(t *testing.T) *sharedDraws { return &sharedDraws{rng: seed.Rand(t)} }

func (d *sharedDraws) perm(n int) []int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rng.Perm(n)
}

func (d *sharedDraws) pause(longest time.Duration) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return between(d.rng, 0, longest)
}
