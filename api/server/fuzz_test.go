package server

import (
	"bytes"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

// FuzzKeyPath shows that the key in a path is decoded exactly once.
func FuzzKeyPath(f *testing.F) {
	for _, seed := range []string{"a", "a/../b", "//", "%2F", "%252F", "%00", "%ff%fe", "\xff", "..", "a/", "+", "a%20b?x=%2F", "%", "%zz", ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, rest string) {
		u, err := url.ParseRequestURI(keyPrefix + rest)
		if err != nil {
			return // net/http answers 400
		}
		escaped, _, _ := strings.Cut(rest, "?")
		want, err := url.PathUnescape(escaped)
		if err != nil {
			t.Fatalf("%q was parsed though its escapes are broken", rest)
		}
		key, err := keyOf(u, keyPrefix, 3)
		if fits := len(want) >= 1 && len(want) <= api.MaxKeyBytes; (err == nil) != fits {
			t.Fatalf("%d bytes: %v", len(want), err)
		}
		if err == nil && (string(key) != want || cap(key)-len(key) < 3) {
			t.Fatalf("%q became %q with %d bytes of room", rest, key, cap(key)-len(key))
		}
	})
}

// FuzzQuery compares the results with the standard library, which also accepts unknown and repeated parameters.
func FuzzQuery(f *testing.F) {
	for _, seed := range []string{"", "limit=5", "prefix=%ff&start=a+b", "limit=1&limit=2", "x=1", "&&prefix=&", "prefix=%2", "%70refix=a", "=", "start==", "end=a%26b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		q := parseQuery(raw, listParams)
		err := q.err
		want, wantErr := url.ParseQuery(raw)
		if wantErr != nil && !strings.Contains(raw, ";") {
			if err == nil {
				t.Fatalf("%q was taken, though %v", raw, wantErr)
			}
			return
		}
		if err != nil {
			return
		}
		for _, name := range listParams {
			if got := q.get(name); !strings.Contains(raw, ";") && (got != want.Get(name) || len(want[name]) > 1) {
				t.Fatalf("%q: %s is %q, want %q", raw, name, got, want[name])
			}
		}
		_, _ = parseListing(raw, false)
		_, _, _ = parsePut(raw, 0)
	})
}

// FuzzTagList shows that every accepted list has the same meaning in its canonical form.
func FuzzTagList(f *testing.F) {
	for _, seed := range []string{`"1"`, `"1", "2"`, `W/"1"`, `*`, `, ,"1",`, `""`, `"a,b"`, `"1" "2"`, `*,*`, `"`, `W/`, "\"\xff\"", "\"1\"\t,\t\"2\""} {
		f.Add(seed, "")
		f.Add(seed, `"3"`)
	}
	f.Fuzz(func(t *testing.T, first, second string) {
		lines := []string{first}
		if second != "" {
			lines = append(lines, second)
		}
		list, err := parseTagList(http.Header{api.HeaderIfMatch: lines}, api.HeaderIfMatch)
		joined, joinedErr := parseTagList(http.Header{api.HeaderIfMatch: {strings.Join(lines, ", ")}}, api.HeaderIfMatch)
		if (err == nil) != (joinedErr == nil) {
			t.Fatalf("%q: %v, joined: %v", lines, err, joinedErr)
		}
		if err != nil {
			return
		}
		again, err := parseTagList(http.Header{api.HeaderIfMatch: {write(list)}}, api.HeaderIfMatch)
		if err != nil || write(again) != write(list) || write(joined) != write(list) {
			t.Fatalf("%q became %q, then %q (%v)", lines, write(list), write(again), err)
		}
		for _, v := range list.versions(false) {
			if v < 1 || api.Version(v) > api.MaxVersion {
				t.Fatalf("%q names version %d", lines, v)
			}
		}
	})
}

// write returns l in canonical form.
func write(l tagList) string {
	if l.any {
		return "*"
	}
	var parts []string
	for _, tag := range l.tags {
		prefix := ""
		if tag.weak {
			prefix = "W/"
		}
		parts = append(parts, prefix+`"`+tag.opaque+`"`)
	}
	return strings.Join(parts, ", ")
}

// FuzzCursor shows that only cursors written by encode are accepted.
func FuzzCursor(f *testing.F) {
	for _, c := range []cursor{{}, {prefix: "a/", position: []byte("a/1")}, {start: "\x00", end: "\xff", keysOnly: true, position: []byte("k\x00")}} {
		f.Add(c.encode())
	}
	f.Add("")
	f.Add("AAAA")
	f.Fuzz(func(t *testing.T, text string) {
		c, err := decodeCursor(text)
		if err == nil && c.encode() != text {
			t.Fatalf("%q decodes, but is written %q", text, c.encode())
		}
	})
}

// FuzzCursorRoundTrip shows that decoding returns the encoded cursor, and that its bounds match its query.
func FuzzCursorRoundTrip(f *testing.F) {
	f.Add("a/", "a/1", "b", true, []byte("a/2"), "a/3")
	f.Add("\xff\xff", "", "", false, []byte{}, "\xff\xff\x00")
	f.Fuzz(func(t *testing.T, prefix, start, end string, keysOnly bool, position []byte, key string) {
		if max(len(prefix), len(start), len(end), len(position)-1) > api.MaxKeyBytes {
			return
		}
		c := cursor{prefix: prefix, start: start, end: end, keysOnly: keysOnly, position: position}
		d, err := decodeCursor(c.encode())
		if err != nil {
			t.Fatal(err)
		}
		if d.prefix != prefix || d.start != start || d.end != end || d.keysOnly != keysOnly || !bytes.Equal(d.position, position) {
			t.Fatalf("%+v became %+v", c, d)
		}
		low, high := d.bounds()
		inside := key >= string(low) && (high == nil || key < string(high))
		wanted := strings.HasPrefix(key, prefix) && key >= start && (end == "" || key < end) && key >= string(position)
		if inside != wanted {
			t.Fatalf("key %q: inside %v, wanted %v by %+v", key, inside, wanted, c)
		}
	})
}

// FuzzQueryCursor shows that decode returns what was encoded, and refuses that text with any other character at one place.
func FuzzQueryCursor(f *testing.F) {
	f.Add(uint64(1), []byte{1}, []byte{3}, []byte("\x02a\x00\x01key"), true, false, uint(0), byte('A'))
	f.Add(uint64(1<<64-1), []byte{}, bytes.Repeat([]byte{0xff}, 3000), []byte{}, false, true, uint(9), byte('\n'))
	f.Fuzz(func(t *testing.T, id uint64, low, high, position []byte, keysOnly, reverse bool, at uint, char byte) {
		c := queryCursor{index: fieldindex.ID(id), low: low, high: high, position: position, keysOnly: keysOnly, reverse: reverse}
		text := c.encode()
		var d queryCursor
		if valid := id != 0 && len(text) <= maxQueryCursorBytes; d.decode(text) != valid || valid && fmt.Sprint(d) != fmt.Sprint(c) {
			t.Fatalf("%+v became %+v", c, d)
		}
		changed := []byte(text)
		changed[at%uint(len(changed))] = char
		if string(changed) != text && d.decode(string(changed)) {
			t.Fatalf("%q is accepted in place of %q", changed, text)
		}
	})
}

// FuzzQueryCursorText shows that decode survives any text, and accepts none that is the cursor of a listing too.
func FuzzQueryCursorText(f *testing.F) {
	for _, seed := range []string{"", "AAAA", "gQAAAAAAAAAAAf____8P", (&queryCursor{index: 1}).encode(), new(cursor).encode()} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := decodeCursor(text); new(queryCursor).decode(text) && err == nil {
			t.Fatalf("%q is a cursor of both kinds", text)
		}
	})
}
