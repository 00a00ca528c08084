package ring

// Placement maps partitions to nodes. Replicas has one entry for each partition, or none before the first placement. An entry lists
// distinct nodes, the preferred leader first. The caller owns a Placement returned by this package.
type Placement struct {
	Replicas [][]NodeID
}

// Leader returns the preferred leader of p, or 0 if the placement has no replica of it.
func (pl Placement) Leader(p PartitionID) NodeID {
	if nodes := pl.replicas(p); len(nodes) > 0 {
		return nodes[0]
	}
	return 0
}

// replicas returns the replicas of p, or nil if there is no such partition. The placement owns the slice.
func (pl Placement) replicas(p PartitionID) []NodeID {
	if int(p) >= len(pl.Replicas) {
		return nil
	}
	return pl.Replicas[p]
}
