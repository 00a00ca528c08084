// Package formation forms a cluster of several new nodes (--expect). It runs the protocol of package bootstrap: it finds the other
// nodes by gossip, exchanges proposals and votes with them over HTTP on the peer port, and stores this node's promises and votes.
package formation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"
	"uuid"

	"github.com/ringkv/ringkv/cluster/members/bootstrap"
	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/feature"
)

const (
	path         = "/peer/v1/form"
	maxBodyBytes = 4 << 20 // a State of 4096 partitions with 9 replicas each has 0.5 MB
	replyTimeout = 2 * time.Second
)

// Config is what a Formation needs of its node. Zero is valid only for Join and InvitedTo.
type Config struct {
	DataDir   string
	StartTime time.Time // of the node

	Name       string
	Expect     int      // nodes that form a cluster; 0: this node forms none with others
	Join       []string // gossip addresses of all nodes
	Partitions int
	Replicas   int
	Level      feature.Level // the highest at which the cluster may begin; 0: that of this build. For tests of this module.

	Identity    func() *datadir.Identity
	JoinRequest func() meta.JoinRequest // how this node introduces itself
	Members     func() []gossip.Member  // those that Join leads to: see gossip.Gossip.Joinable
	InvitedTo   func() string           // the ID of a cluster that has a member with this node's name and address, or ""
	GossipAddr  func() string           // IP address and port that this node's gossip listens on
	OwnAddr     func() string           // the same as Join would name it
	Client      *http.Client            // for the peer ports of other nodes

	Fail   func(error) // stops the node
	Logger *slog.Logger
}

// Formation is one node's part in forming a cluster: it answers the proposals of other nodes, and makes its own.
type Formation struct {
	cfg     Config
	changes chan change
	stopped chan struct{}              // closed when Run has returned
	formed  atomic.Pointer[meta.State] // the cluster that this node knows to have been formed
	known   chan struct{}              // closed when formed is set

	promised bool // before this start the node has promised a proposer something, so it may be a first member

	node     atomic.Pointer[bootstrap.Node] // how this node takes part; nil: not known yet
	record   bootstrap.Record               // of Run only, once that runs
	voteLogs logLimit                       // of Run only
	proposer proposer                       // of the goroutine that calls Step
}

// New returns a Formation with the promises and votes that this node has stored. If they are damaged, a member ignores that,
// since it does not vote any more.
func New(c Config, member bool) (*Formation, error) {
	f := &Formation{cfg: c, changes: make(chan change), stopped: make(chan struct{}), known: make(chan struct{}), voteLogs: logLimit{}}
	f.proposer.logs = logLimit{}
	r, err := loadRecord(c.DataDir)
	if err != nil && !member {
		return nil, err
	}
	if err != nil {
		c.Logger.Warn("the record of how the cluster was formed is unreadable; nothing depends on it any more", "err", err)
		return f, nil
	}
	f.record, f.promised = r, r.Promised != bootstrap.Ballot{}
	f.publish()
	return f, nil
}

// Formed is closed once this node knows that a cluster was formed.
func (f *Formation) Formed() <-chan struct{} { return f.known }

func (f *Formation) publish() {
	if f.record.Formed && f.formed.Load() == nil {
		f.formed.Store(f.record.State)
		close(f.known)
	}
}

// Abstain has this node answer proposals without voting, because it is a member or forms no cluster with others.
func (f *Formation) Abstain() { f.node.Store(&bootstrap.Node{JoinRequest: f.cfg.JoinRequest()}) }

// KnownCluster is the ID of the cluster that this node belongs to, of one that it could join, or of one that invites it; "" if it knows
// none.
func (f *Formation) KnownCluster() string {
	if id := f.cfg.Identity(); id.Member() {
		return id.ClusterID
	}
	for _, m := range f.cfg.Members() {
		if m.Alive && m.Node != 0 {
			return uuid.UUID(m.Cluster).String()
		}
	}
	if f.cfg.InvitedTo != nil {
		return f.cfg.InvitedTo()
	}
	return ""
}

// own is the cluster that was formed with this node as one of the first members, nil if there is none.
func (f *Formation) own() *meta.State {
	if s := f.formed.Load(); f.isMemberOf(s) {
		return s
	}
	return nil
}

// isMemberOf reports whether s, which may be nil, has this node.
func (f *Formation) isMemberOf(s *meta.State) bool {
	if s == nil {
		return false
	}
	_, ok := s.Member(f.cfg.Identity().UUID)
	return ok
}

// Handle registers the requests of other nodes.
func (f *Formation) Handle(register func(pattern string, h http.Handler)) {
	register("POST "+path, http.HandlerFunc(f.handle))
}

func (f *Formation) handle(w http.ResponseWriter, r *http.Request) {
	var q bootstrap.Request
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBodyBytes)).Decode(&q); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	reply, err := f.vote(r.Context(), q)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(reply) // a lost reply is a missing vote
}

// askNode sends a request to another node.
func (f *Formation) askNode(ctx context.Context, peer string, q bootstrap.Request) (reply bootstrap.Reply, err error) {
	body, err := json.Marshal(q)
	if err != nil {
		return reply, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+peer+path, bytes.NewReader(body))
	if err != nil {
		return reply, err
	}
	resp, err := f.cfg.Client.Do(req)
	if err != nil {
		return reply, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK { // 404: a build that can only join a cluster
		return reply, fmt.Errorf("%s: %s", peer, resp.Status)
	}
	return reply, json.NewDecoder(io.LimitReader(resp.Body, maxBodyBytes)).Decode(&reply)
}

func (f *Formation) warnDifference(name, setting, here, there string) {
	f.cfg.Logger.Warn("no cluster can form with a node whose settings differ; start both with the same",
		"node", name, "setting", setting, "here", here, "there", there)
}

// logLimit is when a message was last logged that could be repeated without end.
type logLimit map[string]time.Time

const (
	logInterval = 15 * time.Second
	maxLogNames = 64 // names come from other nodes
)

// due reports whether it is time to log a message, and notes that it is logged.
func (l logLimit) due(message string) bool {
	if time.Since(l[message]) < logInterval {
		return false
	}
	if len(l) >= maxLogNames {
		clear(l)
	}
	l[message] = time.Now()
	return true
}

var (
	errNotReady = errors.New("not ready to vote yet")
	errStopped  = errors.New("this node is stopping")
)
