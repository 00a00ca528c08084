package membership

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/status/monitor"
)

// Admitter admits nodes to this node's cluster.
type Admitter struct {
	router    *router.Router
	state     *ClusterState
	liveness  *Liveness
	monitor   *monitor.Monitor
	groups    *Groups
	addresses *AddressCheck
}

// NewAdmitter returns an Admitter, which answers on the peer port.
func NewAdmitter(
	r *router.Router, t *transport.Transport, s *ClusterState, l *Liveness, m *monitor.Monitor, g *Groups, addresses *AddressCheck,
) *Admitter {
	d := &Admitter{r, s, l, m, g, addresses}
	t.Handle("POST "+joinPath, d)
	return d
}

// ServeHTTP admits a node that asks on the peer port.
func (d *Admitter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var a meta.JoinRequest
	dec := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxJoinBytes))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&a); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), d.router.Allow(joinTimeout, joinRoundTrips))
	defer cancel()
	resp, err := d.admit(ctx, a, r.URL.Query().Get(forceParameter))
	switch {
	case errors.As(err, new(*diskNeededError)), errors.As(err, new(*copyNeededError)), errors.As(err, new(*unconfirmedError)):
		http.Error(w, err.Error(), http.StatusLocked)
	case errors.Is(err, meta.ErrNameTaken), errors.Is(err, errAddressTaken), errors.Is(err, meta.ErrWrongCluster), errors.Is(err, meta.ErrLeft):
		http.Error(w, err.Error(), http.StatusConflict)
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(resp) // the node asks again if this is lost
	}
}

// admit makes a node a member, or updates its addresses if it is one. force is the node's ForceReplace.
func (d *Admitter) admit(ctx context.Context, a meta.JoinRequest, force string) (*Admission, error) {
	var wrongAddress error // is returned after the other refusals, which may name the member that has the address
	if s := d.router.State(); s != nil {
		if _, known := s.Member(a.UUID); !known {
			isMember, err := d.addresses.checkNewNode(ctx, s, a)
			if isMember {
				return nil, err
			}
			wrongAddress = err
		}
	}
	var node meta.Node
	s, err := d.state.Change(ctx, func(s *meta.State) (next *meta.State, err error) {
		if next, node, err = s.Admit(a, d.liveness.runs); err != nil {
			return nil, err
		}
		if err := cmp.Or(d.liveness.checkAddressFree(s, a), wrongAddress); err != nil {
			return nil, err
		}
		return next, d.checkReplacement(ctx, s, a, force) // again if another node is admitted meanwhile
	})
	if s := d.router.State(); errors.Is(err, router.ErrNoMajority) && s != nil {
		if _, _, refused := s.Admit(a, d.liveness.runs); refused == nil {
			err = cmp.Or(d.checkReplacement(ctx, s, a, force), err) // it names the groups and the remedy
		}
	}
	if err != nil {
		return nil, err
	}
	return &Admission{ClusterID: s.ClusterID, Node: node.ID, State: s}, nil
}

// forceParameter has JoinerConfig.ForceReplace in the query of a request to join.
const forceParameter = "force_replace"
