package rangecut

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/internal/sched"
)

// Nodes is the nodes as one request reaches them, with a cut and without one.
type Nodes interface {
	rangeread.Cluster
	rangeread.Views
	Cluster
}

// Finder finds the moments of one request. It begins with the attempts of package rangeread, which delay no write. Once they have ended
// with rangeread.ErrBusy, it cuts the range, and does so at once for all later moments. It is not safe for concurrent use.
type Finder struct {
	Scheduler sched.Scheduler
	Nodes     Nodes
	RoundTrip time.Duration // the longest one to another node

	busy bool
}

// OpenViews opens views that together show a range as of one moment during the call. The caller must close them. Errors:
// rangeread.ErrNoMoment, and those of the Nodes.
func (f *Finder) OpenViews(ctx context.Context, keys rangeread.Range) (id uint64, open []rangeread.Share, err error) {
	if !f.busy {
		id, open, err = f.reader().OpenViews(ctx, f.Nodes, keys)
		if f.busy = errors.Is(err, rangeread.ErrBusy); !f.busy {
			return id, open, err
		}
	}
	return Reader{Scheduler: f.Scheduler, Cluster: f.Nodes, RoundTrip: f.RoundTrip}.OpenViews(ctx, keys)
}

// ReadPage is rangeread.ReadPage. In place of rangeread.ErrBusy it returns the result of fromViews, which must read the page from the
// views of f.OpenViews.
func ReadPage[T any](
	ctx context.Context, f *Finder, items rangeread.Items[T], q rangeread.Query, fromViews func() (rangeread.Page[T], error),
) (rangeread.Page[T], error) {
	page, err := rangeread.ReadPage(ctx, f.reader(), items, q)
	if f.busy = errors.Is(err, rangeread.ErrBusy); f.busy {
		return fromViews()
	}
	return page, err
}

func (f *Finder) reader() rangeread.Reader {
	return rangeread.Reader{Scheduler: f.Scheduler, Cluster: f.Nodes}
}
