package sim

import "time"

// fault is a kind of fault. Its weight is its frequency relative to the others.
type fault struct {
	weight int
	inject func(*world)
}

// faults lists all faults that are injected at random times. To add one, write a method of world and add it here. It must end by
// itself, and endFaults must undo it.
func faults() []fault {
	return []fault{
		{14, (*world).cutNetwork},
		{24, (*world).cutOffLeader},
		{20, (*world).deafenLeader},
		{3, (*world).loseZone},
		{8, (*world).degradeNetwork},
		{10, func(w *world) { w.crashNodes(1, true) }},
		{6, func(w *world) { w.crashNodes(1, false) }},
		{3, func(w *world) { w.crashNodes(2, true) }},
		{3, func(w *world) { w.crashNodes(len(w.nodes), true) }},
		{5, (*world).stopGracefully},
		{10, (*world).pauseNode},
		{16, (*world).failDisk},
		{10, (*world).slowDisks},
		{8, (*world).reportWrongly},
		{5, (*world).markDownOrUp},
		{8, (*world).addMember},
		{8, (*world).drainMember},
		{8, (*world).loseDisk},
	}
}

// fewOf draws one to three faults by their weights.
func (w *world) fewOf(all []fault) []fault {
	few := make([]fault, 1+w.rng.IntN(3))
	for i := range few {
		few[i] = w.oneOf(all)
	}
	return few
}

func (w *world) oneOf(all []fault) fault {
	sum := 0
	for _, f := range all {
		sum += f.weight
	}
	i := 0
	for n := w.rng.IntN(sum); n >= all[i].weight; i++ {
		n -= all[i].weight
	}
	return all[i]
}

// startFaults injects random faults until faultsEnded.
func (w *world) startFaults() {
	all := faults()
	if !w.cfg.NoMemtables {
		all = append(all, fault{8, (*world).fillDisk})
	}
	if w.cfg.ChangeReplicas {
		all = append(all, fault{16, (*world).changeReplicas})
	}
	if w.style.fewFaults {
		all = w.fewOf(all)
	}
	pace := w.randomDuration(100*time.Millisecond, 900*time.Millisecond) // the rate of faults differs between seeds
	if w.cfg.FaultInterval != 0 {
		pace = w.cfg.FaultInterval
	}
	var next func()
	next = func() {
		if w.faultsEnded {
			return
		}
		w.oneOf(all).inject(w)
		w.after(w.randomDuration(pace/4, 2*pace), next)
	}
	w.after(w.randomDuration(time.Second, 3*time.Second), next)
}
