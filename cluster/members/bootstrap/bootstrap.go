// Package bootstrap implements the protocol by which nodes without a cluster create exactly one. It does no I/O and uses no clock,
// randomness or goroutine. DESIGN.md describes the protocol and its correctness.
package bootstrap

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/feature"
)

// Level is the feature level in the first data of a cluster. It is fixed, so that all founders write identical data, whatever their
// builds. The founders adopt meta.State.FirstLevel before they serve.
const Level feature.Level = 1

// Settings must be equal on all nodes that create a cluster together.
type Settings struct {
	Expect     int      `json:"expect"` // number of votes required
	Join       []string `json:"join"`   // addresses of all nodes, sorted, without duplicates
	Partitions int      `json:"partitions"`
	Replicas   int      `json:"replicas"`
}

// ErrExpect is returned when Settings.Expect does not fit the number of addresses.
var ErrExpect = errors.New("--expect does not fit --join")

// CheckExpect checks that any two groups of expect nodes have a node in common.
func CheckExpect(expect, addresses int) error {
	switch {
	case expect > addresses:
		return fmt.Errorf("%w: --expect is %d, but --join and this node's own address make only %d: name all nodes in --join, the same on each",
			ErrExpect, expect, addresses)
	case 2*expect <= addresses:
		return fmt.Errorf("%w: --expect is %d, which is not more than half of the %d addresses in --join (this node's own included), "+
			"so two clusters could form: use %d to %d", ErrExpect, expect, addresses, addresses/2+1, addresses)
	}
	return nil
}

// Difference is a setting that differs between two nodes.
type Difference struct {
	Setting string `json:"setting"` // the flag's name
	Asker   string `json:"asker"`   // value at the proposer
	Voter   string `json:"voter"`   // value at the voter
}

// compare returns a setting that differs between voter and proposer, nil if there is none.
func compare(voter, proposer Settings) *Difference {
	text := func(v any) string { return fmt.Sprint(v) }
	for _, d := range []Difference{
		{"--expect", text(proposer.Expect), text(voter.Expect)},
		{"--join", strings.Join(proposer.Join, ","), strings.Join(voter.Join, ",")},
		{"--partitions", text(proposer.Partitions), text(voter.Partitions)},
		{"--replicas", text(proposer.Replicas), text(voter.Replicas)},
	} {
		if d.Asker != d.Voter {
			return &d
		}
	}
	return nil
}

// Ballot is the number of a proposal. The zero Ballot is lower than all others.
type Ballot struct {
	Round uint64 `json:"round"`
	UUID  string `json:"uuid"` // of the proposer
}

// higherThan compares ballots by round. In the same round, the lower UUID wins.
func (b Ballot) higherThan(other Ballot) bool {
	return cmp.Or(cmp.Compare(b.Round, other.Round), cmp.Compare(other.UUID, b.UUID)) > 0
}

// Node is a participant.
type Node struct {
	Settings    Settings
	Addr        string // its own address in Settings.Join
	JoinRequest meta.JoinRequest
}

// Step is the type of a Request.
type Step string

// The steps of a proposal.
const (
	Prepare Step = "prepare" // requests a promise to accept no lower ballot
	Accept  Step = "accept"  // requests a vote for State
	Formed  Step = "formed"  // announces that State has enough votes: the cluster exists
	Query   Step = "ask"     // asks whether there is a cluster; changes nothing
)

// Request is sent by a proposer to all nodes, including itself.
type Request struct {
	Step     Step        `json:"step"`
	Name     string      `json:"name"` // of the proposer, for logs
	Settings Settings    `json:"settings"`
	Ballot   Ballot      `json:"ballot"`
	State    *meta.State `json:"state,omitempty"` // the new cluster; set in Accept and Formed
}

// Reply is a voter's reply to a Request.
type Reply struct {
	Granted     bool             `json:"granted"`
	Addr        string           `json:"addr"` // the voter's address in Settings.Join
	JoinRequest meta.JoinRequest `json:"node"`
	Promised    Ballot           `json:"promised"` // highest promised ballot
	// Newest is the highest feature level that the voter's build understands. Only votes from feature.Oldest on count.
	Newest feature.Level `json:"newest,omitempty"`
	// Accepted is the ballot in which the voter voted for State.
	Accepted Ballot      `json:"accepted"`
	State    *meta.State `json:"state,omitempty"`
	Formed   bool        `json:"formed,omitempty"` // State has enough votes
	// Cluster is the ID of a cluster that the voter belongs to or has found. Such a voter does not vote.
	Cluster string      `json:"cluster,omitempty"`
	Differs *Difference `json:"differs,omitempty"` // the reason not to vote
}

// Record is a voter's durable state.
type Record struct {
	Promised Ballot      `json:"promised"`
	Accepted Ballot      `json:"accepted"`
	State    *meta.State `json:"state,omitempty"`
	Formed   bool        `json:"formed,omitempty"`
}

// Handle processes a request. If changed is true, next must be durable before the reply is sent. cluster is the ID of a cluster
// that the voter belongs to or has found, or "".
func (n Node) Handle(r Record, q Request, cluster string) (next Record, reply Reply, changed bool) {
	if q.Step == Formed && q.State != nil && !r.Formed {
		r.State, r.Formed, changed = q.State, true, true
	}
	reply = Reply{Addr: n.Addr, JoinRequest: n.JoinRequest, Cluster: cluster, Newest: feature.Newest}
	switch {
	case r.Formed || cluster != "" || q.Step == Query || q.Step == Formed:
	case compare(n.Settings, q.Settings) != nil:
		reply.Differs = compare(n.Settings, q.Settings)
	case r.Promised.higherThan(q.Ballot):
	case q.Step == Prepare:
		changed = r.Promised != q.Ballot
		r.Promised, reply.Granted = q.Ballot, true
	case q.Step == Accept && q.State != nil && CheckLevel(q.State) == nil:
		changed = r.Accepted != q.Ballot
		r.Promised, r.Accepted, r.State, reply.Granted = q.Ballot, q.Ballot, q.State, true
	}
	reply.Promised, reply.Accepted, reply.Formed = r.Promised, r.Accepted, r.Formed
	if q.Step != Accept { // the proposer has it
		reply.State = r.State
	}
	return r, reply, changed
}

// Proposer runs the proposals of one node, one at a time.
type Proposer struct {
	round uint64 // the highest seen
}

// Errors of proposals.
var (
	// ErrTooFew is returned when fewer than Settings.Expect nodes have voted.
	ErrTooFew = errors.New("too few nodes agree")
	// ErrClusterExists is returned when a voter belongs to a cluster. The proposer should join that one.
	ErrClusterExists = errors.New("there is a cluster already")
)

// Start starts a proposal with a higher ballot than all that this node has seen. r is the node's Record. next must be durable
// before the request is sent, so that the node never uses a ballot twice.
func (p *Proposer) Start(n Node, r Record) (next Record, q Request) {
	p.round = max(p.round, r.Promised.Round) + 1
	r.Promised = Ballot{Round: p.round, UUID: n.JoinRequest.UUID}
	return r, Request{Step: Prepare, Name: n.JoinRequest.Name, Settings: n.Settings, Ballot: r.Promised}
}

// Next returns the request to send after the replies to q: Accept after Prepare, Formed after Accept. clusterID is used if no State
// has been proposed yet. Errors: ErrTooFew, ErrClusterExists, and those of CheckLevel and meta.Bootstrap.
func (p *Proposer) Next(q Request, replies []Reply, clusterID string) (Request, error) {
	for _, r := range replies {
		p.round = max(p.round, r.Promised.Round)
		if r.Formed {
			q.Step, q.State = Formed, r.State
			return q, nil
		}
	}
	for _, r := range replies {
		if r.Cluster != "" {
			return q, fmt.Errorf("%w: %s", ErrClusterExists, r.Cluster)
		}
	}
	votes := granted(q.Settings, replies)
	if len(votes) < q.Settings.Expect {
		return q, fmt.Errorf("%w: %d of %d%s", ErrTooFew, len(votes), q.Settings.Expect, oldVoters(replies))
	}
	if q.Step == Accept {
		q.Step = Formed
		return q, nil
	}
	q.Step, q.State = Accept, accepted(votes)
	if q.State != nil {
		return q, CheckLevel(q.State)
	}
	var err error
	q.State, err = newState(q.Settings, votes, clusterID)
	return q, err
}

// CheckLevel returns an error if a new cluster would begin below feature.Oldest.
func CheckLevel(s *meta.State) error {
	if s.FirstLevel >= feature.Oldest {
		return nil
	}
	return fmt.Errorf("nodes with an older build have voted for a cluster at feature level %d, and this build needs level %d: "+
		"start this node with their build; or, if that cluster has never served, start all nodes with this build and empty data directories",
		s.FirstLevel, feature.Oldest)
}

// oldVoters names the voters whose builds are too old, as the end of a sentence. It returns "" if there is none.
func oldVoters(replies []Reply) string {
	var names []string
	for _, r := range replies {
		if r.Newest < feature.Oldest {
			names = append(names, r.JoinRequest.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return fmt.Sprintf("; builds older than %s do not count: unless they form a cluster of their own, start %s with this build and "+
		"empty data directories", feature.OldestRelease, strings.Join(names, ", "))
}

// granted returns the replies that grant the request, one for each address.
func granted(s Settings, replies []Reply) []Reply {
	var votes []Reply
	for _, r := range replies {
		counted := slices.ContainsFunc(votes, func(v Reply) bool { return v.Addr == r.Addr })
		if r.Granted && r.Newest >= feature.Oldest && !counted && slices.Contains(s.Join, r.Addr) {
			votes = append(votes, r)
		}
	}
	return votes
}

// accepted returns the State with the highest ballot that any voter has accepted, nil if there is none.
func accepted(votes []Reply) *meta.State {
	var last Reply
	for _, v := range votes {
		if v.State != nil && v.Accepted.higherThan(last.Accepted) {
			last = v
		}
	}
	return last.State
}

// newState returns the State of a new cluster with all voters.
func newState(s Settings, votes []Reply, clusterID string) (*meta.State, error) {
	slices.SortFunc(votes, func(a, b Reply) int { return cmp.Compare(a.JoinRequest.Name, b.JoinRequest.Name) })
	var founders []meta.Node
	level := feature.Newest
	for _, v := range votes {
		founders, level = append(founders, v.JoinRequest.Node()), min(level, v.Newest)
	}
	state, err := meta.Bootstrap(clusterID, s.Partitions, s.Replicas, founders...)
	if err != nil {
		return nil, err
	}
	state.FirstLevel = level
	return state, nil
}
