package health

import (
	"fmt"
	"slices"
)

// Unavailable tells clients which requests fail because nodes are down, and what helps. It is "" if all partitions have a majority. It needs
// the nodes and partitions of f, and no figures.
func Unavailable(f *Facts) string {
	lost := f.partitionsWhere(f.LostMajority)
	if len(lost) > 0 {
		return join(f.describeLost(lost), salvage(len(f.downVoters(lost))))
	}
	if !f.metadataLost() {
		return ""
	}
	down := f.downVoters([]*Partition{&f.Metadata})
	return join(fmt.Sprintf("Nodes can't be added, drained or removed, because %s %s down.", list(f.names(down), "and"), are(len(down))),
		f.startMetadataVoters(down), salvage(len(down)))
}

// describeLost says how many partitions are unavailable, and which nodes to start. While the voters of any partition are assumed, more or
// fewer may be unavailable, so it gives no number and no promise.
func (f *Facts) describeLost(lost []*Partition) string {
	if !slices.ContainsFunc(f.Partitions, func(p Partition) bool { return p.Assumed }) {
		p := f.noQuorum(lost)
		return join(p.Summary, p.Steps[0].Text)
	}
	down := f.names(f.downVoters(lost))
	return fmt.Sprintf("Some partitions are unavailable because %[1]s %[2]s down. Start %[1]s.", list(down, "and"), are(len(down)))
}

// salvage says what to do if nodes that are down never return.
func salvage(down int) string {
	return fmt.Sprintf("If %s permanently lost, save the rest with \"ringkv salvage\".", either(down == 1, "its disk is", "their disks are"))
}

// downVoters are the nodes that are down, and that these partitions need.
func (f *Facts) downVoters(partitions []*Partition) []int {
	return f.nodesWhere(func(i int, n *Node) bool {
		return !n.Alive && slices.ContainsFunc(partitions, func(p *Partition) bool { return p.votes(i) })
	})
}
