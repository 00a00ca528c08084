package transfer

import (
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// Nodes of the first release (feature level 0) send a snapshot in one request, and start over if the connection breaks.

// errFirstRelease is returned if the other node is of the first release, which sends a snapshot in a single request.
var errFirstRelease = errors.New("the node runs the first release")

// streamStalls is for how many StallTimeouts such a node may be silent: it sends nothing while it receives four other snapshots,
// and while it verifies.
const streamStalls = 20

// sendStream sends a snapshot to such a node.
func (t *Service) sendStream(p ring.PartitionID, to ring.NodeID, message string, body io.Reader) error {
	req, err := t.request(t.cfg.Context, http.MethodPut, to, p, "")
	if err != nil {
		return err
	}
	req.Body = io.NopCloser(body)
	req.ContentLength = -1
	req.Header.Set(messageHeader, message)
	resp, err := t.cfg.ClientWithin(streamStalls * t.cfg.StallTimeout).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusNoContent {
		return refused(resp)
	}
	return nil
}

// fetchStream fetches a snapshot of p from such a node.
func (t *Service) fetchStream(ctx context.Context, p ring.PartitionID, from ring.NodeID) (File, layout.Meta, error) {
	resp, err := t.ask(ctx, http.MethodGet, from, p, "")
	if err != nil {
		return File{}, layout.Meta{}, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return File{}, layout.Meta{}, refused(resp)
	}
	return t.cfg.Files.receive(ctx, p, resp.Body, 0)
}

// handleStream receives a snapshot that such a node sends. The node waits for one answer to all of it.
func (t *Service) handleStream(w http.ResponseWriter, r *http.Request) {
	group, m, err := messageOf(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	release, err := t.incoming.reserve(r.Context(), group, maxStalls*t.cfg.StallTimeout)
	if err != nil {
		t.answer(w, err)
		return
	}
	defer release()
	f, _, err := t.cfg.Files.receive(r.Context(), group, r.Body, 0)
	if err == nil {
		err = t.install(group, m, f)
	}
	t.answer(w, err)
}

// handleStreamRequest sends the state of a group that this node leads to such a node. If reading fails the response ends early,
// which the receiver notices.
func (t *Service) handleStreamRequest(w http.ResponseWriter, r *http.Request) {
	p, v, ok := t.openLeaderView(w, r)
	if !ok {
		return
	}
	defer v.Close()
	if err := snapshot.Write(v, p, w); err != nil && !errors.Is(err, context.Canceled) {
		t.cfg.Logger.Warn("send state of a partition", "partition", p, "err", err)
		t.cfg.ReportCorrupt(p, err)
		panic(http.ErrAbortHandler)
	}
}
