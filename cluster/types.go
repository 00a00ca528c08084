package cluster

import (
	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/cluster/requests/tokens"
	"github.com/ringkv/ringkv/cluster/status/monitor"
)

// The types of requests and answers. The originals document their fields.
type (
	// Item is a key as a read found it.
	Item = keys.Item
	// Write is a put or a delete.
	Write = keys.Write
	// Batch is a number of independent requests for single keys.
	Batch = keys.Batch
	// BatchOp is a request in a Batch, with its result.
	BatchOp = keys.BatchOp
	// List asks for one page of the keys in [Start, End), in byte order over all partitions.
	List = listing.List
	// Page is the result of a List.
	Page = listing.Page
	// PartKeys are keys of one partition.
	PartKeys = keys.PartKeys
	// SnapshotStream keeps the moment of a listing from its first page to its last.
	SnapshotStream = listing.SnapshotStream
	// LockRequest asks for a client lock.
	LockRequest = keys.LockRequest
	// Lock is a client lock that is held.
	Lock = keys.Lock
	// TokenRights is what the bearer of an access token may do.
	TokenRights = tokens.TokenRights
	// Token is an access token as operators see it.
	Token = tokens.Token
	// Restored says what a restore or an import brought.
	Restored = backups.Restored
)

// The types that describe the cluster. Packages membership and monitor document their fields.
type (
	// Member is a node of the cluster with what this node has heard of it.
	Member = membership.Member
	// Description is the cluster as this node knows it.
	Description = membership.Description
	// Place is where a partition is, in names.
	Place = membership.Place
	// Incarnations are those of one node, past and present.
	Incarnations = membership.Incarnations
	// Upgrade is the cluster's feature level for operators.
	Upgrade = membership.Upgrade
	// Change is a change of the members or of the number of replicas that somebody considers.
	Change = membership.Change
	// NewNode is a node that could join.
	NewNode = membership.NewNode
	// Plan is what a change would lead to.
	Plan = membership.Plan
	// PlannedMove is a replica that would move.
	PlannedMove = membership.PlannedMove
	// PlannedNode is what a node would have.
	PlannedNode = membership.PlannedNode
	// Move is a partition whose replicas are not where they belong yet.
	Move = monitor.Move
)
