package jsondoc_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	jsonpatch "github.com/evanphx/json-patch/v5"

	"github.com/ringkv/ringkv/internal/jsondoc"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// generator writes objects from so few names that a patch often names the members of a document, in the same or another spelling.
type generator struct {
	*rand.Rand
	nullInArray bool // it has written a null member of an object inside an array
}

var (
	spellings = [][]string{{`"a"`, `"\u0061"`}, {`"b"`}, {`""`}, {`"/"`, `"\/"`}, {`"😀"`, `"\ud83d\uDE00"`}, {`"{\" "`}}
	scalars   = []string{"0", "-0", "1.50", "1E+400", "12345678901234567890123", "true", "false", `""`, `"a b"`, `"\u00E9<\n\\"`, `"null"`}
)

func (g *generator) pick(from ...string) string { return from[g.IntN(len(from))] }

func (g *generator) pad(token string) string {
	return g.pick("", "", "", " ", "\r\n\t") + token + g.pick("", "", "", " ")
}

func (g *generator) object(levels int, inArray bool) string {
	var members []string
	for _, i := range g.Perm(len(spellings))[:g.IntN(5)] {
		value := g.value(levels-1, inArray)
		g.nullInArray = g.nullInArray || inArray && value == "null"
		members = append(members, g.pad(g.pick(spellings[i]...))+":"+g.pad(value))
	}
	return "{" + g.pad(strings.Join(members, ",")) + "}"
}

func (g *generator) value(levels int, inArray bool) string {
	switch n := g.IntN(10); {
	case n < 4 && levels > 0:
		return g.object(levels, inArray)
	case n == 4 && levels > 0:
		var elements []string
		for range g.IntN(3) {
			elements = append(elements, g.pad(g.value(levels-1, true)))
		}
		return "[" + g.pad(strings.Join(elements, ",")) + "]"
	case n >= 8:
		return "null"
	}
	return g.pick(scalars...)
}

func decode(t *testing.T, text []byte) (value any) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return value
}

// The library deviates from RFC 7396 in one way: it can drop the null members of objects inside the arrays of a patch. Such patches do not
// count here. The vectors and the model cover them.
func TestMergeAgreesWithLibrary(t *testing.T) {
	g := generator{Rand: seed.Rand(t)}
	for left := tier.Pick(5_000, 100_000); left > 0; {
		doc := []byte(g.object(3, false))
		g.nullInArray = false
		patch := []byte(g.object(3, false))
		if g.nullInArray {
			continue
		}
		left--
		got, err := jsondoc.Merge(doc, patch)
		want, libraryErr := jsonpatch.MergePatch(doc, patch)
		if err != nil || libraryErr != nil || !reflect.DeepEqual(decode(t, got), decode(t, want)) {
			t.Fatalf("%s patched with %s\ngot  %s, %v\nwant %s, %v", doc, patch, got, err, want, libraryErr)
		}
		checkUntouched(t, compact(string(doc)), compact(string(patch)), string(got))
	}
}

// checkUntouched checks that the members that a patch does not name are in the result with their bytes and in their order, at all levels.
func checkUntouched(t *testing.T, doc, patch, result string) {
	changes, rest := split(patch), split(result)
	for _, member := range split(doc) {
		found := named(changes, member.name)
		if len(found) > 0 && changes[found[0]].value == "null" {
			continue
		}
		if len(rest) == 0 || rest[0].name != member.name || len(found) == 0 && rest[0].value != member.value {
			t.Fatalf("%s patched with %s is %s: the member %s has moved or changed", doc, patch, result, member.name)
		}
		if len(found) > 0 && member.value[0] == '{' && changes[found[0]].value[0] == '{' {
			checkUntouched(t, member.value, changes[found[0]].value, rest[0].value)
		}
		rest = rest[1:]
	}
}

func TestMergeAgreesWithModel(t *testing.T) {
	g := generator{Rand: seed.Rand(t)}
	for range 2_000 {
		doc, patch := g.pad(g.object(4, false)), g.pad(g.object(4, false))
		agree(t, doc+" patched with "+patch, outcome(jsondoc.Merge([]byte(doc), []byte(patch))), modelMerge(doc, patch))
	}
}

// repeat returns n items between two brackets. The format receives the number of each item, unless it has no verb.
func repeat(open, format string, n int, closer string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = format
		if strings.Contains(format, "%") {
			items[i] = fmt.Sprintf(format, i)
		}
	}
	return open + strings.Join(items, ",") + closer
}

func TestMergeOfManyMembers(t *testing.T) {
	const n = 100_000
	doc := repeat("{", `"%d":{"a":1,"b":2}`, n, "}")
	patch := repeat(`{"new":0,`, `"%d":{"c":3,"a":null}`, n, "}")
	if outcome(jsondoc.Merge([]byte(doc), []byte(patch))) != repeat("{", `"%d":{"b":2,"c":3}`, n, `,"new":0}`) {
		t.Error("wrong result")
	}
}
