package watch_test

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/cluster/requests/watch"
)

// FuzzCursor checks that only canonical cursors are accepted.
func FuzzCursor(f *testing.F) {
	c := newFake(2, 1)
	c.commit(0, "x", "y", "z")
	c.commit(1, "x", "y")
	h := watch.New(watch.Config{Cluster: view{c, 1}})
	f.Cleanup(h.Close)
	w, err := h.Open(f.Context(), watch.Request{})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(w.Cursor())
	w.Close()
	f.Add("AQAAAAAAAAAAAgAAAAAAAA")
	f.Fuzz(func(t *testing.T, cursor string) {
		w, err := h.Open(t.Context(), watch.Request{Cursor: cursor})
		if err != nil {
			if !errors.Is(err, watch.ErrBadCursor) {
				t.Fatalf("%q: %v", cursor, err)
			}
			return
		}
		defer w.Close()
		if again := w.Cursor(); cursor != "" && again != cursor {
			t.Fatalf("%q became %q", cursor, again)
		}
	})
}
