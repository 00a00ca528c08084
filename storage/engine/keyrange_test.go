package engine

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
)

func TestAgainstSetsOfKeys(t *testing.T) {
	keys := [][]byte{nil, []byte("a"), []byte("a\x00"), []byte("ab"), []byte("b"), []byte("c")}
	bound := rapid.SampledFrom(keys)
	ranges := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) KeyRange {
		return KeyRange{Start: bound.Draw(t, "start"), End: bound.Draw(t, "end")}
	}), 0, 3)
	seed.Check(t, func(t *rapid.T) {
		a, b, one := ranges.Draw(t, "a"), ranges.Draw(t, "b"), bound.Draw(t, "one")
		both := Intersect(a, b...)
		for _, key := range keys {
			if InAny(both, key) != (InAny(a, key) && InAny(b, key)) {
				t.Fatalf("the intersection %q is wrong at %q", both, key)
			}
			if InAny([]KeyRange{OnlyKey(one)}, key) != bytes.Equal(key, one) {
				t.Fatalf("the range %q is wrong at %q", OnlyKey(one), key)
			}
		}
	})
}
