package server

import (
	"context"

	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/internal/metric"
	"github.com/ringkv/ringkv/internal/traffic"
)

// metricSource is a part that declares its own metrics.
type metricSource interface {
	Metrics(ctx context.Context) []metric.Sample
}

// budgeted is a Store whose memory budget the server shares.
type budgeted interface{ Memory() *budget.Budget }

// trafficSource is a Store that tells operators who its busiest clients are.
type trafficSource interface{ Traffic() *traffic.Board }

// The server finds these by type assertion. A changed signature must not switch one off.
var (
	_ archiveProblemStore = node{}
	_ archiveStore        = node{}
	_ budgeted            = node{}
	_ lossStore           = node{}
	_ member              = node{}
	_ metricSource        = node{}
	_ portPeers           = node{}
	_ replicaSetter       = node{}
	_ replicatedTokens    = node{}
	_ trafficSource       = node{}
	_ WatchOpener         = node{}
)
