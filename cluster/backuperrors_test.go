package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
)

// Whatever the connection to a node says when the node dies between two steps of a backup, the caller hears that a repetition may
// succeed.
func TestBackupIsUnavailableWhenANodeDies(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		n := c.nodes[0]
		errNoView := errors.New("the node has no view for this backup any more")
		var fault atomic.Pointer[error] // views are closed in the background, also while the next backup begins
		var met atomic.Bool
		n.backups = backups.NewTaker(n.backupConfig(), n.backupViews, func(ctx context.Context, to ring.NodeID, r backups.Request) ([]byte, error) {
			if r.Step == "doubt" && to != c.nodes[0].ID() {
				met.Store(true)
				return nil, *fault.Load()
			}
			return n.backupViews.Ask(ctx, to, r)
		})
		for _, tt := range []struct{ err, want error }{
			{transport.ErrConnLost, router.ErrUnavailable},
			{fmt.Errorf("relayed call: %w", transport.ErrUnreachable), router.ErrUnavailable},
			{transport.ErrExpired, router.ErrUnavailable},
			{transport.ErrClosed, router.ErrUnavailable},
			{context.DeadlineExceeded, router.ErrUnavailable},
			{replica.ErrDropped, router.ErrUnavailable},
			{replica.ErrOutcomeUnknown, router.ErrUnavailable},
			{&replica.NotLeaderError{}, router.ErrUnavailable},
			{errNoView, router.ErrUnavailable},
			{router.DecodeError(0, &transport.StatusError{Status: 8, Body: []byte(errNoView.Error())}), router.ErrUnavailable}, // of a node that was restarted
			{transport.ErrOverloaded, router.ErrOverloaded},
			{fmt.Errorf("%w: node n3 gave up the backup", diskspace.ErrFull), diskspace.ErrFull},
		} {
			fault.Store(&tt.err)
			met.Store(false)
			var err error
			for !met.Load() { // a backup may end before that step
				err = c.nodes[0].backups.Write(t.Context(), nil, func() io.Writer {
					if met.Load() {
						t.Errorf("%v: the backup began", tt.err)
					}
					return io.Discard
				})
			}
			if !errors.Is(err, tt.want) || errors.Is(err, router.ErrUnknownOutcome) {
				t.Errorf("%v: the backup ends with %v, want %v", tt.err, err, tt.want)
			}
		}
	})
}
