package transfer

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

// maxIncoming is how many snapshots a node receives at a time, the metadata group's not counted.
const maxIncoming = 4

var (
	errBusy     = errors.New("this node is receiving other snapshots: try again")
	errReplaced = errors.New("a newer snapshot of the partition is being received")
)

// incomingSnapshot is a snapshot that this node fetches because a leader has offered it.
type incomingSnapshot struct {
	remoteSnapshot
	message *raftpb.Message
	cancel  context.CancelCauseFunc
	ended   chan struct{}
	err     error     // valid once ended is closed
	endTime time.Time // guarded by incomingSnapshots.mu
}

// incomingSnapshots are those that are under way, and for a while those that have ended: a leader that missed the answer asks again.
type incomingSnapshots struct {
	slots chan struct{} // holds a token for each that is being received

	mu   sync.Mutex // guards byID
	byID map[string]*incomingSnapshot
}

func newIncomingSnapshots() *incomingSnapshots {
	return &incomingSnapshots{slots: make(chan struct{}, maxIncoming), byID: make(map[string]*incomingSnapshot)}
}

// add returns the snapshot with d's ID, or adds d. It cancels an older one of the same group: a leader that offers another
// snapshot has abandoned the first, and a leader of a later term does not depend on it. Ended ones are forgotten after keep.
func (s *incomingSnapshots) add(d *incomingSnapshot, keep time.Duration) (have *incomingSnapshot, added bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.byID[d.id]; old != nil {
		return old, false, nil
	}
	for id, old := range s.byID {
		switch {
		case !old.endTime.IsZero():
			if time.Since(old.endTime) > keep {
				delete(s.byID, id)
			}
		case old.group != d.group:
		case old.message.GetTerm() > d.message.GetTerm():
			return nil, false, errReplaced
		default:
			old.cancel(errReplaced)
		}
	}
	s.byID[d.id] = d
	return d, true, nil
}

func (s *incomingSnapshots) end(d *incomingSnapshot, err error) {
	s.mu.Lock()
	d.endTime = time.Now()
	s.mu.Unlock()
	d.err = err
	close(d.ended)
}

// reserve waits for up to within until a snapshot of p may be received. The metadata group's is small and never waits. A long
// wait would be of no use: the sender keeps its view open meanwhile, and had better come again with a new one.
func (s *incomingSnapshots) reserve(ctx context.Context, p ring.PartitionID, within time.Duration) (release func(), err error) {
	if p == ring.MetaPartition {
		return func() {}, nil
	}
	select {
	case s.slots <- struct{}{}:
		return func() { <-s.slots }, nil
	case <-time.After(within):
		return nil, errBusy
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// messageOf reads the raft message that a snapshot belongs to.
func messageOf(r *http.Request) (ring.PartitionID, *raftpb.Message, error) {
	group, err := groupOf(r)
	if err != nil {
		return 0, nil, err
	}
	b, err := base64.StdEncoding.DecodeString(r.Header.Get(messageHeader))
	if err != nil {
		return 0, nil, fmt.Errorf("header %s: %w", messageHeader, err)
	}
	m := &raftpb.Message{}
	if err := proto.Unmarshal(b, m); err != nil {
		return 0, nil, fmt.Errorf("header %s: %w", messageHeader, err)
	}
	if m.GetType() != raftpb.MsgSnap {
		return 0, nil, fmt.Errorf("header %s: a message of type %v", messageHeader, m.GetType())
	}
	return group, m, nil
}

// handleOffer fetches the snapshot that a leader offers. It answers 204 once the snapshot is here, and 202 after a sixth of the
// StallTimeout while it is on its way: then the leader asks again.
func (t *Service) handleOffer(w http.ResponseWriter, r *http.Request) {
	group, m, err := messageOf(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	d, err := t.accept(remoteSnapshot{replica.ID(m.GetFrom()).Node(), group, r.PathValue("id"), entriesOf(r.Header)}, m)
	if err != nil {
		t.answer(w, err)
		return
	}
	select {
	case <-d.ended:
	case <-time.After(t.cfg.StallTimeout / 6):
		w.WriteHeader(http.StatusAccepted)
		return
	case <-r.Context().Done():
		return
	}
	t.answer(w, d.err)
}

// answer tells a sender whether this node has its snapshot.
func (t *Service) answer(w http.ResponseWriter, err error) {
	switch {
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case errors.Is(err, errBusy), errors.Is(err, errReplaced), t.cfg.Context.Err() != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case errors.Is(err, diskspace.ErrFull):
		http.Error(w, err.Error(), http.StatusInsufficientStorage)
	default:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// accept fetches and installs a snapshot in the background, unless that is under way.
func (t *Service) accept(s remoteSnapshot, m *raftpb.Message) (*incomingSnapshot, error) {
	ctx, cancel := context.WithCancelCause(t.cfg.Context)
	offered := &incomingSnapshot{remoteSnapshot: s, message: m, cancel: cancel, ended: make(chan struct{})}
	d, added, err := t.incoming.add(offered, 2*maxStalls*t.cfg.StallTimeout)
	if !added {
		cancel(nil)
		return d, err
	}
	t.cfg.Go(func() {
		defer cancel(nil)
		t.incoming.end(d, t.fetchAndInstall(ctx, d))
	})
	return d, nil
}

func (t *Service) fetchAndInstall(ctx context.Context, d *incomingSnapshot) error {
	release, err := t.incoming.reserve(ctx, d.group, t.cfg.StallTimeout/3)
	if err != nil {
		return err
	}
	defer release()
	f, _, err := t.fetch(ctx, d.remoteSnapshot)
	if errors.Is(err, errNoRoom) {
		routine.Sleep(ctx, t.cfg.StallTimeout/6) // raft offers the next snapshot as soon as it hears of this one
	}
	if err != nil {
		return err
	}
	return t.install(d.group, d.message, f)
}

func (t *Service) install(p ring.PartitionID, m *raftpb.Message, f File) error {
	err := t.cfg.Install(p, m, f)
	if err != nil {
		f.Remove()
	}
	return err
}
