package watch_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/internal/load/budget"
)

// An event counts once for all watchers, until the last has moved on. Without memory a large one closes its watcher, which can resume.
func TestMemoryOfEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 100 << 10
		f := newFake(1, 1)
		h := f.hub(t, 1, watch.Config{Memory: budget.NewPool(2 * size)})
		defer h.Close()
		f.commit(0, "k") // creates the replica
		other := begin(t, h, "b", "")
		defer other.Close()
		var sharing []*watch.Watcher
		for range 10 {
			sharing = append(sharing, begin(t, h, "a", ""))
		}
		f.commit(0, strings.Repeat("a", size))
		for _, w := range sharing {
			if e, err := w.Next(t.Context(), time.Minute); e == nil {
				t.Fatal(err)
			}
		}
		if held := h.Stats().QueuedBytes; held < size || held > 3*size {
			t.Errorf("%d bytes count while the watchers send an event of %d", held, size)
		}
		f.commit(0, strings.Repeat("b", size))
		if _, err := other.Next(t.Context(), time.Minute); !errors.Is(err, watch.ErrLagged) {
			t.Errorf("without memory: %v", err)
		}
		for _, w := range sharing {
			w.Close()
		}
		again := begin(t, h, "b", other.Cursor())
		defer again.Close()
		if got := fmt.Sprint(drain(t, again)); got != "[0.3.0]" || h.Stats().QueuedBytes != 0 {
			t.Errorf("resumed with %s; %d bytes count at rest", got, h.Stats().QueuedBytes)
		}
	})
}
