package ring

// Coupling says how much the nodes of a placement depend on each other.
type Coupling struct {
	Nodes int // that have a replica
	// PeerPairs are the pairs of these nodes that exchange raft messages: one is the preferred leader of a partition, and the other follows.
	PeerPairs int
	// DangerousPairs are the pairs of these nodes without which some partition has no majority.
	DangerousPairs int
}

// Coupling counts the pairs of nodes that depend on each other. All partitions must have the same number of replicas.
func (pl Placement) Coupling() Coupling {
	nodes := make(map[NodeID]bool)
	peers, sharing := make(map[[2]NodeID]bool), make(map[[2]NodeID]bool)
	for _, row := range pl.Replicas {
		for i, u := range row {
			nodes[u] = true
			for _, v := range row[i+1:] {
				pair := [2]NodeID{min(u, v), max(u, v)}
				sharing[pair] = true
				if i == 0 {
					peers[pair] = true
				}
			}
		}
	}
	c := Coupling{Nodes: len(nodes), PeerPairs: len(peers)}
	switch tolerated := (len(pl.replicas(0)) - 1) / 2; tolerated {
	case 0:
		c.DangerousPairs = c.Pairs()
	case 1:
		c.DangerousPairs = len(sharing)
	}
	return c
}

// Pairs returns the number of all pairs of the nodes.
func (c Coupling) Pairs() int { return c.Nodes * (c.Nodes - 1) / 2 }

// Peers returns the mean number of nodes with which a node exchanges raft messages.
func (c Coupling) Peers() float64 { return 2 * float64(c.PeerPairs) / float64(max(1, c.Nodes)) }

// cost is what Regroup lowers.
func (c Coupling) cost() int { return c.PeerPairs + c.DangerousPairs }
