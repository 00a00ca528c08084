package fieldindex

import "time"

// MaxMisfits is the number up to which misfits are counted.
const MaxMisfits = 1000

// Progress is how far one node is with an index. It travels between nodes as JSON: add fields, and don't rename any.
type Progress struct {
	ID ID `json:"id"`
	// Lacking is the number of the node's replicas whose entries are incomplete.
	Lacking int `json:"lacking,omitempty"`
	// Percent is the share of the node's keys that the build has passed. It is 100 only if Lacking is 0.
	Percent int `json:"percent"`
	// StalledFor is the time since the node's builds have last advanced. It is 0 if Lacking is 0.
	StalledFor time.Duration `json:"stalled_for,omitempty"`
	// RefusingFor is for how long the node has led a partition whose entries are incomplete. It is 0 if it leads none.
	RefusingFor time.Duration `json:"refusing_for,omitempty"`

	// Bytes and Misfits count only the partitions that the node leads, so that the sum over all nodes has each partition once.
	Bytes   int64 `json:"bytes,omitempty"`
	Misfits int   `json:"misfits,omitempty"`
}

// Status is an index in the whole cluster.
type Status struct {
	Definition
	// HasBeenReady says that the first build has ended.
	HasBeenReady bool
	// Bytes is the size of one replica of all entries, before compression.
	Bytes int64
	// Misfits is their number, up to MaxMisfits.
	Misfits int
	// Building has the running nodes that lack the index, by name. The index is ready if there is none.
	Building map[string]Progress
}

// Usage is the size of the entries of one index in one replica, before compression.
type Usage struct {
	ID    ID
	Bytes int64
}
