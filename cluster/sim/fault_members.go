package sim

import "github.com/ringkv/ringkv/cluster/meta"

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
