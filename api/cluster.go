package api

import "github.com/ringkv/ringkv/ring"

// NodeState is the membership state of a node.
type NodeState string

// The states of a node.
const (
	NodeJoining  NodeState = "joining"
	NodeActive   NodeState = "active"
	NodeDraining NodeState = "draining"
	NodeLeft     NodeState = "left"
)

// Cluster is the body of GET /v1/cluster.
type Cluster struct {
	ClusterID   string `json:"cluster_id"`
	Epoch       uint64 `json:"epoch"`       // of the metadata that the responding node knows
	Partitions  int    `json:"partitions"`  // total number
	Replication int    `json:"replication"` // replicas of each partition
	Nodes       []Node `json:"nodes"`       // ordered by name
	// Upgrade is the cluster's feature level. A node that does not know it yet omits it.
	Upgrade *Upgrade `json:"upgrade,omitempty"`
}

// Node is one member of the cluster.
type Node struct {
	ID       string    `json:"id"`
	Name     string    `json:"name"`
	State    NodeState `json:"state"`
	Alive    bool      `json:"alive"` // according to gossip
	HTTP     string    `json:"http"`  // host:port of its client API
	Zone     string    `json:"zone"`
	Weight   int       `json:"weight"`
	Replicas int       `json:"replicas"`        // number of replicas on this node now. It holds them until others have replaced them
	Leaders  int       `json:"leaders"`         // number of replicas on this node that lead their partition
	Build    string    `json:"build,omitempty"` // version of ringkv; "" if it is not known
	// Security is how the node is secured: "off", or "accept", "send" or "on", followed by the IDs of its secrets, of which the first
	// one signs. "" if the node is not reached, or its build does not tell it.
	Security string `json:"security,omitempty"`
}

// Upgrade describes the cluster's feature level. A feature is used once the level has reached the one that introduced
// it. Builds that do not support the current level cannot be members.
type Upgrade struct {
	Level    uint32   `json:"level"`
	Next     uint32   `json:"next_level,omitempty"`  // the level that follows in RisesIn
	RisesIn  int64    `json:"rises_in_ms,omitempty"` // milliseconds; until then nodes can return to the previous build
	Held     bool     `json:"held,omitempty"`        // an operator has forbidden to raise the level
	WaitsFor []string `json:"waits_for,omitempty"`   // names of nodes whose builds support no higher level
}

// Operations on the feature level. They follow PathUpgrade and a slash.
const (
	UpgradeHold   = "hold"   // POST: do not raise the feature level; DELETE: raise it when all nodes support it
	UpgradeFinish = "finish" // POST: raise it now
)

// Operations on a node. They follow PathNodes, the node's id or name, and a slash.
const (
	NodeDrain  = "drain"  // POST: move all replicas off the node; DELETE: cancel drain and remove
	NodeRemove = "remove" // POST: drain the node, which then stops and leaves the cluster
)

// Moves is the body of GET /v1/cluster/moves.
type Moves struct {
	Moves []Move `json:"moves"` // ordered by partition
}

// Move is a partition whose replicas are not on the nodes of its placement yet. Nodes are given by name.
type Move struct {
	Partition PartitionID `json:"partition"`
	From      []string    `json:"from"` // nodes that have a replica, complete or not
	To        []string    `json:"to"`   // nodes of the placement

	// What follows is empty if the partition's leader has not reported it.
	Step           string  `json:"step,omitempty"`       // what happens now, in a few words
	WaitsFor       string  `json:"waits_for,omitempty"`  // why nothing happens; "" if something does
	ToNode         string  `json:"to_node,omitempty"`    // gets the next replica; "" if all are there, and an old one is being removed
	BytesDone      int64   `json:"bytes_done,omitempty"` // of Bytes
	Bytes          int64   `json:"bytes,omitempty"`      // of the partition's keys and values
	BytesPerSecond int64   `json:"bytes_per_second,omitempty"`
	SecondsLeft    float64 `json:"seconds_left,omitempty"` // until ToNode has the data
}

// HashXXH64 is the only value of Ring.Hash.
const HashXXH64 = "xxh64"

// Ring is the body of GET /v1/ring. Nodes are given by name.
type Ring struct {
	Epoch      uint64      `json:"epoch"`
	Hash       string      `json:"hash"`
	Partitions []Partition `json:"partitions"` // ordered by id
}

// Partition describes the replicas of one partition.
type Partition struct {
	ID       PartitionID `json:"id"`
	Replicas []string    `json:"replicas"` // nodes that have a replica now
	Leader   string      `json:"leader"`   // "" if unknown
}

// PartitionID identifies a partition: 0 to the number of partitions minus 1.
type PartitionID = ring.PartitionID

// Location is the body of GET /v1/ring/locate.
type Location struct {
	Key       []byte // in JSON: key, or key_b64 if it is not UTF-8
	Partition PartitionID
	Replicas  []string
	Leader    string // "" if unknown
}
