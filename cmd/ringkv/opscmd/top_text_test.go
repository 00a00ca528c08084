package opscmd

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
)

func TestTopUsesTheRoomOfShortTables(t *testing.T) {
	hot := api.Hot{Clients: make([]api.ClientLoad, 20)}
	for _, c := range []struct{ limit, height, want int }{{10, 24, 10}, {20, 24, 18}, {20, 0, 20}, {10, 3, 1}} {
		if text := topTextWithin(&hot, c.limit, c.height); strings.Count(text, "%") != c.want {
			t.Errorf("--limit %d on %d lines, want %d clients:\n%s", c.limit, c.height, c.want, text)
		}
	}
}
