package transfer

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// pieceBytes is the size of a piece. The last one stays in memory until the next is requested.
const pieceBytes = 1 << 20

// errSnapshotGone is returned for a piece that the sender cannot send any more. The transfer must start over from another view.
var errSnapshotGone = errors.New("the sender no longer has this snapshot")

// outgoingSnapshot is a view of a partition that another node fetches piece by piece. Two views never have the same ID.
//
// The view is read once. A receiver whose connection broke continues within the last piece or right behind it.
type outgoingSnapshot struct {
	id        string
	group     ring.PartitionID
	entries   int64 // size of the view's entries of field indexes
	body      *io.PipeReader
	closed    <-chan struct{}           // closed when the view is
	requested atomic.Pointer[time.Time] // when a piece was last requested

	reading chan struct{} // holds a token while a request uses what follows
	piece   []byte        // the last one; never changed, since an interrupted request may still be sending it
	start   int64         // its offset
	memory  budget.Claim  // for the last piece and the next one
}

// read returns what follows offset from, up to the end of a piece; nothing at the end of the snapshot.
func (s *outgoingSnapshot) read(ctx context.Context, from int64) ([]byte, error) {
	s.touch()
	select {
	case s.reading <- struct{}{}:
		defer func() { <-s.reading }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	end := s.start + int64(len(s.piece))
	if from < s.start || from > end {
		return nil, fmt.Errorf("%w: offset %d, it is at %d to %d", errSnapshotGone, from, s.start, end)
	}
	if from == end {
		if s.memory.Bytes() == 0 && s.memory.Wait(ctx, 2*pieceBytes) != nil {
			s.memory.Set(2 * pieceBytes) // a snapshot restores redundancy, so it is only delayed; each node fetches a few at most
		}
		next, err := io.ReadAll(io.LimitReader(s.body, pieceBytes))
		if err != nil {
			next = nil
		}
		s.piece, s.start = next, end
		if len(next) == 0 { // nothing follows, but the snapshot may stay open for minutes: see handleOpen
			s.memory.Release()
			return nil, err
		}
	}
	return s.piece[from-s.start:], nil
}

func (s *outgoingSnapshot) touch() { s.requested.Store(new(time.Now())) }

// idle is the time since a piece was last requested.
func (s *outgoingSnapshot) idle() time.Duration { return time.Since(*s.requested.Load()) }

// openSnapshot offers a view of a partition, and closes the view in the end. The caller must call closeSnapshot.
func (t *Service) openSnapshot(p ring.PartitionID, v engine.View) *outgoingSnapshot {
	entries := indexing.NewReader(v).Bytes(p)
	body, closed := t.stream(p, v)
	s := &outgoingSnapshot{id: rand.Text(), group: p, entries: entries, body: body, closed: closed, reading: make(chan struct{}, 1)}
	s.memory.Pool = t.cfg.Memory
	s.touch()
	t.outgoing.Store(s.id, s)
	return s
}

// Sending reports whether this node keeps a view for another node to fetch.
func (t *Service) Sending() bool {
	for range t.outgoing.Range {
		return true
	}
	return false
}

// closeSnapshot returns once the view is closed.
func (t *Service) closeSnapshot(s *outgoingSnapshot) {
	t.outgoing.Delete(s.id)
	_ = s.body.Close()
	<-s.closed
	s.reading <- struct{}{}
	s.memory.Release()
	s.memory.Pool = nil // for a request that has found s before
	<-s.reading
}

// stream writes a partition's snapshot from a view, as fast as the returned reader is read. It closes the view, and then closed,
// once everything was read or the reader is closed.
func (t *Service) stream(p ring.PartitionID, v engine.View) (body *io.PipeReader, closed <-chan struct{}) {
	pr, pw := io.Pipe()
	done := make(chan struct{})
	t.cfg.Go(func() {
		defer close(done)
		defer v.Close()
		w := bufio.NewWriterSize(pw, 256<<10)
		err := snapshot.Write(v, p, w)
		pw.CloseWithError(errors.Join(err, w.Flush()))
	})
	return pr, done
}

// handlePiece sends a piece of a snapshot, and 204 at its end.
func (t *Service) handlePiece(w http.ResponseWriter, r *http.Request) {
	from, err := strconv.ParseInt(r.URL.Query().Get("from"), 10, 64)
	if err != nil {
		http.Error(w, fmt.Sprintf("query parameter from: %v", err), http.StatusBadRequest)
		return
	}
	found, _ := t.outgoing.Load(r.PathValue("id"))
	s, ok := found.(*outgoingSnapshot)
	if !ok {
		http.Error(w, errSnapshotGone.Error(), http.StatusGone)
		return
	}
	piece, err := s.read(r.Context(), from)
	switch {
	case errors.Is(err, errSnapshotGone):
		http.Error(w, err.Error(), http.StatusGone)
	case err != nil:
		t.cfg.ReportCorrupt(s.group, err)
		http.Error(w, err.Error(), http.StatusInternalServerError)
	case len(piece) == 0:
		w.WriteHeader(http.StatusNoContent)
	default:
		w.Header().Set("Content-Length", strconv.Itoa(len(piece)))
		_, _ = w.Write(piece) // the receiver requests the missing part again
	}
}

// openLeaderView opens a view of the requested group. If this node gives none, openLeaderView answers the request itself.
func (t *Service) openLeaderView(w http.ResponseWriter, r *http.Request) (p ring.PartitionID, v engine.View, ok bool) {
	p, err := groupOf(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return 0, nil, false
	}
	ctx, cancel := context.WithTimeout(r.Context(), viewTimeout)
	defer cancel()
	if v, err = t.cfg.LeaderView(ctx, p); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return 0, nil, false
	}
	return p, v, true
}

// handleOpen opens a snapshot for a member whose replica is damaged. It is closed when the member has stopped requesting pieces.
func (t *Service) handleOpen(w http.ResponseWriter, r *http.Request) {
	p, v, ok := t.openLeaderView(w, r)
	if !ok {
		return
	}
	s := t.openSnapshot(p, v)
	t.cfg.Go(func() {
		defer t.closeSnapshot(s)
		for !t.stalled(s.idle()) {
			if !routine.Sleep(t.cfg.Context, t.cfg.StallTimeout/6) {
				return
			}
		}
	})
	w.WriteHeader(http.StatusCreated)
	_, _ = io.WriteString(w, s.id)
}
