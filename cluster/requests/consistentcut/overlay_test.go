package consistentcut

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// TestOverlay compares an overlay with a batch of an engine that has the same contents.
func TestOverlay(t *testing.T) {
	rng := seed.Rand(t)
	key := func() []byte { return fmt.Appendf(nil, "key%02d", rng.IntN(30)) }
	for range 200 {
		db := memdb.New()
		b := db.Batch()
		for range 15 {
			must(t, b.Set(key(), []byte("old")))
		}
		must(t, b.Commit())
		v := db.View()
		o, want := &overlay{base: v}, db.Batch()
		for i := range 15 {
			k, value := key(), fmt.Appendf(nil, "new%d", i)
			if rng.IntN(3) == 0 {
				must(t, errors.Join(o.Delete(k), want.Delete(k)))
			} else {
				must(t, errors.Join(o.Set(k, value), want.Set(k, value)))
			}
		}
		start, end, limit := key(), key(), 1+rng.IntN(20)
		if string(start) > string(end) {
			end = nil
		}
		if got, want := list(t, o, start, end, limit), list(t, want, start, end, limit); got != want {
			t.Fatalf("from %s to %s, %d keys:\n%s\nwant\n%s", start, end, limit, got, want)
		}
		want.Discard()
		v.Close()
	}
}

func list(t *testing.T, r engine.Reader, start, end []byte, limit int) (s string) {
	t.Helper()
	must(t, r.Scan(start, end, false, func(k, v []byte) (bool, error) {
		got, err := r.Get(k)
		s += fmt.Sprintf("%s=%s=%s ", k, v, got)
		limit--
		return limit > 0, err
	}))
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
