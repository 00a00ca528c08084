package backups

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/router"
)

// Two archivers of a healthy cluster sometimes meet. Their logs must not send the operator looking for a leader.
func TestRefusedHoldIsNoLackOfALeader(t *testing.T) {
	for last, want := range map[error]string{
		nil:                   "partition 3 has no leader",
		router.ErrUnavailable: "partition 3 has no leader",
		fmt.Errorf("node 2: %w", router.ErrOverloaded): "another backup or archive",
	} {
		if err := notHeld(3, last); !strings.HasPrefix(err.Error(), want) || last != nil && !errors.Is(err, last) {
			t.Errorf("after %v: %q, want %q", last, err, want)
		}
	}
}
