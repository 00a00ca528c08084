package cluster

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// The Redis ports of this module's server ask each other for scripts and cursors.

// AnswerPorts sets the function that answers AskPort of other nodes. It must not block. Without one, the answers are empty.
func (n *Node) AnswerPorts(answer func(question []byte) []byte) { n.ports.SetAnswer(answer) }

// OtherPorts returns the other members that AskPort can ask now.
func (n *Node) OtherPorts() []ring.NodeID { return n.ports.Others() }

// AskPort returns the answer of one of OtherPorts.
func (n *Node) AskPort(ctx context.Context, to ring.NodeID, question []byte) ([]byte, error) {
	return n.ports.Ask(ctx, to, question)
}

// ReserveKeys has the leader of p delay other writers of keys, until release is called or for about a second. Transactions of this node
// that compare the version of one of the keys pass. The set may be outdated: only such a comparison confirms it. After an error
// nothing needs to be released.
func (n *Node) ReserveKeys(ctx context.Context, p ring.PartitionID, keys [][]byte) (set command.ReadSet, release func(), err error) {
	return n.reserved.Reserve(ctx, p, keys)
}

// DisksFull reports whether full disks keep p from taking any write, as far as this node has heard.
func (n *Node) DisksFull(p ring.PartitionID) bool { return n.disk.Full(p) }

// LongestRoundTrip returns the longest round trip to another node.
func (n *Node) LongestRoundTrip() time.Duration { return n.router.LongestRoundTrip() }
