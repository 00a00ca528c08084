package server

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/replication/router"
)

func TestNodeErrorsSayEachThingOnce(t *testing.T) {
	for want, err := range map[string]error{
		"outcome unknown":         fmt.Errorf("%w: %w", router.ErrUnknownOutcome, errors.New("outcome unknown")),
		"outcome unknown: node 2": fmt.Errorf("%w: %w", router.ErrUnknownOutcome, errors.New("node 2")),
	} {
		if got := nodeError(err); got.Error() != want || !errors.Is(got, api.ErrUnknownOutcome) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
