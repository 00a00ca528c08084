package index_test

import (
	"cmp"
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/recipes/parcels/internal/index"
	"github.com/ringkv/ringkv/ring"
)

func TestFilesAreShortEnoughToCopy(t *testing.T) {
	for _, name := range []string{"index.go", "../../index.py"} {
		text, err := os.ReadFile(name)
		if lines := strings.Count(string(text), "\n"); err != nil || lines > 150 {
			t.Errorf("%s has %d lines, want at most 150: %v", name, lines, err)
		}
	}
}

// TestKeysKeepTheirFormat reads the same file as api/python/test_index.py. Users have stored such keys, so never change one.
func TestKeysKeepTheirFormat(t *testing.T) {
	var cases []struct {
		Text    *string
		Number  *int64
		Time    time.Time
		Encoded string
	}
	text, err := os.ReadFile("testdata/keys.json")
	if err := cmp.Or(err, json.Unmarshal(text, &cases)); err != nil || len(cases) == 0 {
		t.Fatal(err)
	}
	for _, c := range cases {
		var field any = c.Time
		if c.Number != nil {
			field = *c.Number
		}
		if c.Text != nil {
			field = *c.Text
			if got := index.Tag(*c.Text); got != "{"+c.Encoded+"}" {
				t.Errorf("the tag of %q is %s", field, got)
			}
		}
		if got, want := index.Key("x", field), "index/x/"+c.Encoded+"/"; got != want {
			t.Errorf("the key of %#v is %s, want %s", field, got, want)
		}
	}
}

func TestTextChangesNeitherShapeNorTag(t *testing.T) {
	text := rapid.OneOf(rapid.String(), rapid.StringOf(rapid.RuneFrom([]rune("/{}%2F+ \x00ö"))), rapid.Just("\xff"))
	seed.Check(t, func(t *rapid.T) {
		a, b, id := text.Draw(t, "a"), text.Draw(t, "b"), "7"+text.Draw(t, "id")
		key := index.Key(a, a, b) + index.Tag(id)
		if strings.Count(key, "/") != 4 || strings.Count(key, "{") != 1 || strings.Count(key, "}") != 1 || !ring.HasTag([]byte(key)) {
			t.Fatalf("the key is %q", key)
		}
		if a != b && (strings.HasPrefix(index.Key("x", a), index.Key("x", b)) || index.Tag(a) == index.Tag(b)) {
			t.Fatalf("a query for %q finds %q", b, a)
		}
	})
}

func TestNumbersAndTimesSortByValue(t *testing.T) {
	first, last := time.Date(1, 1, 1, 0, 0, 0, 0, time.UTC), time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
	times := rapid.Custom(func(t *rapid.T) time.Time {
		zone := time.FixedZone("", 1800*rapid.IntRange(-24, 28).Draw(t, "zone"))
		return time.UnixMicro(rapid.Int64Range(first.UnixMicro(), last.UnixMicro()).Draw(t, "µs")).In(zone)
	})
	seed.Check(t, func(t *rapid.T) {
		a, b := rapid.Int64().Draw(t, "a"), rapid.Int64().Draw(t, "b")
		if cmp.Compare(index.Key("x", a), index.Key("x", b)) != cmp.Compare(a, b) {
			t.Fatalf("%s and %s", index.Key("x", a), index.Key("x", b))
		}
		c, d := times.Draw(t, "c"), times.Draw(t, "d")
		if cmp.Compare(index.Key("x", c), index.Key("x", d)) != c.Compare(d) {
			t.Fatalf("%s and %s", index.Key("x", c), index.Key("x", d))
		}
	})
}

func TestOtherFieldsAreRefused(t *testing.T) {
	for _, field := range []any{1.5, true, nil, []byte("a"), uint64(1)} {
		t.Run("", func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Errorf("%#v was accepted", field)
				}
			}()
			index.Key("x", field)
		})
	}
}
