package seed_test

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
)

var seedOf = seed.Flag("seed", "seed of TestDraws")

func TestSeries(t *testing.T) {
	for value, want := range map[string][]uint64{
		"":           {0, 1},
		"0":          {0, 1},
		"7":          {7_000_000_000, 7_000_000_001},
		"4294967295": {4_294_967_295_000_000_000, 4_294_967_295_000_000_001},
	} {
		t.Setenv("TEST_SEED", value)
		if got := slices.Collect(seed.Series(t, 2)); !slices.Equal(got, want) {
			t.Errorf("TEST_SEED=%s: got %d, want %d", value, got, want)
		}
	}
}

func TestNewBase(t *testing.T) {
	t.Setenv("TEST_SEED", "")
	if seed.NewBase(t) == 0 {
		t.Error("without TEST_SEED, a search has the fixed seeds")
	}
	t.Setenv("TEST_SEED", "7")
	if got := seed.NewBase(t); got != seed.Base(t) {
		t.Errorf("with TEST_SEED=7, a search has the base %d", got)
	}
}

func TestGeneratorsDifferByName(t *testing.T) {
	if seed.New(1, "a").Uint64() == seed.New(1, "b").Uint64() {
		t.Error("two names give the same number")
	}
}

// Goroutines that share a generator together draw the numbers that one would draw alone.
func TestConcurrentDraws(t *testing.T) {
	shared, alone := seed.Rand(t), seed.Rand(t)
	got, want := make([]uint64, 100), make([]uint64, 100)
	var wg sync.WaitGroup
	for i := range got {
		wg.Go(func() { got[i] = shared.Uint64() })
		want[i] = alone.Uint64()
	}
	wg.Wait()
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("got %d, want %d", got, want)
	}
}

// TestDraws logs draws for the tests that run it in a process of its own.
func TestDraws(t *testing.T) {
	t.Log("flag:", seedOf(t))
	t.Log("rand:", seed.Rand(t).Uint64())
	var cases []uint64
	seed.Check(t, func(t *rapid.T) {
		cases = append(cases, rapid.Uint64().Draw(t, "n"))
	})
	t.Log("rapid:", cases)
}

// runDraws runs TestDraws with a value of TEST_SEED, and returns its output.
func runDraws(t *testing.T, value string, flags ...string) (string, error) {
	child := exec.CommandContext(t.Context(), os.Args[0], append(flags, "-test.run=^TestDraws$", "-test.v")...)
	child.Env = append(os.Environ(), "TEST_SEED="+value, "RAPID_SEED=0")
	out, err := child.CombinedOutput()
	return string(out), err
}

// drawn returns what TestDraws logs for one source.
func drawn(t *testing.T, source, value string, flags ...string) string {
	t.Helper()
	out, err := runDraws(t, value, flags...)
	line := regexp.MustCompile(source + ": .*").FindString(out)
	if err != nil || line == "" {
		t.Fatalf("%v\n%s", err, out)
	}
	return line
}

func TestVariableDecidesTheDraws(t *testing.T) {
	for _, source := range []string{"flag", "rand", "rapid"} {
		t.Run(source, func(t *testing.T) {
			fixed := drawn(t, source, "")
			if again := drawn(t, source, ""); again != fixed {
				t.Errorf("two runs without TEST_SEED differ:\n%s\n%s", fixed, again)
			}
			if drawn(t, source, "1") == fixed {
				t.Errorf("TEST_SEED=1 changes nothing: %s", fixed)
			}
		})
	}
}

func TestFlagsOverrideTheVariable(t *testing.T) {
	for source, flag := range map[string]string{"flag": "-seed=5", "rapid": "-rapid.seed=5"} {
		t.Run(source, func(t *testing.T) {
			a, b := drawn(t, source, "1", flag), drawn(t, source, "2", flag)
			if a != b {
				t.Errorf("two runs with %s differ:\n%s\n%s", flag, a, b)
			}
		})
	}
}

func TestMalformedVariable(t *testing.T) {
	for _, value := range []string{"x", "-1", "1.5", "4294967296"} {
		out, err := runDraws(t, value)
		want := fmt.Sprintf("TEST_SEED=%q: want a decimal number from 0 to 4294967295", value)
		if err == nil || !strings.Contains(out, want) {
			t.Errorf("TEST_SEED=%s: %v\n%s", value, err, out)
		}
	}
}
