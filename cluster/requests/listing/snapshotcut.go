package listing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/rangecut"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// This file connects package rangecut to the nodes.

// cutResponse answers a rangecut.Request, as JSON.
type cutResponse struct {
	Txns    []rangecut.Txn     `json:",omitempty"`
	Broken  bool               `json:",omitempty"` // the freeze has ended early
	NotLed  []ring.PartitionID `json:",omitempty"` // as in scanResponse
	Leaders []ring.NodeID      `json:",omitempty"`
}

func (s *snapshotRead) Leaders(partitions []ring.PartitionID, attempt int) (shares []rangeread.Share) {
	for _, share := range s.lister.cfg.Router.Shares(partitions, attempt) {
		shares = append(shares, rangeread.Share(share))
	}
	return shares
}

// Pacer returns the member with the lowest ID that this node reaches.
func (s *snapshotRead) Pacer() ring.NodeID {
	r := s.lister.cfg.Router
	pacer := r.Self()
	for _, m := range r.State().Present() {
		if m.ID < pacer && r.Reaches(m.ID) {
			pacer = m.ID
		}
	}
	return pacer
}

func (s *snapshotRead) Ask(ctx context.Context, to ring.NodeID, req rangecut.Request) ([]rangecut.Txn, error) {
	r := s.lister
	if to == 0 {
		return nil, s.noLeader(req.Partitions)
	}
	resp, err := router.CallNode(ctx, r.cfg.Router, to, &r.cutStep, 0, req)
	switch {
	case len(resp.NotLed) != len(resp.Leaders):
		return nil, router.ErrMalformed
	case len(req.Partitions) > 0:
		verdict := snapshotResponse{scanResponse: scanResponse{notLed: resp.NotLed, leaders: resp.Leaders}, changed: resp.Broken}
		err = s.stepError(router.Share{Node: to, Partitions: req.Partitions}, &verdict, err)
	case err != nil && !errors.Is(err, router.ErrOverloaded): // the node has lost its view, or is out of reach
		err = fmt.Errorf("%w: %w", rangeread.ErrMoved, err)
	}
	return resp.Txns, err
}

func (s *snapshotRead) Tell(to ring.NodeID, req rangecut.Request) {
	r := s.lister
	if to == 0 {
		return
	}
	r.cfg.Go(func() {
		ctx, cancel := context.WithTimeout(r.cfg.Context, noticeTimeout)
		defer cancel()
		_, _ = router.CallNode(ctx, r.cfg.Router, to, &r.cutStep, 0, req) // freezes and turns also end by themselves
	})
}

// cutLocal executes a step on this node.
func (r *Lister) cutLocal(ctx context.Context, _ ring.PartitionID, req rangecut.Request) (cutResponse, error) {
	if r.cfg.Router.State() == nil {
		return cutResponse{}, router.ErrNotMember
	}
	txns, err := rangecut.Node{Host: cutHost{r}, Turns: r.turns}.Handle(ctx, req)
	if err == nil {
		return cutResponse{Txns: txns}, nil
	}
	if refused := r.cfg.Executor.Leading(req.Partitions).Refused; len(refused) > 0 {
		var moved scanResponse
		err = moved.skipAll(refused)
		return cutResponse{NotLed: moved.notLed, Leaders: moved.leaders}, err
	}
	if errors.Is(err, rangeread.ErrChanged) {
		return cutResponse{Broken: true}, nil
	}
	return cutResponse{}, err
}

// cutHost implements rangecut.Host.
type cutHost struct{ *Lister }

func (h cutHost) Await(ctx context.Context, fn func(w *worker.Worker, done func())) error {
	done := make(chan struct{})
	if !h.cfg.Executor.Do(func(w *worker.Worker) { fn(w, func() { close(done) }) }) {
		return router.ErrClosed
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-h.cfg.Context.Done():
		return router.ErrClosed
	}
}

func (h cutHost) View(partitions []ring.PartitionID) (engine.View, error) {
	v, err := h.openMarked(partitions, new(snapshotResponse))
	if v == nil {
		return nil, cmp.Or(err, replica.ErrDropped)
	}
	return v, nil
}

func (h cutHost) Confirm(ctx context.Context, partitions []ring.PartitionID) error {
	leader := verifier{lister: h.Lister}
	err := leader.Confirm(ctx, partitions)
	return cmp.Or(err, worker.Refusal(leader.led.Mode()))
}

func (h cutHost) Keep(id uint64, v *rangecut.View) error { return h.views.Keep(id, v) }

func (h cutHost) Use(ctx context.Context, id uint64, fn func(*rangecut.View) error) error {
	return h.views.Grow(ctx, id, fn)
}

// scanKept is scanView for a view that was kept open. Its writes replace what the scan finds.
func (r *Lister) scanKept(ctx context.Context, v *rangecut.View, req scanRequest, resp *scanResponse) error {
	l, writes := req.List, v.Writes(rangeread.Range{Start: req.Start, End: req.End})
	var (
		written [][]byte
		added   Page
	)
	for i := range writes {
		w := &writes[i]
		written = append(written, w.Key)
		stored := w.Item
		if w.Deleted || !l.Filter.keeps(&stored) { // must not leave the page short: each further round would pass only a few
			req.Limit, req.entries = req.Limit+1, req.entries+min(req.entries, 1)
			continue
		}
		it := r.cfg.LeaderItem(v.View, &stored, w.Partition)
		if l.KeysOnly {
			it.Size, it.Value = len(it.Value), nil
		}
		added.Items = append(added.Items, it)
	}
	if err := r.scanView(ctx, v.View, nil, req, resp); err != nil || len(writes) == 0 {
		return err
	}
	scanned := resp.memory()
	resp.Items = slices.DeleteFunc(resp.Items, func(it Item) bool { return hasKey(written, it.Key) })
	resp.Page = merge([]Page{resp.Page, added}, l)
	return takeForPage(ctx, req.partitions, max(resp.memory()-scanned, 0))
}
