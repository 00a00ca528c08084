package cluster

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// Ports carries the questions for scripts and cursors that the Redis ports of nodes ask each other.
func (n *Node) Ports() *keys.Ports { return n.ports }

// ReserveKeys has the leader of p delay other writers of keys, until release is called or for about a second. Transactions of this node
// that compare the version of one of the keys pass. The set may be outdated: only such a comparison confirms it. After an error
// nothing needs to be released.
func (n *Node) ReserveKeys(ctx context.Context, p ring.PartitionID, keys [][]byte) (set command.ReadSet, release func(), err error) {
	return n.reserved.Reserve(ctx, p, keys)
}

// Reservations reserves keys for clients. It needs feature.ClientReservations.
func (n *Node) Reservations() *keys.Reservations { return n.reserved }

// DisksFull reports whether full disks keep p from taking any write, as far as this node has heard.
func (n *Node) DisksFull(p ring.PartitionID) bool { return n.disk.Full(p) }

// LongestRoundTrip returns the longest round trip to another node.
func (n *Node) LongestRoundTrip() time.Duration { return n.router.LongestRoundTrip() }
