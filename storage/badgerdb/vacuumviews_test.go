package badgerdb_test

import (
	"regexp"
	"testing"
	"testing/synctest"

	"github.com/ringkv/ringkv/internal/test/filesearch"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
)

// A key is written again while the vacuum waits for a view. A merge then keeps the view's version and the newest one, but drops the one
// in between. So no version from before the vacuum shows that the oldest one was overwritten.
func TestVacuumErasesAVersionThatOnlyALaterOneHides(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		dir := t.TempDir()
		e, err := badgerdb.Open(badgerdb.Config{Dir: dir})
		check(err)
		defer func() { check(e.Close()) }()
		put := func(value string) {
			check(e.WriteAll([]engine.Write{{Key: []byte("key"), Value: []byte(value)}}))
			check(e.Sync())
		}
		put("value-erased")
		view := e.View()
		put("value-between")
		check(e.Vacuum(t.Context(), func(p badgerdb.VacuumProgress) {
			if p.WaitsForViews {
				put("value-newest")
				check(e.Compact())
				view.Close()
			}
		}))
		found, err := filesearch.Find(dir, regexp.MustCompile(`value-(erased|newest)`))
		check(err)
		if len(found["value-erased"]) > 0 || len(found["value-newest"]) == 0 {
			t.Errorf("the files have %v, want only the newest value", found)
		}
	})
}
