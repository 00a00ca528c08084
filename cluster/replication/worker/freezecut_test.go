package worker_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/rangecut"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/ring"
)

// thawingHost is as much of a rangecut.Host as the end of a freeze needs.
type thawingHost struct {
	rangecut.Host
	m            *testNode
	confirmation error
}

func (h thawingHost) Await(_ context.Context, fn func(*worker.Worker, func())) error {
	fn(h.m.worker, func() {})
	return nil
}

func (h thawingHost) Confirm(context.Context, []ring.PartitionID) error { return h.confirmation }

func TestCutNeedsAnUnbrokenFreezeAndAConfirmation(t *testing.T) {
	for name, c := range map[string]struct {
		after              time.Duration
		confirmation, want error
	}{
		"in time": {},
		"late":    {after: worker.MaxFreeze, want: rangeread.ErrChanged},
		"deposed": {confirmation: rangeread.ErrMoved, want: rangeread.ErrMoved},
	} {
		m := ready(t)
		m.freeze(1, "x")
		m.passTicks(c.after)
		node := rangecut.Node{Host: thawingHost{m: m, confirmation: c.confirmation}}
		if _, err := node.Handle(t.Context(), rangecut.Request{Step: "thaw", ID: 1}); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}
