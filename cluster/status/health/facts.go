// Package health finds what is wrong in a cluster, what that means for clients, and what to do. It is the one place for these rules
// and their sentences: the web page, "ringkv status" and GET /v1/cluster/health show them.
//
// It is pure: facts in, problems out. A sentence must be true whenever it is shown, so a rule says nothing that the facts leave open.
package health

import (
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/requests/reports"
	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/storage/jobs"
)

// Facts are what one node knows of the cluster and was told by the others.
type Facts struct {
	Now        time.Time
	Self       int // index in Nodes of the node that asks, -1 if it is none
	Replicas   int // that each partition should have
	Nodes      []Node
	Partitions []Partition
	Metadata   Partition // the group that stores members and placement
	Archives   []backups.Archive
	Vacuums    []vacuumstatus.Vacuum // the oldest first
	// VacuumFailures are those that no completed vacuum has made up for.
	VacuumFailures []vacuumstatus.Failure
	Successor      string  // the ID of the cluster that a switchover has chosen; "" if none is known
	Standby        Standby // counts only if the Figures of some node say that the cluster is one
	// ZonesPending says that the placement ignores zones until every node has one.
	ZonesPending bool
	// ConsumerGroups are the last reports of the groups, by their positions.
	ConsumerGroups []reports.Group
	// Indexes are the field indexes, ordered by name. Their Bytes and Misfits are not set.
	Indexes []fieldindex.Status
	// UnequalReplicas are the partitions whose replicas differ; nil if they were not compared.
	UnequalReplicas *int
	// SecondsLeft is the time until all moves have ended, 0 if it is not known.
	SecondsLeft float64
	Copies      []Copy
	// WritesPaced says that writes have waited for a copy in the last seconds, even if that copy has ended.
	WritesPaced bool
	// Unreached says for how long a node has had no connection to another one. Both keys are indexes in Nodes.
	Unreached map[int]map[int]time.Duration
}

// Node is a member.
type Node struct {
	Name     string
	HTTP     string // address
	Zone     string
	Draining bool
	Removing bool // it leaves the cluster after draining
	Replaced bool // it is down for so long that its replicas are placed elsewhere

	Alive    bool      // some node reaches it
	Answers  bool      // it answered just now
	LastSeen time.Time // of a node that is not alive; zero if that is not known
	Version  string    // "" if it is not known

	// LacksForCopies is how many bytes of disk space it lacks to receive a replica that belongs on it; 0 if it has refused none.
	LacksForCopies int64

	Sick    *Sickness // nil: it is well
	Figures *Figures  // nil if it did not answer
}

// Figures are what a node tells about itself. They travel between nodes as JSON: add fields, and don't rename any.
type Figures struct {
	DiskFree    int64         // bytes
	DiskReserve int64         // bytes that should stay free
	DiskLevel   int           // 0: enough space; 1: it gives leaderships away; 2: it takes no puts; 3: only reads
	DiskFullIn  time.Duration // until the reserve is reached, at the pace of the last DiskTrend; 0: not foreseeable
	DiskSince   time.Time     // since when DiskLevel is above 0, if that is known

	DiskTrend  time.Duration // time that DiskFullIn is measured over, up to an hour
	DiskUsed   int64         // bytes by which the free space fell in that time
	DataGrowth int64         // bytes by which the node's storage grew in that time

	Fsync          time.Duration // 99th percentile of the last minute; 0 if there were too few
	FsyncUsual     time.Duration // the same of the hour before; 0 if it is not known
	FsyncSlowSince time.Time     // zero: it is not slow

	RefusedWrites int // of the last minute: not executed, although the request was right
	RefusedSince  time.Time
	LastRefused   time.Time // zero: none in the last hour

	Denied Denials `json:",omitzero"`

	// The highest mode among the partitions that it leads. At most one is set.
	Restoring bool
	Standby   bool `json:",omitempty"`
	Suspended bool `json:",omitempty"`

	CertificateExpiry time.Time // of HTTPS; zero: it has none that expires
	DamagedReplicas   int       // that are not replaced yet

	// MetadataBehind is for how long its replica of the metadata group has lacked a change that the leader has; 0 if none is known.
	MetadataBehind time.Duration

	// UnequalPartitions are those whose replicas this node, which leads them, found to differ; nil if it has compared none.
	UnequalPartitions []int

	// FailingJobs are its background jobs that keep failing for a cause that no other problem reports.
	FailingJobs []jobs.Failure `json:",omitempty"`

	ThrottledShare float64       `json:",omitempty"` // of the last 10 s: the periods in which its CPU quota ran out
	ThrottledFor   time.Duration `json:",omitempty"` // for how long that share has been high; 0 unless for minutes

	WrongAddresses []WrongAddress `json:",omitempty"` // of other members, as this node has found them

	// HangUps are the clients of its Redis port that have recently left without the replies to executed writes.
	HangUps []traffic.Incidents `json:",omitempty"`

	// MisfitsMet are the indexes in which its requests have recently met misfits that might match. The empty name stands for all prefixes.
	MisfitsMet []traffic.Incidents `json:",omitempty"`

	Saturation *admission.Saturation `json:",omitempty"` // nil unless one client keeps it saturated
	Shortage   *traffic.Shortage     `json:",omitempty"` // nil unless it has recently refused connections
}

// Denials are the numbers of requests that were refused for their token.
type Denials struct{ LastMinute, LastHour int }

// Partition is where a partition's replicas are. Nodes are indexes in Facts.Nodes.
type Partition struct {
	Leader   int   // -1: none
	Voters   []int // the members of its raft group whose votes count
	Left     int   // further voters, on nodes that were replaced
	Outgoing []int // others whose votes count as well until a change of the members has ended
	Incoming []int // those among Voters that got their votes by that change
	Behind   []int // members that do not have everything yet
	Damaged  []int // members whose replicas are known to be damaged
	Target   []int // where its replicas belong
	Assumed  bool  // no member has answered, and Voters are those of Target

	// FormerLeft is Left for the voters before the change of the members that is under way.
	FormerLeft int
}

// State tells how bad something is.
type State string

// The states.
const (
	OK      State = "ok"
	Warning State = "warning" // clients are not affected yet, or little
	Outage  State = "outage"  // requests fail
)

func (s State) rank() int {
	switch s {
	case Outage:
		return 2
	case Warning:
		return 1
	}
	return 0
}

// Report is the judgement of a cluster.
type Report struct {
	State    State
	Summary  string // a sentence that answers "is anything wrong?"
	Effect   string // what that means for clients
	Problems []Problem
	Checks   []Check // one of each rule that the facts are sufficient for
}

// Problem is something that somebody should do something about.
type Problem struct {
	Code    string
	State   State
	Subject string    // the node that it is about, if it is about one
	Since   time.Time // zero if it is not known
	Summary string
	Effect  string
	Steps   []Step // what to do, in order
}

// Step is something to do.
type Step struct {
	Text string
	// Action is the command of ringkv that does it, such as "remove n3", or "" if there is none.
	Action string
}

// Check is the result of a rule, in a few words.
type Check struct {
	Code    string
	State   State
	Summary string
}
