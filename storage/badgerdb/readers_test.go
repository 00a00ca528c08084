package badgerdb

import (
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/storage/engine"
)

// A view reads one version of each key. The versions between two views go, and so do keys that were created and deleted between them.
func TestViewsKeepOnlyWhatTheyRead(t *testing.T) {
	e, err := Open(quiet(t.TempDir()))
	must(t, err)
	defer func() { must(t, e.Close()) }()
	views := make(map[int]engine.View)
	for n := range 30 {
		must(t, e.WriteAll([]engine.Write{
			{Key: []byte("hot"), Value: fmt.Append(nil, n)},
			{Key: fmt.Append(nil, "job", n)},
			{Key: fmt.Append(nil, "job", n-1), Deleted: true},
		}))
		if n == 3 || n == 17 {
			views[n] = e.View()
		}
	}
	for _, n := range []int{17, 3} {
		must(t, e.Compact())
		// Each view keeps the commit key, the hot key, a job and its deletion.
		if got, want := entries(t, e.tree), 3+4*len(views); got != want {
			t.Errorf("%d entries with %d views, want %d", got, len(views), want)
		}
		got := ""
		must(t, views[n].Scan(nil, nil, false, func(key, value []byte) (bool, error) {
			got += fmt.Sprintf("%s=%s ", key, value)
			return true, nil
		}))
		if want := fmt.Sprintf("hot=%d job%d= ", n, n); got != want {
			t.Errorf("a view reads %q, want %q", got, want)
		}
		views[n].Close()
		delete(views, n)
	}
	if got := values(t, e.tree); got != "29 " {
		t.Errorf("the last commit has %q", got)
	}
}
