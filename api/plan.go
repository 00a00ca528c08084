package api

// PlanRequest is the body of POST /v1/admin/plan: a change that is not made. Nodes are given by name. At least one field must be set.
type PlanRequest struct {
	Add    []NewNode `json:"add,omitempty"`
	Drain  []string  `json:"drain,omitempty"`
	Remove []string  `json:"remove,omitempty"`
	// Replicas is the number of replicas of each partition after the nodes have changed, 1 to MaxReplicas; 0: as it is.
	Replicas int `json:"replicas,omitempty"`
	// Regroup asks what POST /v1/admin/regroup would do. The other fields must be empty.
	Regroup bool `json:"regroup,omitempty"`
}

// NewNode is a node that could join.
type NewNode struct {
	Name   string `json:"name"`
	Zone   string `json:"zone,omitempty"`
	Weight int    `json:"weight,omitempty"` // 1 to 1,000; 0: 1
}

// Plan is what a change of the members would lead to.
type Plan struct {
	Moves         []PlannedMove `json:"moves"`                 // ordered by partition
	Leaders       []string      `json:"leaders"`               // of each partition, afterwards
	ReplicasMoved int           `json:"replicas_moved"`        // to another node
	LeastPossible int           `json:"least_possible"`        // replicas that any placement with these numbers would have to move
	Bytes         int64         `json:"bytes"`                 // to copy
	IndexBytes    int64         `json:"index_bytes,omitempty"` // of the entries of indexes, which the receivers build in addition
	Seconds       float64       `json:"seconds,omitempty"`
	Nodes         []PlannedNode `json:"nodes"` // by name
	Warnings      []string      `json:"warnings"`
	Note          string        `json:"note,omitempty"`  // says so if there would be too few partitions for the nodes
	Before        Coupling      `json:"before,omitzero"` // zero for a single node
	After         Coupling      `json:"after,omitzero"`  // equals Before if a regroup would gain little
}

// Coupling says how much the nodes that hold replicas depend on each other.
type Coupling struct {
	Peers          float64 `json:"peers"`           // mean number of nodes with which a node exchanges the raft messages of partitions
	Pairs          int     `json:"pairs"`           // of nodes
	DangerousPairs int     `json:"dangerous_pairs"` // those without which some partition has no majority
}

// PlannedMove is a replica that would move.
type PlannedMove struct {
	Partition PartitionID `json:"partition"`
	From      string      `json:"from,omitempty"` // "" if the partition gets more replicas
	To        string      `json:"to,omitempty"`   // "" if it gets fewer
}

// PlannedNode is what a node would have.
type PlannedNode struct {
	Name     string `json:"name"`
	Replicas int    `json:"replicas"`
	Leaders  int    `json:"leaders"`
}
