package backups

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// A minute after the first load, a standby loads a response with the same idempotency key.
func TestExpiryOfAResponseThatIsLoadedAgain(t *testing.T) {
	const delay = 60_000
	short, long := sourceResponse{1, "a response"}, sourceResponse{1, strings.Repeat("long", 100_000)}
	for _, tt := range []struct {
		name          string
		level         feature.Level
		first, second sourceResponse
		later         command.Millis
	}{
		{"repeated", feature.KeptResponses, short, short, 0},
		{"repeated, in chunks", feature.KeptResponses, long, long, 0},
		{"another request", feature.KeptResponses, short, sourceResponse{2, short.response}, delay},
		{"another response", feature.KeptResponses, long, sourceResponse{1, long.response[1:] + "!"}, delay},
		{"repeated at the previous level", feature.Oldest, short, short, delay},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c, first := newMemoryCluster(t, 1), pointWith(1)
			c.level = tt.level
			expiry := func() command.Millis {
				v := c.engine.View()
				defer v.Close()
				found, _, err := storage.ScanResponses(v, 0, nil, 1<<30)
				c.must(err)
				return found[0].TTL
			}
			first.responses = map[byte]sourceResponse{1: tt.first}
			s := c.follow(first)
			before := expiry()

			c.clock += delay
			second := first.next("second")
			second.responses[1] = tt.second
			_, err := s.Load(t.Context(), first.Cursor, second.Point, second.step(first, true))
			c.must(err)
			if later := expiry() - before; later != tt.later {
				t.Errorf("it expires %d ms later, want %d", later, tt.later)
			}
			if d := c.contents().difference(second); d != "" {
				t.Error(d)
			}
		})
	}
}
