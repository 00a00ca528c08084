// Package seed decides which cases the random tests draw. Every run draws the same cases, unless the environment variable TEST_SEED
// has a number from 1 to 4294967295. Each number selects its own range of a billion seeds, and 0 selects the fixed ones.
//
// A seed repeats the draws of a test. It does not repeat the order of goroutines, or the draws of the product.
//
// The functions that take a test fail it if TEST_SEED is malformed, so the test's own goroutine must call them. They read the variable
// while the test runs, because the cache of go test notices it only then.
package seed

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
)

// variable lacks the prefix RINGKV_, because nodes that a test starts would take it for a setting.
const variable = "TEST_SEED"

// span is the number of seeds that belong to one value of TEST_SEED. As a power of ten, it leaves that value readable in each seed.
const span = 1_000_000_000

// Base returns the seed of the run: 0 for the fixed seeds, and otherwise TEST_SEED times a billion. A test adds numbers below a billion
// to it, so runs with different values of TEST_SEED share no seed.
func Base(t testing.TB) uint64 {
	t.Helper()
	text := os.Getenv(variable)
	if text == "" {
		return 0
	}
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		t.Fatalf("%s=%q: want a decimal number from 0 to %d", variable, text, uint32(math.MaxUint32))
	}
	return n * span
}

// NewBase is Base for a search that a flag such as -runs asks for. Without TEST_SEED it returns a random base, which the test must print.
func NewBase(t testing.TB) uint64 {
	t.Helper()
	if os.Getenv(variable) != "" {
		return Base(t)
	}
	return (1 + rand.Uint64N(math.MaxUint32)) * span
}

// Series returns n consecutive seeds, from Base on.
func Series(t testing.TB, n int) iter.Seq[uint64] {
	t.Helper()
	base := Base(t)
	return func(yield func(uint64) bool) {
		for i := range uint64(n) {
			if !yield(base + i) {
				return
			}
		}
	}
}

// Flag defines a flag for the seed of a test. The returned function gives the flag's value, or Base plus 1 if the flag is not given.
func Flag(name, usage string) func(testing.TB) uint64 {
	value := flag.Uint64(name, 1, usage)
	return func(t testing.TB) uint64 {
		t.Helper()
		if given(name) {
			return *value
		}
		return Base(t) + *value
	}
}

// given reports whether a flag was set.
func given(name string) bool {
	found := false
	flag.Visit(func(f *flag.Flag) {
		found = found || f.Name == name
	})
	return found
}

// Rand returns New(Base(t), t.Name()). Each call begins the same sequence again, so a test calls it once and passes the generator on.
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	return New(Base(t), t.Name())
}

// New returns a generator whose sequence depends only on a seed and a name. It is safe for concurrent use, but then the scheduler
// decides which goroutine gets which number.
func New(seed uint64, name string) *rand.Rand {
	key := sha256.Sum256(fmt.Appendf(nil, "%d %s", seed, name))
	return rand.New(&lockedSource{source: rand.NewChaCha8(key)})
}

// N is rand.N with a generator: it returns a number, such as a duration, from 0 to n-1. It panics unless n is positive.
func N[Int ~int | ~int64](rng *rand.Rand, n Int) Int {
	return Int(rng.Int64N(int64(n)))
}

// lockedSource makes a rand.Rand safe for concurrent use, because that has no state but its source.
type lockedSource struct {
	mu     sync.Mutex // guards source
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
