package transfer

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/jobs"
)

// sendIdle is the time without a snapshot after which none counts as needed. Raft repeats one that has failed within seconds.
const sendIdle = 30 * time.Second

// sendJob reports the outcomes of the snapshots that a node sends to its board of jobs. The sender sees the failures of both ends.
type sendJob struct {
	board *jobs.Board

	mu      sync.Mutex // guards the fields below
	running int
	idle    *time.Timer // reports that the job has nothing left to do, for example after a move was given up; nil before the first end
}

func (j *sendJob) begin() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.running++
	if j.idle != nil {
		j.idle.Stop()
	}
}

// end notes the outcome of a snapshot. ctx ends when the node stops.
func (j *sendJob) end(ctx context.Context, to ring.NodeID, err error) {
	report := func(err error) {
		if ctx.Err() == nil {
			j.board.Report(jobs.Copy, err)
		}
	}
	switch {
	case err == nil:
		report(nil)
	case !isPostponed(err):
		report(fmt.Errorf("%w: send a snapshot: %v", jobs.PeerError{Node: to}, err))
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.running--; j.running == 0 {
		j.idle = time.AfterFunc(sendIdle, func() { report(nil) })
	}
}

// isPostponed reports whether the receiver is busy with other snapshots, or lacks space. Health has a problem of its own for the latter.
func isPostponed(err error) bool {
	refused, ok := errors.AsType[*refusedError](err)
	return ok && (refused.status == http.StatusServiceUnavailable || refused.status == http.StatusInsufficientStorage)
}
