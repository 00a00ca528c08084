package jsondoc_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/jsondoc"
)

// FuzzFinder compares one pass for several pointers with a Lookup of each.
func FuzzFinder(f *testing.F) {
	for _, doc := range []string{
		`{"a":1,"b":{"c":[true,{"d":null}],"0":"x"}}`, ` { "b" : [ 1 , 2 ] , "a" : "" } `, `{"\u0061":2,"b":{"c":1,"c":2}}`, `{"a":1,"a":2,"b":3}`,
		`{"\ud800":1,"a/b":2}`, `[[1],2]`, `7`, ``, `{"a":}`, `{"b":{"c":[`, `{"a":1} x`, "{\"a\":\"\xff\"}",
		`{"a":1,"z":` + strings.Repeat("[", jsondoc.MaxDepth) + strings.Repeat("]", jsondoc.MaxDepth) + `}`,
	} {
		f.Add([]byte(doc), "/a /b /b/c /b/c/1/d /b/0 /a /0/0 /1 /a~1b")
	}
	var finder jsondoc.Finder // one for all documents, so that nothing may remain of the last one
	f.Fuzz(func(t *testing.T, doc []byte, text string) {
		var pointers []string
		var paths []jsondoc.Path
		for _, pointer := range strings.Fields(text) {
			if path, err := jsondoc.ParsePath(pointer); err == nil && len(paths) < jsondoc.MaxPaths {
				pointers, paths = append(pointers, pointer), append(paths, path)
			}
		}
		found := make([]jsondoc.Found, len(paths))
		err := finder.Find(doc, paths, found)
		if want := jsondoc.Check(doc); !errors.Is(err, want) {
			t.Fatalf("Find: %v, Check: %v", err, want)
		}
		for i := 0; err == nil && i < len(pointers); i++ {
			want, lookupErr := jsondoc.Lookup(doc, []byte(pointers[i]))
			repeated := errors.Is(lookupErr, jsondoc.ErrNotJSON)
			if found[i].Repeated != repeated || !repeated && !bytes.Equal(found[i].Token, want) {
				t.Errorf("%s: found %q, repeated: %t; Lookup gives %q, %v", pointers[i], found[i].Token, found[i].Repeated, want, lookupErr)
			}
		}
	})
}

// BenchmarkFinder finds three members of a record of 257 bytes, as a grouped total does.
func BenchmarkFinder(b *testing.B) {
	doc := []byte(`{"id":123456,"customer":"c012345","carrier":"hermes","state":"delivered","depot":"d07","created":"2025-03-27T17:36:41Z",` +
		`"price":123.45,"weight":12345,"to":{"street":"123 Harbour Road abcde","zip":"01234","city":"Town 123"},` +
		`"tracking":"0123456789abcdef01234567"}`)
	var paths []jsondoc.Path
	for _, pointer := range []string{"/carrier", "/state", "/price"} {
		path, _ := jsondoc.ParsePath(pointer)
		paths = append(paths, path)
	}
	var finder jsondoc.Finder
	found := make([]jsondoc.Found, len(paths))
	for b.Loop() {
		if err := finder.Find(doc, paths, found); err != nil {
			b.Fatal(err)
		}
	}
}
