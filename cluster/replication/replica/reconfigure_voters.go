package replica

import "slices"

// This file chooses the voters of a group's next configuration. In the examples a letter is a zone, so a1 and a2 share one. A zone is
// vital for a set of voters if it has half of them or more: without it, the others are no majority.

// nextVoters returns the voters after the next change that a leader can make, or the present ones if it can make none. The leader is
// always among them. The group goes straight to its target if it can, and otherwise takes the best of the partial steps.
func (r *reconfigurer) nextVoters(leader ID) []ID {
	missing := Without(r.target.Voters, r.voters...)
	ready := slices.DeleteFunc(slices.Clone(missing), func(id ID) bool { return !r.learner(id) || !r.caughtUp(id) })
	surplus := Without(Without(r.voters, r.target.Voters...), leader)
	if len(ready) == 0 && len(surplus) == 0 {
		return r.voters
	}
	// A dead node keeps its place in the target if there is no other node for it. Then the target may lack a majority that has caught
	// up, and the surplus voters are still needed.
	final := slices.Concat(Without(r.voters, surplus...), ready)
	if len(ready) == len(missing) && r.permits(final) {
		return final
	}
	// A partial step may last for ever, so it must not cost the group a spare voter.
	steps := slices.DeleteFunc(r.partialSteps(ready, surplus), func(next []ID) bool {
		return !r.permits(next) || r.spareVoters(next) < r.spareVoters(r.voters)
	})
	if len(steps) == 0 {
		return r.withoutAbandoned(surplus, Without(missing, ready...))
	}
	return slices.MaxFunc(steps, func(a, b []ID) int { return slices.Compare(r.merit(a), r.merit(b)) }) // the first of equals
}

// withoutAbandoned returns the voters without one that is dead and removed, if all replicas that the group still awaits are dead too.
// Otherwise that removal would never end. The group loses only a vote that is never cast, so it survives all that it survived with it.
//
// For example, c1 and c2 are dead, and the operator removes c1. Then a1 b1 c1 become a1 b1, and c2 gets its vote if it returns.
func (r *reconfigurer) withoutAbandoned(surplus, awaited []ID) []ID {
	mayAnswer := func(id ID) bool { return !slices.Contains(r.target.Down, id.Node()) || r.members[id].Active }
	i := slices.IndexFunc(surplus, func(id ID) bool { return !mayAnswer(id) && slices.Contains(r.target.Removed, id.Node()) })
	if i < 0 || slices.ContainsFunc(awaited, mayAnswer) {
		return r.voters
	}
	if rest := Without(r.voters, surplus[i]); r.spareVoters(rest) >= 0 {
		return rest
	}
	return r.voters
}

// partialSteps returns the sets of voters that are one step closer to the target, for learners that are ready to vote and voters that
// may go. There are about a hundred at most, with nine replicas.
func (r *reconfigurer) partialSteps(ready, surplus []ID) [][]ID {
	var steps [][]ID
	room := len(r.target.Voters) - len(r.voters)
	for i, id := range ready {
		if room >= 1 {
			steps = append(steps, slices.Concat(r.voters, []ID{id}))
		}
		if room >= 2 { // a1 b1 c1 can take neither a2 nor b2 alone, but both
			for _, second := range ready[i+1:] {
				steps = append(steps, slices.Concat(r.voters, []ID{id, second}))
			}
		}
	}
	for _, old := range surplus {
		rest := Without(r.voters, old)
		for _, id := range ready {
			steps = append(steps, slices.Concat(rest, []ID{id}))
		}
		if r.countCaughtUp(rest) >= len(r.target.Voters) { // such as a1 a2 b1 c1, which a leader up to 0.7.0 leaves behind
			steps = append(steps, rest)
		}
	}
	return steps
}

// permits reports whether the group may change its voters to next.
func (r *reconfigurer) permits(next []ID) bool {
	removes := len(Without(r.voters, next...)) > 0
	if removes && r.spareVoters(next) < 0 {
		return false
	}
	return !r.exposesZone(next)
}

// exposesZone reports whether next has a vital zone that is vital neither now nor in the target. For example, on the way from a1 b1 c1 to
// a2 b2 c1, a2 may neither vote beside a1 nor replace b1. The loss of zone a would stop the group until b2 has its data.
//
// Without zones all nodes share one, which is always vital, so no step exposes it. A single voter may take a second one of any zone:
// both are then vital, but every write has two copies.
func (r *reconfigurer) exposesZone(next []ID) bool {
	if len(r.voters) == 1 {
		return false
	}
	accepted := slices.Concat(r.vitalZones(r.voters), r.vitalZones(r.target.Voters))
	return len(Without(r.vitalZones(next), accepted...)) > 0
}

// merit orders the partial steps: most spare voters first, so that a learner replaces a dead voter if it may, then fewest vital zones.
func (r *reconfigurer) merit(voters []ID) []int {
	return []int{r.spareVoters(voters), -len(r.vitalZones(voters))}
}

// spareVoters returns how many more of the voters have caught up than a majority needs. It is negative if they are no majority.
func (r *reconfigurer) spareVoters(voters []ID) int {
	return r.countCaughtUp(voters) - (len(voters)/2 + 1)
}

func (r *reconfigurer) countCaughtUp(voters []ID) int {
	n := 0
	for _, id := range voters {
		if r.caughtUp(id) {
			n++
		}
	}
	return n
}

// vitalZones returns the zones that have half of the voters or more.
func (r *reconfigurer) vitalZones(voters []ID) []string {
	var vital []string
	votes := make(map[string]int)
	for _, id := range voters {
		zone := r.target.Zones[id.Node()]
		votes[zone]++
		if votes[zone] == (len(voters)+1)/2 {
			vital = append(vital, zone)
		}
	}
	return vital
}

// Without returns a copy of list that lacks the given elements.
func Without[T comparable](list []T, drop ...T) []T {
	return slices.DeleteFunc(slices.Clone(list), func(e T) bool { return slices.Contains(drop, e) })
}
