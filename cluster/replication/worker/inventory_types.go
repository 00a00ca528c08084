package worker

import (
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// This file has what the worker tells a vacuum about the replicas of its node.

// Inventory is what a vacuum must know of a node's replicas.
type Inventory struct {
	Replicas []InventoryReplica // ascending
	Standby  bool               // some replica belongs to a standby
	// Indexing says that the key index or a field index is being built or deleted. Until then it may have entries of deleted keys.
	Indexing bool
	// Retiring says that the raft log still has a segment from before the last Worker.CutLog.
	Retiring bool
	// Rewinds counts the events since the start that may have brought older data back: a replica was restored from a snapshot, which may
	// be older than its state, or the engine has forgotten a loss.
	Rewinds uint64
}

// InventoryReplica describes one replica.
type InventoryReplica struct {
	Partition  ring.PartitionID
	Condition  replica.Condition
	Installing bool // its state is being replaced, or it keeps its log for that
	Serving    bool // see replica.Replica.Serving
	Term       uint64
	Clock      command.Millis // the estimate of the partition clock
	Applied    uint64
	// Dispensable is the index up to which this node needs no entry: the engine has synced its effects, and a leader knows that all
	// members have it.
	Dispensable uint64
}
