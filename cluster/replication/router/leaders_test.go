package router

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/ring"
)

// twoNodes is the Router of node 1.
func twoNodes(t *testing.T) *Router {
	t.Helper()
	s, err := meta.Bootstrap("c", 2, 3, meta.Node{UUID: "u", Name: "n1", Weight: 1})
	if err != nil {
		t.Fatal(err)
	}
	r := New(func() ring.NodeID { return 1 })
	r.SetState(s)
	return r
}

func (r *Router) wantLeader(t *testing.T, want ring.NodeID) {
	t.Helper()
	if got := r.Leader(0); got != want {
		t.Errorf("leader is node %d, want %d", got, want)
	}
}

func TestNewerTermsWin(t *testing.T) {
	r := twoNodes(t)
	r.wantLeader(t, 0)
	r.Learn(0, 2, 5)
	r.Learn(0, 3, 4)
	r.wantLeader(t, 2)
	r.Learn(0, 0, 5) // a member knows of no leader any more
	r.wantLeader(t, 0)
	r.Learn(0, 2, 5)
	r.Learn(0, 3, 6)
	r.wantLeader(t, 3)
}

func TestInvalidate(t *testing.T) {
	r := twoNodes(t)
	r.Learn(0, 2, 5)
	r.Invalidate(0, 3, 4) // says nothing of node 2
	r.wantLeader(t, 2)
	r.Invalidate(0, 2, 3)
	r.wantLeader(t, 3)
	r.Invalidate(0, 3, 0)
	r.wantLeader(t, 0)
}

// An answer of this node, or about it, may be older than its election, which the worker reports once.
func TestOwnLeadershipIsNotInvalidated(t *testing.T) {
	r := twoNodes(t)
	r.Learn(0, 1, 5)
	r.Invalidate(0, 1, 0)
	r.Invalidate(0, 1, 2)
	r.wantLeader(t, 1)
	r.Learn(0, 0, 5)
	r.Invalidate(0, 1, 2) // nothing is known: the answer helps
	r.wantLeader(t, 2)
	r.Invalidate(0, 2, 1) // only the worker says whether this node leads
	r.wantLeader(t, 0)
}

func TestOnlyAFailureOfTheNodeInvalidates(t *testing.T) {
	for err, leader := range map[error]ring.NodeID{transport.ErrExpired: 2, transport.ErrUnreachable: 0, transport.ErrConnLost: 0} {
		t.Run(err.Error(), func(t *testing.T) {
			r := twoNodes(t)
			r.Learn(0, 2, 5)
			if !r.ShouldRetry(0, 2, Options{Repeatable: true}, err) {
				t.Error("the request is not repeated")
			}
			r.wantLeader(t, leader)
		})
	}
}
