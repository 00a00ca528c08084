package listing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/rangecut"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// maxViewIdle is how long the view of a stream stays open without a request. Between two pages its node may wait a minute for the
// client, and another for memory.
const maxViewIdle = 150 * time.Second

// ErrNoView is returned when a node no longer has its view of a snapshot.
var ErrNoView = errors.New("a node has closed its view of the snapshot: it restarted, its disk is nearly full, or the stream stalled")

// snapshotStep is what the reader of a snapshot asks a leader for. The numbers travel between nodes.
type snapshotStep uint8

const (
	stepRead   snapshotStep = iota // a page from a new view, with its marks
	stepVerify                     // whether [Start, End) has changed since the marks
	stepOpen                       // the marks of a new view, which stays open
	stepPage                       // a page from that view
)

type snapshotRequest struct {
	scanRequest
	step  snapshotStep
	id    uint64           // of an open view
	marks []rangeread.Mark // one for each partition
}

type snapshotResponse struct {
	scanResponse
	marks   []rangeread.Mark
	changed bool
}

// snapshotLocal executes a step on this node. If the response names partitions that it does not lead, the rest is meaningless.
func (r *Lister) snapshotLocal(ctx context.Context, _ ring.PartitionID, req snapshotRequest) (resp snapshotResponse, err error) {
	if req.step == stepVerify {
		return r.verifyLocal(ctx, &req)
	}
	err = req.withMemory(ctx, func() (err error) {
		resp, err = r.viewLocal(ctx, req)
		return err
	})
	return resp, err
}

// viewLocal executes a step that opens or reads a view.
func (r *Lister) viewLocal(ctx context.Context, req snapshotRequest) (resp snapshotResponse, err error) {
	if req.step != stepOpen {
		r.cfg.Executor.NoteReads()
	}
	if req.step == stepPage {
		err = r.views.Use(context.WithoutCancel(ctx), req.id, func(v *rangecut.View) error { // it waits only for a local scan
			return r.scanKept(ctx, v, req.scanRequest, &resp.scanResponse)
		})
		if err == nil && len(resp.notLed) > 0 { // openMarked has seen all replicas in this view
			err = fmt.Errorf("the view of a snapshot lacks partition %d", resp.notLed[0])
		}
		return resp, err
	}
	v, err := r.openMarked(req.partitions, &resp)
	switch {
	case v == nil:
		return resp, err
	case req.step == stepOpen:
		return resp, r.views.Keep(req.id, &rangecut.View{View: v})
	}
	defer v.Close()
	err = r.scanView(ctx, v, nil, req.scanRequest, &resp.scanResponse)
	return resp, err
}

// openMarked opens a view and sets the marks of resp (S1). It returns no view if this node does not lead all partitions.
func (r *Lister) openMarked(partitions []ring.PartitionID, resp *snapshotResponse) (v engine.View, err error) {
	led := r.cfg.Executor.Leading(partitions)
	if len(led.Refused) > 0 {
		return nil, resp.skipAll(led.Refused)
	}
	v, resp.marks = rangeread.Open(r.cfg.Changes, partitions, r.cfg.Engine.View)
	if err = worker.Refusal(led.Mode()); err == nil && !led.Intact() {
		err = replica.ErrDropped
	}
	if err != nil {
		v.Close()
		return nil, err
	}
	return v, nil
}

// verifyLocal is S2.
func (r *Lister) verifyLocal(ctx context.Context, req *snapshotRequest) (resp snapshotResponse, err error) {
	leader := verifier{lister: r, witnessed: req.witnessed, testimony: &resp.testimony}
	err = rangeread.Verify(ctx, &leader, r.cfg.Changes, rangeread.Check{Range: rangeread.Range{Start: req.Start, End: req.End}, Marks: req.marks})
	switch {
	case len(leader.led.Refused) > 0:
		err = resp.skipAll(leader.led.Refused)
	case errors.Is(err, rangeread.ErrChanged):
		resp.changed, err = true, nil
	default:
		err = cmp.Or(worker.Refusal(leader.led.Mode()), err)
	}
	return resp, err
}

// verifier implements rangeread.Leader.
type verifier struct {
	lister    *Lister
	witnessed bool
	testimony *testimony // is set by Confirm
	led       executor.Leaderships
}

func (v *verifier) Confirm(ctx context.Context, partitions []ring.PartitionID) (err error) {
	v.led, err = v.lister.confirmScan(ctx, &scanRequest{partitions: partitions, witnessed: v.witnessed}, v.testimony)
	return v.failure(err)
}

func (v *verifier) Locked(ctx context.Context, _ []ring.PartitionID, r rangeread.Range) (bool, error) {
	locked, err := v.lister.cfg.Executor.Locks(ctx, &v.led, r.Start, r.End)
	return len(locked) > 0, v.failure(err)
}

func (v *verifier) failure(err error) error {
	if err == nil && len(v.led.Refused) > 0 {
		return v.led.Refused[0].Err
	}
	return err
}

// handleNotice closes a view. It runs on the reader of the stream, and does not block.
func (r *Lister) handleNotice(_ ring.PartitionID, body []byte, _ time.Duration, respond transport.Respond) {
	id, err := decodeCloseNotice(body)
	if err != nil {
		respond(router.EncodeError(err))
		return
	}
	r.views.Close(id)
	respond(transport.StatusOK, nil)
}
