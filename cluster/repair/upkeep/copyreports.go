package upkeep

import (
	"context"
	"math"
	"time"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/transfer"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

const (
	copyReportEvery   = 100 * time.Millisecond // writers that wait for a copy get their credit in these steps
	copyReportTimeout = time.Second
)

// CopyReports tells the leaders how the snapshots advance that this node receives and installs. A leader needs that to keep writers from
// outrunning a copy (worker.Worker.CopyProgress).
type CopyReports struct {
	proc      *local.Process
	router    *router.Router
	executor  *executor.Executor
	snapshots *transfer.Service
	method    router.Method[copyReport, struct{}]
}

// copyReport has the arguments of worker.Worker.CopyProgress. It travels as JSON.
type copyReport struct {
	Node  ring.NodeID `json:"node"`
	Share float64     `json:"share"`
	Room  int64       `json:"room"`
}

// NewCopyReports returns a CopyReports, and has the router take those of other nodes. Run must run.
func NewCopyReports(p *local.Process, r *router.Router, e *executor.Executor, s *transfer.Service) *CopyReports {
	c := &CopyReports{proc: p, router: r, executor: e, snapshots: s}
	c.method = router.RegisterJSON(r, router.NumberCopyProgress, c.take)
	return c
}

func (c *CopyReports) take(_ context.Context, p ring.PartitionID, r copyReport) (struct{}, error) {
	c.executor.Do(func(w *worker.Worker) { w.CopyProgress(p, r.Node, r.Share, r.Room) })
	return struct{}{}, nil
}

// Run reports until the node stops.
func (c *CopyReports) Run() {
	var before []transfer.Copy
	for routine.Sleep(c.proc.Context(), copyReportEvery) {
		now := c.snapshots.Copies()
		router.FanOut(len(now), func(i int) { c.report(now[i], gainedShare(now[i], before)) })
		before = now
	}
}

// gainedShare returns by which share of its work a copy has advanced. Receiving and installing are half of the work each.
func gainedShare(now transfer.Copy, before []transfer.Copy) float64 {
	if now.Total == 0 {
		return 0
	}
	gained := now.Bytes
	for _, b := range before {
		if b.Partition == now.Partition && b.Installing == now.Installing && b.Bytes <= now.Bytes {
			gained = min(gained, now.Bytes-b.Bytes)
		}
	}
	return float64(gained) / float64(2*now.Total)
}

// report does not retry: a lost report only costs the writers a little credit.
func (c *CopyReports) report(of transfer.Copy, share float64) {
	leader := c.router.Leader(of.Partition)
	if share == 0 || leader == 0 {
		return
	}
	r := copyReport{Node: c.proc.ID(), Share: share, Room: math.MaxInt64}
	if c.executor.Damaged(of.Partition) {
		r.Room = c.snapshots.Spare()
	}
	ctx, cancel := context.WithTimeout(c.proc.Context(), copyReportTimeout)
	defer cancel()
	_, _ = router.CallNode(ctx, c.router, leader, &c.method, of.Partition, r)
}
