package opscmd

import (
	"testing"

	"github.com/ringkv/ringkv/api"
)

// Scripts read columns by their position, so the first six are those of release 0.6.0.
func TestTokenTable(t *testing.T) {
	got := tokenTable([]api.Token{
		{ID: "1", Name: "till", Append: []string{"a/", "b/"}},
		{ID: "2", Name: "shop", Read: []string{"r/"}, Write: []string{"w/"}, Append: []string{""}, ExpiresInMs: 5000},
		{ID: "3", Name: "ops", Admin: true},
		{ID: "4", Name: "safe", Backup: true},
	})
	const want = `ID  NAME  READ  WRITE  RIGHTS  EXPIRES IN  MAX WORK  APPEND
1   till  -     -      -       -           -         a/ b/
2   shop  r/    w/     -       5s          -         (all)
3   ops   -     -      admin   -           -         -
4   safe  -     -      backup  -           -         -
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
