package keycmd

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/test/seed"
)

// The counter must agree with a map of all parts, although it forgets most of them.
func TestLargestPartsAreExactWithBoundedMemory(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		prefix := rapid.SampledFrom([]string{"", "a", "a/", "a:b"}).Draw(t, "prefix")
		sizes := rapid.MapOfN(rapid.StringMatching(`[ab.0/:]{1,4}`), rapid.IntRange(0, 50), 0, 200).Draw(t, "sizes")
		counter := partCounter{prefix: prefix, limit: rapid.IntRange(1, 5).Draw(t, "limit")}
		nextPart := regexp.MustCompile(`^[^/:]*[/:]?`)
		all := map[string]keyPart{}
		for _, rest := range slices.Sorted(maps.Keys(sizes)) {
			counter.add(prefix+rest, sizes[rest])
			if len(counter.parts) > 2*counter.limit {
				t.Fatalf("the counter keeps %d parts for a limit of %d", len(counter.parts), counter.limit)
			}
			name := prefix + nextPart.FindString(rest)
			all[name] = keyPart{name, keyUsage{all[name].Keys + 1, all[name].Bytes + int64(len(prefix+rest)+sizes[rest])}}
		}
		want := slices.SortedFunc(maps.Values(all), func(a, b keyPart) int {
			return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), strings.Compare(a.name, b.name))
		})
		shown := min(counter.limit, len(want))
		var wantOthers otherParts
		for _, p := range want[shown:] {
			wantOthers = otherParts{wantOthers.Parts + 1, keyUsage{wantOthers.Keys + p.Keys, wantOthers.Bytes + p.Bytes}}
		}
		if got, others := counter.result(); !slices.Equal(got, want[:shown]) || others != wantOthers {
			t.Fatalf("got %v and %v, want %v and %v", got, others, want[:shown], wantOthers)
		}
	})
}

func TestNamesOfPartsStayText(t *testing.T) {
	parts := []keyPart{{"\x1b[2J/", keyUsage{1, 9}}, {"a\tb\n\u202e:", keyUsage{1, 8}}, {"\xff/", keyUsage{1, 3}}}
	total := keyUsage{3, 20}
	const wantTable = `SIZE      SHARE  KEYS  PREFIX
9 bytes   45%    1     "\x1b[2J/"
8 bytes   40%    1     "a\tb\n\u202e:"
3 bytes   15%    1     "\xff/"
20 bytes  100%   3     (total)
`
	if got := duTable(parts, otherParts{}, total); got != wantTable {
		t.Errorf("got\n%swant\n%s", got, wantTable)
	}
	var text strings.Builder
	const want = `{"prefix_b64":"/y8=","keys":1,"bytes":3}`
	if err := cli.WriteJSON(&text, duJSON(parts, otherParts{}, total, nil)); err != nil || !strings.Contains(text.String(), want) {
		t.Errorf("got %s, %v; want a part %s", &text, err, want)
	}
}
