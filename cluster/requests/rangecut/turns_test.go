package rangecut

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/sched"
)

func TestReadersShareTurnsAndLeaveAsMuchTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		turns, began := NewTurns(sched.System{}, func() time.Duration { return 0 }), time.Now()
		var readers sync.WaitGroup
		for id, r := range []struct{ arrives, enters, stays time.Duration }{
			{0, 0, 10 * ms},
			{5 * ms, 20 * ms, 30 * ms},    // during a turn
			{15 * ms, 20 * ms, 5 * ms},    // during a rest
			{30 * ms, 80 * ms, time.Hour}, // its node has died
			{90 * ms, 80*ms + 2*minLimit, ms},
		} {
			readers.Go(func() {
				time.Sleep(r.arrives)
				if turns.enter(t.Context(), uint64(id)); time.Since(began) != r.enters {
					t.Errorf("reader %d enters after %v, want %v", id, time.Since(began), r.enters)
				}
				time.Sleep(r.stays)
				turns.leave(uint64(id))
			})
		}
		readers.Wait()
	})
}
