package transfer

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
)

// A snapshot waits only shortly for others, since its sender keeps a view open meanwhile; the metadata group's never does.
func TestLimitOfIncomingSnapshots(t *testing.T) {
	s := newIncomingSnapshots()
	var releases []func()
	for range maxIncoming {
		release, err := s.reserve(t.Context(), testPartition, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		releases = append(releases, release)
	}
	if _, err := s.reserve(t.Context(), testPartition, time.Millisecond); !errors.Is(err, errBusy) {
		t.Errorf("one more: %v", err)
	}
	if _, err := s.reserve(t.Context(), ring.MetaPartition, 0); err != nil {
		t.Errorf("the metadata group's: %v", err)
	}
	releases[0]()
	if _, err := s.reserve(t.Context(), testPartition, time.Minute); err != nil {
		t.Errorf("after one has ended: %v", err)
	}
}

// A leader may repeat its offer. Another offer for the same group ends the one before, unless it is of an older term.
func TestOffersOfOneGroup(t *testing.T) {
	s := newIncomingSnapshots()
	offer := func(id string, term uint64) (*incomingSnapshot, bool, context.Context, error) {
		ctx, cancel := context.WithCancelCause(t.Context())
		a, fresh, err := s.add(&incomingSnapshot{
			remoteSnapshot: remoteSnapshot{id: id, group: testPartition}, message: &raftpb.Message{Term: new(term)}, cancel: cancel, ended: make(chan struct{}),
		}, time.Hour)
		return a, fresh, ctx, err
	}
	first, fresh, ctx, err := offer("a", 5)
	if !fresh || err != nil {
		t.Fatalf("first offer: fresh %t, %v", fresh, err)
	}
	if again, fresh, _, _ := offer("a", 5); fresh || again != first {
		t.Error("a repeated offer begins another snapshot")
	}
	if _, _, _, err := offer("b", 4); !errors.Is(err, errReplaced) || ctx.Err() != nil {
		t.Errorf("an older leader's offer: %v; the first snapshot: %v", err, ctx.Err())
	}
	if _, fresh, _, err := offer("c", 6); !fresh || err != nil || !errors.Is(context.Cause(ctx), errReplaced) {
		t.Errorf("a newer leader's offer: fresh %t, %v; the first snapshot: %v", fresh, err, context.Cause(ctx))
	}
	s.end(first, errReplaced)
	if again, fresh, _, _ := offer("a", 5); fresh || again.err == nil {
		t.Error("the end of a snapshot is forgotten")
	}
}

// A change of leaders replaces snapshots. Their senders must neither warn nor report a failing job.
func TestReplacedSnapshotIsNoFailure(t *testing.T) {
	peers := http.NewServeMux()
	fetching := make(chan struct{})
	peers.HandleFunc("GET /", func(_ http.ResponseWriter, r *http.Request) { // the leaders never send a piece
		fetching <- struct{}{}
		<-r.Context().Done()
	})
	server := httptest.NewServer(peers)
	t.Cleanup(server.Close)
	var tasks sync.WaitGroup
	t.Cleanup(tasks.Wait)
	node := New(Config{
		Context: t.Context(), Go: tasks.Go, Files: newDir(t, worker.Normal), StallTimeout: time.Hour, Client: server.Client(),
		Addr:         func(ring.NodeID) (string, error) { return server.Listener.Addr().String(), nil },
		ClusterID:    func() string { return "test" },
		LedElsewhere: func(ring.PartitionID) ring.NodeID { return 0 },
	})
	peers.HandleFunc("PUT "+basePath+"{group}/{id}", node.handleOffer)
	offer := func(id string, term uint64) <-chan error {
		answer := make(chan error, 1)
		s := worker.OutgoingSnapshot{Group: testPartition, Message: &raftpb.Message{Type: new(raftpb.MsgSnap), Term: new(term)}}
		view := &outgoingSnapshot{id: id}
		view.touch()
		tasks.Go(func() { answer <- node.offer(s, 1, view) })
		return answer
	}

	first := offer("a", 5)
	<-fetching
	if err := <-offer("b", 4); !isPostponed(err) {
		t.Errorf("an older leader's offer counts as a failure: %v", err)
	}
	offer("c", 6)
	<-fetching
	if err := <-first; !isPostponed(err) {
		t.Errorf("the snapshot that a newer leader has replaced counts as a failure: %v", err)
	}
}
