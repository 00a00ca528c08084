package jsondoc_test

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/internal/jsondoc"
)

// These results are part of the stored format, as the vectors are.
func TestMergeKeepingArrays(t *testing.T) {
	const doc = `{"lines":[1,2],"none":[],"by":{"0":1},"text":"x","a/b~":{"0":{"tags": [3]}}}`
	for _, c := range []struct {
		name, patch string
		array       string // the pointer in the error; "" if the result is that of Merge
		member      uint32
	}{
		{"an element", `{"lines":{"0":{"picked":true}}}`, "/lines", 1},
		{"several elements", `{"text":"y","lines":{"1":5,"007":6}}`, "/lines", 2},
		{"the last element", `{"lines":{"-1":5}}`, "/lines", 1},
		{"the removal of an element", `{"lines":{"0":null}}`, "/lines", 1},
		{"another name that the result lacks", `{"lines":{"0":5,"note":null}}`, "/lines", 1},
		{"escapes", `{"l\u0069nes":{"\u0030":5}}`, "/lines", 1},
		{"an empty array", `{"none":{"0":5}}`, "/none", 1},
		{"a nested array", `{"by":{"1":2},"a/b~":{"0":{"tags":{"0":4}}}}`, "/a~1b~0/0/tags", 5},
		{"two arrays", `{"none":{"0":5},"lines":{"0":5}}`, "/lines", 3},
		{"a new array", `{"lines":[{"0":5}]}`, "", 0},
		{"a removal", `{"lines":null}`, "", 0},
		{"an empty object", `{"lines":{}}`, "", 0},
		{"another name too", `{"lines":{"0":5,"note":"x"}}`, "", 0},
		{"numeric names further down", `{"lines":{"by":{"0":5}}}`, "", 0},
		{"an empty name", `{"lines":{"":5}}`, "", 0},
		{"a sign alone", `{"lines":{"-":5}}`, "", 0},
		{"a fraction", `{"lines":{"1.5":5}}`, "", 0},
		{"a lone surrogate", `{"lines":{"\ud800":5}}`, "", 0},
		{"no array", `{"by":{"1":2},"text":{"0":1},"new":{"0":1}}`, "", 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			patch := []byte(c.patch)
			merged, err := jsondoc.Merge([]byte(doc), patch)
			if err != nil {
				t.Fatal(err)
			}
			got, err := jsondoc.MergeKeepingArrays([]byte(doc), patch)
			if c.array == "" {
				if err != nil || string(got) != string(merged) {
					t.Errorf("got %s, %v; want %s", got, err, merged)
				}
				return
			}
			refusal, ok := errors.AsType[*jsondoc.ArrayError](err)
			if !ok || refusal.Member != c.member {
				t.Fatalf("got %s, %#v; want an error about member %d", got, err, c.member)
			}
			if pointer := jsondoc.MemberPointer(patch, refusal.Member); pointer != c.array {
				t.Errorf("the pointer is %q, want %q", pointer, c.array)
			}
			if !jsondoc.HasNumericObject(patch) {
				t.Error("HasNumericObject is false")
			}
		})
	}
}

func TestInvalidDocumentIsReportedBeforeAnArray(t *testing.T) {
	if _, err := jsondoc.MergeKeepingArrays([]byte(`{"a":[],`), []byte(`{"a":{"0":1}}`)); !errors.Is(err, jsondoc.ErrNotJSON) {
		t.Errorf("got %v", err)
	}
}

func TestOrdinaryPatchHasNoNumericObject(t *testing.T) {
	for _, patch := range []string{`{}`, `{"0":1}`, `{"a":{"b":1,"0":2},"c":[{"0":1}]}`, `[`} {
		if jsondoc.HasNumericObject([]byte(patch)) {
			t.Errorf("%s has one", patch)
		}
	}
}
