//go:build unix

package serve

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/jobs"
)

// jobPoll is how often the jobs beside the node are asked for their last error.
const jobPoll = 2 * time.Second

// outsideJobs are the background jobs that run beside the node, each with a function that returns its last error without blocking.
type outsideJobs map[jobs.Name]func() error

// newOutsideJobs returns the jobs that run before the node starts.
func newOutsideJobs(cfg *Config) outsideJobs {
	if log, ok := cfg.Stderr.(*output.Queue); ok {
		return outsideJobs{jobs.Log: log.Err}
	}
	return outsideJobs{}
}

// report passes the errors on to the node's board until ctx ends, so that health shows the jobs that keep failing.
func (o outsideJobs) report(ctx context.Context, board *jobs.Board) {
	for range routine.Ticks(ctx, jobPoll) {
		for job, lastErr := range o {
			board.Report(job, lastErr())
		}
	}
}
