package fieldindex_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/fieldindex"
)

// wantInputError checks that err blames a place, and says all of the words.
func wantInputError(t *testing.T, err error, where string, words ...string) {
	t.Helper()
	e, ok := errors.AsType[*fieldindex.InputError](err)
	if !ok || !strings.HasPrefix(e.Where, where) {
		t.Errorf("got %v, want an error about %s", err, where)
		return
	}
	for _, word := range words {
		if !strings.Contains(e.Detail, word) {
			t.Errorf("%q does not say %q", e, word)
		}
	}
}

func TestShortFormOfFields(t *testing.T) {
	for short, want := range map[string]fieldindex.Field{
		"/a":             {Pointer: "/a", Type: fieldindex.Text},
		"/a:time":        {Pointer: "/a", Type: fieldindex.Time},
		"/dc:title:text": {Pointer: "/dc:title", Type: fieldindex.Text},
		"/dc:book/title": {Pointer: "/dc:book/title", Type: fieldindex.Text},
		"/dc:time:text":  {Pointer: "/dc:time", Type: fieldindex.Text},
	} {
		if got, err := fieldindex.ParseField(short, fieldindex.Text); err != nil || got != want || got.String() != short {
			t.Errorf("%s: %#v, which prints as %s: %v", short, got, got, err)
		}
	}
	if _, err := fieldindex.ParseField("/due:tiem", fieldindex.Text); err == nil || !strings.Contains(err.Error(), "/due:tiem:text") {
		t.Errorf("a misspelled type: %v", err)
	}
}

func TestBadDefinitions(t *testing.T) {
	one := []fieldindex.Field{{Pointer: "/a", Type: fieldindex.Text}}
	for _, tt := range []struct {
		d           fieldindex.Definition
		where, word string
	}{
		{fieldindex.Definition{Fields: one}, "the index name", "begin with a letter"},
		{fieldindex.Definition{Name: "1a", Fields: one}, "the index name", "begin with a letter"},
		{fieldindex.Definition{Name: "aé", Fields: one}, "the index name", "letters"},
		{fieldindex.Definition{Name: strings.Repeat("a", 65), Fields: one}, "the index name", "64"},
		{fieldindex.Definition{Name: "a", Prefix: make([]byte, 1025), Fields: one}, "/prefix", "1024"},
		{fieldindex.Definition{Name: "a"}, "/fields", "1 to 4"},
		{fieldindex.Definition{Name: "a", Fields: make([]fieldindex.Field, 5)}, "/fields", "1 to 4"},
		{fieldindex.Definition{Name: "a", Fields: []fieldindex.Field{{Pointer: "a.b", Type: fieldindex.Text}}}, "/fields/0/field", `write "/a/b"`},
		{fieldindex.Definition{Name: "a", Fields: []fieldindex.Field{one[0], {Pointer: "/b", Type: "int"}}}, "/fields/1/type", "number"},
	} {
		_, err := fieldindex.New(1, tt.d)
		wantInputError(t, err, tt.where, tt.word)
	}
}

func TestBadQueries(t *testing.T) {
	x := newIndex(t, "x", "", "/seller", "/total:number")
	values := func(texts ...string) (all [][]byte) {
		for _, text := range texts {
			all = append(all, []byte(text))
		}
		return all
	}
	const secret = "s3cret"
	for _, tt := range []struct {
		q     fieldindex.Query
		where string
		words []string
	}{
		{fieldindex.Query{Equal: values(`7`)}, "/equal/0", []string{"/seller", "text"}},
		{fieldindex.Query{Equal: values(`"a"`, `"`+secret+`"`)}, "/equal/1", []string{"/total", "number"}},
		{fieldindex.Query{Equal: values(secret)}, "/equal/0", []string{"JSON string"}},
		{fieldindex.Query{Equal: values(``)}, "/equal/0", []string{"JSON string"}},
		{fieldindex.Query{Equal: values(`"a"`, `1`, `1`)}, "/equal", []string{"3 values", "/total:number"}},
		{fieldindex.Query{Equal: values(`"a"`, `1`), End: []byte(`1`)}, "/end", []string{"leave one value out"}},
		{fieldindex.Query{Start: []byte(`null`)}, "/start", []string{"/seller", "text", "null"}},
		{fieldindex.Query{End: []byte(`"` + strings.Repeat(secret, 43) + `"`)}, "/end", []string{"/seller", "258", "256"}},
		{fieldindex.Query{Misfits: true, Equal: values(`"a"`)}, "/misfits", []string{"equal"}},
	} {
		_, _, err := x.Bounds(tt.q)
		wantInputError(t, err, tt.where, tt.words...)
		if strings.Contains(fmt.Sprint(err), secret) {
			t.Errorf("%v shows a value", err)
		}
	}
}

func mustAdd(t *testing.T, s fieldindex.Set, x *fieldindex.Index) fieldindex.Set {
	t.Helper()
	s, changed, err := s.Add(x)
	if err != nil || !changed {
		t.Fatalf("add %s: changed: %t, %v", x.Name, changed, err)
	}
	return s
}

func TestLimitsOfASet(t *testing.T) {
	var s fieldindex.Set
	for i := range fieldindex.MaxCovering {
		s = mustAdd(t, s, newIndex(t, fmt.Sprint("nested", i), "a/"+strings.Repeat("b", i), "/f"))
	}
	for _, prefix := range []string{"", "a/bb", "a/bbbbbbbc"} { // above, among and below the others
		_, _, err := s.Add(newIndex(t, "ninth", prefix, "/f"))
		wantInputError(t, err, "the index ninth", "nested7", "drop one")
	}
	for i := len(s.Indexes); i < fieldindex.MaxIndexes; i++ {
		s = mustAdd(t, s, newIndex(t, fmt.Sprint("beside", i), fmt.Sprintf("a/c%02d", i), "/f"))
	}
	_, _, err := s.Add(newIndex(t, "last", "z", "/f"))
	wantInputError(t, err, "the index last", "64")
	if _, changed, err := s.Add(newIndex(t, "nested0", "a/", "/f")); changed || err != nil {
		t.Errorf("the same definition in a full set: changed: %t, %v", changed, err)
	}
	if _, _, err := s.Add(newIndex(t, "nested0", "a/", "/f:time")); !errors.Is(err, fieldindex.ErrExists) {
		t.Errorf("another definition: %v", err)
	}
}

// TestStoredSet holds the format of the metadata group's key.
func TestStoredSet(t *testing.T) {
	due := newIndex(t, "due", "\xff/", "/due:time")
	before := mustAdd(t, mustAdd(t, fieldindex.Set{}, newIndex(t, "old", "", "/a")), due)
	s, _ := before.Drop("old")
	s, _ = s.WithReady(due.ID)
	const want = `{"indexes":[{"name":"due","prefix_b64":"/y8=","fields":[{"field":"/due","type":"time"}],"id":3979619,"ready":true}],"dropped":["old"]}`
	if value, err := s.Encode(); string(value) != want || err != nil {
		t.Errorf("encoded as %s, %v", value, err)
	}
	got, err := fieldindex.DecodeSet([]byte(want), 9)
	if err != nil || got.Version != 9 || !got.WithID(due.ID).Equal(&due.Definition) || !got.HasBeenReady(due.ID) || !got.WasDropped("old") {
		t.Errorf("decoded as %+v, %v", got, err)
	}
	if before.Named("old") == nil || before.HasBeenReady(due.ID) || before.WasDropped("old") {
		t.Errorf("the changes have reached the set from which they were made: %+v", before)
	}
}
