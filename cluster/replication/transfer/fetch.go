package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/layout"
)

// remoteSnapshot is an outgoingSnapshot of another node.
type remoteSnapshot struct {
	from  ring.NodeID
	group ring.PartitionID
	id    string
	// entries is the size of that node's entries of field indexes. It is 0 for a repair.
	entries int64
}

// Fetch fetches a snapshot of p for a member whose own is damaged. The other node must lead p, or know no leader.
// It returns the state's metadata.
func (t *Service) Fetch(ctx context.Context, p ring.PartitionID, from ring.NodeID) (File, layout.Meta, error) {
	if t.cfg.Files.usage() > maxUsage(p) { // before the other node opens a view, which it keeps for minutes
		return File{}, layout.Meta{}, diskspace.ErrFull
	}
	if s := t.cfg.Files.space; s != nil {
		if err := s.stillRefused(p); err != nil {
			return File{}, layout.Meta{}, err
		}
		s.noteRepair(p, 1)
		defer s.noteRepair(p, -1)
	}
	id, err := t.requestSnapshot(ctx, p, from)
	if err != nil {
		return File{}, layout.Meta{}, err
	}
	return t.fetch(ctx, remoteSnapshot{from: from, group: p, id: id})
}

// requestSnapshot asks a node to open a snapshot of p, and returns its ID.
func (t *Service) requestSnapshot(ctx context.Context, p ring.PartitionID, from ring.NodeID) (id string, err error) {
	resp, err := t.ask(ctx, http.MethodPost, from, p, "/copies")
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusCreated:
		b, err := io.ReadAll(io.LimitReader(resp.Body, 256))
		return string(b), err
	}
	return "", refused(resp)
}

// fetch stores another node's snapshot as a file.
func (t *Service) fetch(ctx context.Context, s remoteSnapshot) (File, layout.Meta, error) {
	pieces := &pieceReader{fetch: func(from int64) ([]byte, error) { return t.awaitPiece(ctx, s, from) }}
	f, meta, err := t.cfg.Files.receive(ctx, s.group, pieces, s.entries)
	if err != nil {
		return File{}, layout.Meta{}, fmt.Errorf("fetch snapshot of partition %d from node %d: %w", s.group, s.from, err)
	}
	return f, meta, nil
}

// pieceReader joins the pieces of a snapshot.
type pieceReader struct {
	fetch func(from int64) ([]byte, error)
	rest  []byte // of the last piece
	size  int64  // of all pieces so far
}

func (r *pieceReader) Read(b []byte) (int, error) {
	if len(r.rest) == 0 {
		piece, err := r.fetch(r.size)
		if err != nil {
			return 0, err
		}
		r.rest = piece
		r.size += int64(len(piece))
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// awaitPiece returns some bytes from an offset on, or io.EOF. It continues after a broken connection while the other node keeps the view.
func (t *Service) awaitPiece(ctx context.Context, s remoteSnapshot, from int64) ([]byte, error) {
	for began := time.Now(); ; {
		piece, end, err := t.fetchPiece(ctx, s, from)
		switch {
		case len(piece) > 0:
			return piece, nil
		case end:
			return nil, io.EOF
		case err != nil && (errors.As(err, new(*refusedError)) || t.stalled(time.Since(began))):
			return nil, err
		}
		if !routine.Sleep(ctx, retryPause) {
			return nil, context.Cause(ctx)
		}
	}
}

// fetchPiece returns what follows offset from. With an error it may return a part of the piece.
func (t *Service) fetchPiece(ctx context.Context, s remoteSnapshot, from int64) (piece []byte, end bool, err error) {
	resp, err := t.ask(ctx, http.MethodGet, s.from, s.group, "/"+s.id+"?from="+strconv.FormatInt(from, 10))
	if err != nil {
		return nil, false, err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		piece, err = io.ReadAll(io.LimitReader(resp.Body, pieceBytes))
		return piece, false, err
	case http.StatusNoContent:
		return nil, true, nil
	}
	return nil, false, refused(resp)
}
