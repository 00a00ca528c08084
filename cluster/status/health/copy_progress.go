package health

// This file has the progress of a replica's copy, as package monitor reports it. It has no logic.

// Copy is a replica that a node gets from another one.
type Copy struct {
	Partition   int
	Node        int // that gets it; an index in Facts.Nodes
	Phase       CopyPhase
	Done, Total int64   // bytes of this phase, and of the whole replica; Total is an estimate while it is received
	SecondsLeft float64 // until it is installed; 0 if that is not known
	Paced       bool    // writes wait for it
}

// CopyPhase is what a node does with a copy.
type CopyPhase uint8

// The phases, in their order.
const (
	Receiving  CopyPhase = iota // into a file
	Installing                  // from that file
	Unreported                  // the leader knows that it is received or installed, but its node has not answered
	Replaying                   // the writes that were made meanwhile
)
