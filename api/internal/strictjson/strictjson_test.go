package strictjson_test

import (
	"encoding/json"
	"errors"
	"math"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// shape reads {"list":[{"text":string,"n":int,"flag":bool}…],"a/b~c":string} and returns what it met, in order.
func shape(text string) (string, error) {
	var out strings.Builder
	s := strictjson.New([]byte(text))
	_, err := s.Object([]string{"list", "a/b~c"}, func(name string) error {
		if name == "a/b~c" {
			b, err := parseString(s)
			out.WriteString(strconv.Quote(string(b)))
			return err
		}
		return s.Array(func(index int) error {
			out.WriteString(strconv.Itoa(index) + ":")
			return element(s, &out)
		})
	})
	if err == nil {
		err = s.End()
	}
	return out.String(), err
}

func element(s *strictjson.Scanner, out *strings.Builder) error {
	seen, err := s.Object([]string{"text", "n", "flag"}, func(name string) error {
		switch name {
		case "text":
			b, err := parseString(s)
			out.WriteString(strconv.Quote(string(b)))
			return err
		case "n":
			n, err := s.Int(-5, 5)
			out.WriteString(strconv.FormatInt(n, 10))
			return err
		default:
			flag, err := s.Bool()
			out.WriteString(strconv.FormatBool(flag))
			return err
		}
	})
	if err == nil && seen.Has("text", "n") && !seen.Has("text") {
		return s.ErrorAt("is missing", "text")
	}
	return err
}

func TestReads(t *testing.T) {
	cases := []struct{ text, want string }{
		{`{}`, ``},
		{" \t\r\n{ \"list\" : [ ] } \n", ``},
		{`{"list":[{},{"text":"x","n":-5,"flag":true},{"flag":false}]}`, `0:1:"x"-5true2:false`},
		{`{"a/b~c":"x","list":[{}]}`, `"x"0:`},
		{`{"l\u0069st":[{"\u0074ext":""}]}`, `0:""`},
		{`{"list":[{"text":"\"\\\/\b\f\n\r\t\u0000\u00e4\uD83D\ude00é😀` + "\x7f" + `"}]}`, `0:` + strconv.Quote("\"\\/\b\f\n\r\t\x00ä😀é😀\x7f")},
		{`{"list":[{"n":0,"text":""},{"n":-0,"text":""},{"n":5,"text":""}]}`, `0:0""1:0""2:5""`},
	}
	for _, c := range cases {
		if got, err := shape(c.text); err != nil || got != c.want {
			t.Errorf("%s: got %s, %v; want %s", c.text, got, err, c.want)
		}
	}
}

func TestRefuses(t *testing.T) {
	cases := []struct {
		text, pointer string
		offset        int
		detail        string
	}{
		{``, "", 0, "unexpected end"},
		{`  `, "", 2, "unexpected end"},
		{"\ufeff{}", "", 0, "expected an object"},
		{`[]`, "", -1, "must be an object, not an array"},
		{`null`, "", -1, "must be an object, not null"},
		{`x`, "", 0, "expected an object"},
		{`{}{}`, "", 2, "unexpected text after the end"},
		{`{} x`, "", 3, "unexpected text after the end"},
		{"{}\x00", "", 2, "unexpected text after the end"},
		{`{`, "", 1, "unexpected end"},
		{`{,}`, "", 1, "expected a member name"},
		{`{list:[]}`, "", 1, "expected a member name"},
		{`{"list"}`, "", 7, "expected a colon"},
		{`{"list":}`, "/list", 8, "expected an array"},
		{`{"list":[],}`, "", 11, "expected a member name"},
		{`{"list":[] "a/b~c":""}`, "", 11, `expected a comma or '}'`},
		{`{"list":[{} {}]}`, "/list", 12, `expected a comma or ']'`},
		{`{"list":[{},]}`, "/list/1", 12, "expected an object"},
		{`{"list":[{}`, "/list", 11, "unexpected end"},
		{`{"list":[],"list":[]}`, "/list", -1, "is repeated"},
		{`{"list":[],"l\u0069st":[]}`, "/list", -1, "is repeated"},
		{`{"List":[]}`, "/List", -1, `is unknown; did you mean "list"?`},
		{`{"x/~":[]}`, "/x~1~0", -1, "is unknown; allowed are list, a/b~c"},
		{`{"` + strings.Repeat("é", 33) + `":1}`, "/" + strings.Repeat("é", 32) + "…", -1, "is unknown"},
		{`{"a/b~c":1}`, "/a~1b~0c", -1, "must be a string, not a number"},
		{`{"list":[{"text":null}]}`, "/list/0/text", -1, "must be a string, not null"},
		{`{"list":[{},{"text":[[[[[[`, "/list/1/text", -1, "must be a string, not an array"},
		{`{"list":[{"n":1}]}`, "/list/0/text", -1, "is missing"},
		{`{"list":[{"n":6}]}`, "/list/0/n", -1, "must be from -5 to 5"},
		{`{"list":[{"n":99999999999999999999}]}`, "/list/0/n", -1, "must be from -5 to 5"},
		{`{"list":[{"n":1.0}]}`, "/list/0/n", -1, "must be an integer"},
		{`{"list":[{"n":1e0}]}`, "/list/0/n", -1, "must be an integer"},
		{`{"list":[{"n":01}]}`, "/list/0/n", 16, "invalid number"},
		{`{"list":[{"n":-}]}`, "/list/0/n", 15, "invalid number"},
		{`{"list":[{"n":-`, "/list/0/n", 15, "unexpected end"},
		{`{"list":[{"n":+1}]}`, "/list/0/n", 14, "expected a number"},
		{`{"list":[{"n":1x}]}`, "/list/0", 15, `expected a comma or '}'`},
		{`{"list":[{"n":"1"}]}`, "/list/0/n", -1, "must be a number, not a string"},
		{`{"list":[{"flag":True}]}`, "/list/0/flag", 17, "expected true or false"},
		{`{"list":[{"flag":tru}]}`, "/list/0/flag", -1, "must be true or false, not a boolean"},
		{`{"list":[{"flag":truex}]}`, "/list/0", 21, `expected a comma or '}'`},
		{`{"list":[{"flag":1}]}`, "/list/0/flag", -1, "must be true or false, not a number"},
		{`{"list":[{"text":"a` + "\n" + `"}]}`, "/list/0/text", 19, "a control character in a string must be escaped"},
		{`{"list":[{"text":"a`, "/list/0/text", 19, "unexpected end"},
		{`{"list":[{"text":"\`, "/list/0/text", 19, "unexpected end"},
		{`{"list":[{"text":"\n`, "/list/0/text", 20, "unexpected end"},
		{`{"list":[{"text":"\x"}]}`, "/list/0/text", 18, "invalid escape"},
		{`{"list":[{"text":"\u12g4"}]}`, "/list/0/text", 18, "four hexadecimal digits"},
		{`{"list":[{"text":"\u123`, "/list/0/text", 18, "four hexadecimal digits"},
		{`{"list":[{"text":"\ud800"}]}`, "/list/0/text", 18, "lone surrogate"},
		{`{"list":[{"text":"\ude00\ud83d"}]}`, "/list/0/text", 18, "lone surrogate"},
		{`{"list":[{"text":"\ud83d\u0041"}]}`, "/list/0/text", 18, "lone surrogate"},
		{`{"list":[{"text":"\ud83dx"}]}`, "/list/0/text", 18, "lone surrogate"},
		{`{"list":[{"text":"ab` + "\xff" + `"}]}`, "/list/0/text", 20, "invalid UTF-8"},
		{`{"list":[{"text":"ab` + "\xed\xa0\x80" + `"}]}`, "/list/0/text", 20, "invalid UTF-8"},
		{`{"li` + "\xff" + `st":[]}`, "", 4, "invalid UTF-8"},
	}
	for _, c := range cases {
		_, err := shape(c.text)
		var e *strictjson.Error
		if !errors.As(err, &e) || e.Pointer != c.pointer || e.Offset != c.offset || !strings.Contains(e.Detail, c.detail) {
			t.Errorf("%q: got %+v\nwant %s at %s, byte %d", c.text, e, c.detail, c.pointer, c.offset)
		} else if !strings.Contains(e.Error(), e.Detail) || !strings.HasPrefix(e.Error(), strconv.Quote(e.Pointer)) {
			t.Errorf("reads %s", e)
		}
	}
}

// TestStringsShareMemory checks what is promised of a string's bytes.
func TestStringsShareMemory(t *testing.T) {
	text := []byte(`"abc"`)
	b, err := parseString(strictjson.New(text))
	if err != nil || &b[0] != &text[1] || cap(b) != len(b) {
		t.Errorf("%q, %v: a copy, or one with room in the text", b, err)
	}
	if b, err := parseString(strictjson.New([]byte(`""`))); err != nil || b == nil {
		t.Errorf("an empty string: %#v, %v", b, err)
	}
}

// FuzzString compares with the standard library, which is laxer: it replaces what is no UTF-8 and lone surrogates.
func FuzzString(f *testing.F) {
	for _, seed := range []string{`""`, `"a"`, `"\u00e4\ud83d\ude00"`, `"\ud800"`, `"\udc00\ud800x"`, "\"\xff\"", `"\ufffd"`, `"\\\"\/"`, `"\x"`, "\"\n\"", `"�"`, `"\ud83d\u0041"`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		s := strictjson.New(text)
		got, err := parseString(s)
		if err == nil {
			err = s.End()
		}
		var want string
		wantErr := json.Unmarshal(text, &want)
		switch {
		case err == nil && (wantErr != nil || string(got) != want || !utf8.Valid(got)):
			t.Fatalf("%q is read as %q; the standard library says %q, %v", text, got, want, wantErr)
		case err != nil && wantErr == nil && string(text) != "null" && !isNull(text) && !strings.ContainsRune(want, utf8.RuneError):
			t.Fatalf("%q is refused (%v); the standard library says %q", text, err, want)
		}
	})
}

func isNull(text []byte) bool { return strings.Trim(string(text), " \t\r\n") == "null" }

// FuzzInt compares with the standard library.
func FuzzInt(f *testing.F) {
	for _, seed := range []string{"0", "-0", "9223372036854775807", "9223372036854775808", "-9223372036854775808", "-9223372036854775809", "01", "1.0", "1e3", "-", "00", "1234567890123456789012"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		s := strictjson.New(text)
		got, err := s.Int(math.MinInt64, math.MaxInt64)
		if err == nil {
			err = s.End()
		}
		var want int64
		wantErr := json.Unmarshal(text, &want)
		if isNull(text) {
			wantErr = errors.ErrUnsupported // into a number, the standard library takes it
		}
		if (err == nil) != (wantErr == nil) || (err == nil && got != want) {
			t.Fatalf("%q is read as %d, %v; the standard library says %d, %v", text, got, err, want, wantErr)
		}
	})
}

// FuzzShape checks that what is read is JSON, and that nothing panics on what is not.
func FuzzShape(f *testing.F) {
	for _, seed := range []string{`{"list":[{"text":"x","n":-5,"flag":true},{}],"a/b~c":"y"}`, `{"list":[[[`, `{"x`, `{} {}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		_, err := shape(string(text))
		var e *strictjson.Error
		switch {
		case err == nil && !json.Valid(text):
			t.Fatalf("%q was read", text)
		case err != nil && (!errors.As(err, &e) || !utf8.ValidString(e.Error()) || e.Offset > len(text)):
			t.Fatalf("%q: %#v", text, err)
		}
	})
}

func parseString(s *strictjson.Scanner) ([]byte, error) {
	t, err := s.Text()
	return t.Bytes(), err
}
