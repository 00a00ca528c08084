package membership

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/ringkv/ringkv/cluster/formation"
	"github.com/ringkv/ringkv/cluster/gossip"
	"github.com/ringkv/ringkv/cluster/internal/local"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/transport"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

const (
	joinPath  = "/peer/v1/join"
	joinPause = 500 * time.Millisecond
	// A member takes at most joinTimeout and joinRoundTrips to admit a node. The node has measured no round trip, so it allows for the longest.
	joinTimeout    = 5 * time.Second
	joinRoundTrips = 10
	// joinWarnAfter is for how long joining may take before a warning, joinWarnInterval the time between two warnings.
	joinWarnAfter    = 3 * time.Second
	joinWarnInterval = 15 * time.Second
	// joinRefusedFor is for how long a refused node repeats its request: a machine that comes back with an empty disk is
	// refused its old name until the others have noticed that its former process is gone.
	joinRefusedFor = 30 * time.Second
	// firstStateTimeout is for how long a first member asks for the first State before it joins without. All nodes that knew it
	// may have been replaced; then its groups have had leaders without it.
	firstStateTimeout = 30 * time.Second
	maxJoinBytes      = 1 << 20
)

// Admission is what an admitted node needs to begin.
type Admission struct {
	ClusterID string      `json:"cluster_id"`
	Node      ring.NodeID `json:"node"`
	State     *meta.State `json:"state"`

	Level feature.Level `json:"-"` // of the cluster; the node asks for it separately
}

// isNewFounder reports whether the node is one of the first members and has never begun. It must create its replicas from the first
// State, as the others did: otherwise only a leader creates them, and groups that need their votes never elect one.
func (r *Admission) isNewFounder() bool {
	me, _ := r.State.Node(r.Node)
	return me.Meta.Epoch() == 1 && me.Incarnation == 0
}

var (
	errNoFirstState = errors.New("this node is one of the first members, and no other has told it how the cluster was formed")
	errNoMember     = errors.New("no member of a cluster found by gossip")
)

// JoinerConfig is what a Joiner needs. Join, Expect and ForceReplace are those of cluster.Config; the others are required.
type JoinerConfig struct {
	Process      *local.Process
	Peers        *transport.Transport
	Gossip       *gossip.Gossip
	Formation    *formation.Formation
	Request      func() meta.JoinRequest // how this node introduces itself
	Join         []string
	Expect       int
	ForceReplace string
}

// Joiner has this node admitted to a cluster, or forms one with other nodes.
type Joiner struct{ cfg JoinerConfig }

// NewJoiner returns a Joiner.
func NewJoiner(c JoinerConfig) *Joiner { return &Joiner{c} }

// Join asks any member to be admitted until one agrees, or with Expect forms a cluster with other nodes. It returns how this
// node is to begin: as an admitted one, or as one of the first members of a new cluster; neither if ctx has ended. A refusal that
// lasts for joinRefusedFor is an error. A node whose former disk is needed waits without a limit.
func (j *Joiner) Join(ctx context.Context) (admitted *Admission, formed *meta.State, err error) {
	var refusedSince, founderSince time.Time
	var warned joinWarning
	shared := false // the last refusal was that the only member has this node's address
	start := time.Now()
	wake := j.cfg.Formation.Formed()
	for {
		if s := j.cfg.Formation.Step(ctx); s != nil {
			return nil, s, nil
		}
		var denied *denial
		resp, err := j.askAll(ctx)
		if err == nil && resp.isNewFounder() {
			if founderSince = cmp.Or(founderSince, time.Now()); time.Since(founderSince) < firstStateTimeout {
				err = errNoFirstState
			}
		}
		switch {
		case err == nil:
			return resp, nil, nil
		case ctx.Err() != nil:
			return nil, nil, nil //nolint:nilerr // the node stops; that is no failure to join
		case shared && errors.Is(err, errNoMember): // the refusal lasts: probes of that member reach this node, so gossip keeps losing it
		case !errors.As(err, &denied) || denied.postponed:
			refusedSince = time.Time{}
		case refusedSince.IsZero():
			refusedSince = time.Now()
		case time.Since(refusedSince) > joinRefusedFor:
			return nil, nil, fmt.Errorf("join cluster: %w", err)
		}
		if denied != nil {
			shared = denied.shared
		}
		if time.Since(start) > joinWarnAfter {
			j.warn(err, &warned)
		}
		select {
		case <-ctx.Done():
			return nil, nil, nil
		case <-wake:
			wake = nil
		case <-time.After(joinPause):
		}
	}
}

// joinWarning is the last warning of a node that is not admitted.
type joinWarning struct {
	at     time.Time
	reason string
}

// warn logs why this node is not admitted: every joinWarnInterval, and at once if other groups than before need its former disk.
func (j *Joiner) warn(err error, last *joinWarning) {
	var denied *denial
	switch due := time.Since(last.at) > joinWarnInterval; {
	case errors.As(err, &denied) && denied.postponed && (due || last.reason != denied.reason):
		j.cfg.Process.Logger.Warn("this node has an empty data directory, and waits: the cluster may need its former disk", "data_dir", j.cfg.Process.DataDir, "reason", err)
	case due && denied != nil:
		j.cfg.Process.Logger.Warn("still not admitted", "reason", err)
	case due && (j.cfg.Expect == 0 || j.cfg.Formation.KnownCluster() != ""): // otherwise the formation logs what it waits for
		j.cfg.Process.Logger.Warn("still not admitted: --join must name the gossip address (port 7946 by default) of any running member, "+
			"and the --advertise of each node an address under which the others reach it",
			"join", j.cfg.Join, "addr", j.cfg.Request().Peer, "reason", err)
	default:
		return
	}
	*last = joinWarning{time.Now(), err.Error()}
}

// NotMember says what a node waits for that belongs to no cluster.
func (j *Joiner) NotMember() error {
	if j.cfg.Expect > 0 {
		return fmt.Errorf("%w: waiting to form a cluster of --expect %d nodes, or to be admitted to one (--join %v)", router.ErrNotMember, j.cfg.Expect, j.cfg.Join)
	}
	return fmt.Errorf("%w: waiting to be admitted (--join %v)", router.ErrNotMember, j.cfg.Join)
}

// denial is a member's decision not to admit this node: for good, or while the cluster may need its former disk.
type denial struct {
	reason    string
	postponed bool
	shared    bool // the member was not asked, because it has this node's peer address
}

func (e *denial) Error() string { return e.reason }

// askAll asks one member after the other until one decides. Its refusal counts: the next member may know less.
func (j *Joiner) askAll(ctx context.Context) (*Admission, error) {
	var err, shared error
	for _, m := range j.cfg.Gossip.Members() {
		if !m.Alive || m.Node == 0 || m.Peer == "" {
			continue
		}
		if m.Peer == j.cfg.Request().Peer { // it cannot be asked. If it is a former process of this node, gossip soon notices its end
			shared = &denial{reason: addressTaken(m.Peer, m.Name).Error(), shared: true}
			continue
		}
		var resp *Admission
		resp, err = j.ask(ctx, m.Peer)
		if err == nil || errors.As(err, new(*denial)) {
			return resp, err
		}
	}
	return nil, cmp.Or(err, shared, errNoMember)
}

func (j *Joiner) ask(ctx context.Context, peer string) (*Admission, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout+joinRoundTrips*router.MaxRoundTrip)
	defer cancel()
	body, err := json.Marshal(j.cfg.Request())
	if err != nil {
		return nil, err
	}
	target := "http://" + peer + joinPath
	if j.cfg.ForceReplace != "" {
		target += "?" + url.Values{forceParameter: {j.cfg.ForceReplace}}.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	resp, err := j.cfg.Peers.Client().Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxJoinBytes))
	if err != nil {
		return nil, err
	}
	switch resp.StatusCode {
	case http.StatusOK:
		var admitted Admission
		if err := json.Unmarshal(b, &admitted); err != nil || admitted.Node == 0 || admitted.State == nil {
			return nil, fmt.Errorf("%s: unreadable answer (%v)", peer, err)
		}
		if admitted.Level, err = j.cfg.Peers.AskClusterLevel(ctx, peer, admitted.ClusterID); err != nil {
			return nil, err
		}
		return &admitted, nil
	case http.StatusConflict:
		return nil, &denial{reason: "refused: " + string(bytes.TrimSpace(b))}
	case http.StatusLocked:
		return nil, &denial{reason: string(bytes.TrimSpace(b)), postponed: true}
	}
	return nil, fmt.Errorf("%s: %s: %s", peer, resp.Status, bytes.TrimSpace(b))
}
