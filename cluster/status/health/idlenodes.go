package health

import "fmt"

// This file has the note about a cluster with too few partitions for its nodes. Health and plans share it.

const advice = " To use more nodes, switch over to more partitions: docs/change-partitions.md"

// IdleNodesNote returns a note if the nodes that run and take data outnumber all replicas, and otherwise "". Some node then gets no
// replica, whatever the weights and zones are. A node that only its weight or its zone keeps empty is the operator's choice, and gets no
// note.
func IdleNodesNote(partitions, replicasOfEach, nodes int) string {
	usable := partitions * replicasOfEach
	if usable == 0 || nodes <= usable {
		return ""
	}
	return fmt.Sprintf("With --partitions %d and --replicas %d, only %d of %d nodes can hold data.%s", partitions, replicasOfEach, usable, nodes, advice)
}
