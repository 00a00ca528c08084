package cluster

import (
	"context"

	"github.com/ringkv/ringkv/ring"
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
