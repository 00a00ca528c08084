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
	"slices"
	"time"
	"uuid"

	"github.com/ringkv/ringkv/cluster/members/formation"
	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

const (
	joinPath  = "/peer/v1/join"
	joinPause = 500 * time.Millisecond
	// searchWait is how long a node waits for the first answers at all its Join addresses. A machine that is gone gives none.
	searchWait = time.Second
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
	errNoMember     = errors.New("no member of a cluster has answered at the addresses in --join")
	errTwoClusters  = errors.New("--join leads to more than one cluster")
)

// JoinerConfig is what a Joiner needs. Join, Expect and ForceReplace are those of cluster.Config; the others are required.
type JoinerConfig struct {
	Process      *local.Process
	Peers        *transport.Transport
	Gossip       *gossip.Gossip
	Formation    *formation.Formation
	Invitations  *Invitations
	Request      func() meta.JoinRequest // how this node introduces itself
	Join         []string
	Expect       int
	ForceReplace string
}

// Joiner has this node admitted to a cluster, or forms one with other nodes.
type Joiner struct{ cfg JoinerConfig }

// NewJoiner returns a Joiner.
func NewJoiner(c JoinerConfig) *Joiner { return &Joiner{c} }

// Join asks members of the cluster that JoinerConfig.Join leads to until one admits this node, or with Expect forms a cluster with other
// nodes. It returns how this node is to begin: as an admitted one, or as one of the first members of a new cluster; neither if ctx has
// ended. A refusal that lasts for joinRefusedFor is an error. A node whose former disk is needed waits without a limit.
func (j *Joiner) Join(ctx context.Context) (admitted *Admission, formed *meta.State, err error) {
	var refusedSince, founderSince time.Time
	var warned joinWarning
	shared := false // the last refusal was that the only member has this node's address
	start := time.Now()
	wake := j.cfg.Formation.Formed()
	select { // if Join leads to two clusters, the faster answer must not decide
	case <-j.cfg.Gossip.Searched():
	case <-time.After(searchWait):
	case <-ctx.Done():
	}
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
	case due && (denied != nil || errors.Is(err, errTwoClusters)):
		j.cfg.Process.Logger.Warn("still not admitted", "reason", err)
	case due && errors.Is(err, errNoMember) && j.cfg.Invitations.Cluster() != "":
		j.warnOfInvitation()
	case due && (j.cfg.Expect == 0 || j.cfg.Formation.KnownCluster() != ""): // otherwise the formation logs what it waits for
		j.cfg.Process.Logger.Warn("still not admitted: --join must name the gossip address (port 7946 by default) of any running member, "+
			"and the --advertise of each node an address under which the others reach it",
			"join", j.cfg.Join, "addr", j.cfg.Request().Peer, "reason", err)
	default:
		return
	}
	*last = joinWarning{time.Now(), err.Error()}
}

func (j *Joiner) warnOfInvitation() {
	j.cfg.Process.Logger.Warn("this node has an empty data directory, and forms no new cluster: a running cluster lists it as a member",
		"data_dir", j.cfg.Process.DataDir, "reason", j.cfg.Invitations.explain())
}

// AwaitNoInvitation waits until no cluster invites this node. It returns false if ctx ends first.
func (j *Joiner) AwaitNoInvitation(ctx context.Context) bool {
	for warned := (time.Time{}); j.cfg.Invitations.Cluster() != ""; {
		if time.Since(warned) > joinWarnInterval {
			warned = time.Now()
			j.warnOfInvitation()
		}
		if !routine.Sleep(ctx, joinPause) {
			return false
		}
	}
	return true
}

// NotMember says what a node waits for that belongs to no cluster.
func (j *Joiner) NotMember() error {
	_, err := j.members()
	if errors.Is(err, errNoMember) {
		err = j.cfg.Invitations.explain()
	}
	if err != nil {
		return fmt.Errorf("%w: %w", router.ErrNotMember, err)
	}
	if j.cfg.Expect > 0 {
		return fmt.Errorf("%w: waiting to form a cluster of --expect %d nodes, or to be admitted to one (--join %v)", router.ErrNotMember, j.cfg.Expect, j.cfg.Join)
	}
	return fmt.Errorf("%w: waiting to be admitted (--join %v)", router.ErrNotMember, j.cfg.Join)
}

// denial is the decision that this node is not admitted: for good, or while the cluster may need its former disk.
type denial struct {
	reason    string
	postponed bool
	shared    bool // the member was not asked, because it has this node's peer address
}

func (e *denial) Error() string { return e.reason }

// oldCluster is this node's own decision not to join a cluster below feature.Oldest.
func oldCluster(peer string, level feature.Level) *denial {
	return &denial{reason: fmt.Sprintf("the cluster of %s is at feature level %d, and this build needs level %d: start this node with the build of "+
		`the members, or first raise the level: with "ringkv upgrade finish" if they run %s, and otherwise with "ringkv serve --migrate" on all of them`,
		peer, level, feature.Oldest, feature.OldestRelease)}
}

// members returns the live members of the cluster that this node was sent to. Join may lead to two clusters, if the machine of a removed
// node serves another one now. Then only an invitation tells which is meant. Errors: errNoMember, errTwoClusters.
func (j *Joiner) members() ([]gossip.Member, error) {
	members := slices.DeleteFunc(j.cfg.Gossip.Joinable(), func(m gossip.Member) bool { return !m.Alive || m.Node == 0 || m.Peer == "" })
	if len(members) == 0 {
		return nil, errNoMember
	}
	inviting := GossipUUID(j.cfg.Invitations.Cluster())
	if slices.ContainsFunc(members, func(m gossip.Member) bool { return m.Cluster == inviting }) {
		return slices.DeleteFunc(members, func(m gossip.Member) bool { return m.Cluster != inviting }), nil
	}
	named := slices.DeleteFunc(slices.Clone(members), func(m gossip.Member) bool { return !slices.Contains(j.cfg.Join, m.Addr) })
	named = append(named, members...) // the error prefers the addresses that the operator has written
	for _, m := range named {
		if first := named[0]; m.Cluster != first.Cluster {
			return nil, fmt.Errorf("%w: that of %s at %s, and that of %s at %s; name only members of one in --join",
				errTwoClusters, first.Name, first.Addr, m.Name, m.Addr)
		}
	}
	return members, nil
}

// askAll asks one member after the other until one decides. Its refusal counts: the next member may know less.
func (j *Joiner) askAll(ctx context.Context) (*Admission, error) {
	members, err := j.members()
	var shared error
	for _, m := range members {
		if m.Peer == j.cfg.Request().Peer { // it cannot be asked. If it is a former process of this node, gossip soon notices its end
			shared = &denial{reason: addressTaken(m.Peer, m.Name).Error(), shared: true}
			continue
		}
		var resp *Admission
		resp, err = j.ask(ctx, m.Peer, uuid.UUID(m.Cluster).String())
		if err == nil || errors.As(err, new(*denial)) {
			return resp, err
		}
	}
	return nil, cmp.Or(err, shared)
}

// ask asks the node at a peer address. The request names the cluster, so a node of another one that has taken the address refuses it.
func (j *Joiner) ask(ctx context.Context, peer, clusterID string) (*Admission, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout+joinRoundTrips*router.MaxRoundTrip)
	defer cancel()
	level, err := j.cfg.Peers.AskClusterLevel(ctx, peer, clusterID) // first, so that an old cluster does not gain a member that cannot run
	if err != nil {
		return nil, err
	}
	if level < feature.Oldest {
		return nil, oldCluster(peer, level)
	}
	request := j.cfg.Request()
	request.ClusterID = clusterID
	body, err := json.Marshal(request)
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
		admitted.Level = level
		return &admitted, nil
	case http.StatusConflict:
		return nil, &denial{reason: "refused: " + string(bytes.TrimSpace(b))}
	case http.StatusLocked:
		return nil, &denial{reason: string(bytes.TrimSpace(b)), postponed: true}
	}
	return nil, fmt.Errorf("%s: %s: %s", peer, resp.Status, bytes.TrimSpace(b))
}
