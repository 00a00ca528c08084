package keyformat_test

import (
	"testing"

	"github.com/ringkv/ringkv/internal/keyformat"
)

// Clusters have stored responses under these principals.
func TestPrincipal(t *testing.T) {
	for name, c := range map[string]struct{ credential, want string }{
		"no credential":         {"", ""},
		"operator":              {"rkv-operator-AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA", ""},
		"token of 0.9.0":        {"rkv-AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA", "ff0bdfd750631846"},
		"without a principal":   {keyformat.NewToken([32]byte{}, ""), "ff0bdfd750631846"},
		"with a principal":      {keyformat.NewToken([32]byte{}, "0123456789abcdef"), "0123456789abcdef"},
		"as clients may see it": {"rkv-AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA-0123456789abcdef", "0123456789abcdef"},
	} {
		if got := keyformat.Principal(c.credential); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
