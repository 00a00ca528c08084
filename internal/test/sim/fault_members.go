package sim

import "github.com/ringkv/ringkv/cluster/replication/meta"

// drainMember drains, removes or undrains a random node. It removes one only if more than three remain.
func (w *world) drainMember() {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	if n.id == 0 || n.diskLost || w.cfg.AlterReplicas { // if one of two replicas is altered, there is no majority
		return
	}
	present := 0
	for _, n := range w.nodes {
		if n.id != 0 && !n.diskLost {
			present++
		}
	}
	fn := (*meta.State).Drain
	switch {
	case w.chance(0.3):
		fn = (*meta.State).Undrain
	case present > 3 && w.chance(0.7):
		fn = (*meta.State).Remove
	}
	w.stats.Drains++
	w.changeMember(n.id, fn)
}

// changeReplicas sets another number of replicas, also while nodes are down or replicas move. Runs that begin with three or more may
// lose disks, so they keep three.
func (w *world) changeReplicas() {
	n := 1 + w.rng.IntN(5)
	if w.cfg.Replicas >= 3 {
		n = 3 + w.rng.IntN(3)
	}
	w.changeState(w.randomNode(), func(s *meta.State) (*meta.State, error) { return s.SetReplicas(n) }, func(error) {})
}

// markDownOrUp marks a random node as down or up in the cluster metadata, whether that is true or not.
func (w *world) markDownOrUp() {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	if n.id != 0 && !n.diskLost {
		w.setDown(n.id, w.chance(0.5))
	}
}

// addMember adds a node if there are fewer than Config.Nodes.
func (w *world) addMember() {
	present := 0
	for _, n := range w.nodes {
		if !n.diskLost {
			present++
		}
	}
	if present < w.cfg.Nodes && present >= 3 && len(w.nodes) >= w.firstNodes() {
		w.join(nodeName(len(w.nodes)))
	}
}
