package strictjson_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// FuzzAny shows that Any accepts what encoding/json accepts, apart from invalid text in strings, and compacts it in the same way.
func FuzzAny(f *testing.F) {
	for _, seed := range []string{
		`{}`, ` [ ] `, `null`, `true`, `false`, `"a\u00e4"`, `-0`, `01`, `1.`, `1.5e+3`, `1E5`, `-`, `.5`, `1e`, `nul`, `tru`, `{"a":}`, `{"a" : [1 , {"b":null}] , "a":2}`,
		`[ "a \" b" , " " ]`, `[1,]`, `[1 2]`, `{"a":1,}`, `{1:2}`, `{"a"}`, `[`, `]`, `[}`, `{]`, `1 2`, `"`, `"\ud800"`, `"\x"`, "\"\xff\"", "\"\n\"", strings.Repeat("[", 100),
		strings.Repeat("[", 99) + strings.Repeat("]", 99),
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		s := strictjson.New(text)
		value, err := s.Any(1 << 30)
		got := value.Bytes()
		if err == nil {
			err = s.End()
		}
		var want bytes.Buffer
		wantErr := json.Compact(&want, text)
		switch {
		case err == nil && (wantErr != nil || want.String() != string(got) || value.Len() != len(got)):
			t.Fatalf("%q: got %q, want %q, %v", text, got, want.Bytes(), wantErr)
		case err != nil && wantErr == nil && utf8.Valid(text) && !bytes.Contains(bytes.ToLower(text), []byte(`\ud`)):
			t.Fatalf("%q: %v", text, err)
		}
	})
}
