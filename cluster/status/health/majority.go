package health

import (
	"slices"
	"time"
)

// This file counts majorities. While its members change, a raft group is in a joint configuration. It then needs a majority of its new
// voters and one of its former voters, so every rule about a majority must hold for both.

// voterSet is voters of which a group needs a majority.
type voterSet struct {
	nodes []int
	left  int // further voters, on nodes that were replaced
}

// voterSets returns the voters of a group, and in a joint configuration the former ones too.
func (p *Partition) voterSets() []voterSet {
	sets := []voterSet{{p.Voters, p.Left}}
	if len(p.Incoming) > 0 || len(p.Outgoing) > 0 || p.FormerLeft > p.Left {
		sets = append(sets, voterSet{FormerVoters(p.Voters, p.Incoming, p.Outgoing), p.FormerLeft})
	}
	return sets
}

// majority is how many of the nodes must run. A voter on a node that was replaced counts until the group has removed it. If even all
// nodes are too few, the group is abandoned, and the result is their number.
func (s voterSet) majority() int { return max(1, min((len(s.nodes)+s.left)/2+1, len(s.nodes))) }

// weakest counts the voters that match in the set that can spare the fewest of them. spare is negative if they are no majority there.
func (p *Partition) weakest(match func(node int) bool) (matching, spare int) {
	for i, s := range p.voterSets() {
		if n := countIf(s.nodes, match); i == 0 || n-s.majority() < spare {
			matching, spare = n, n-s.majority()
		}
	}
	return matching, spare
}

// hasMajority reports whether the voters that match are enough for a group.
func (p *Partition) hasMajority(match func(node int) bool) bool {
	_, spare := p.weakest(match)
	return spare >= 0
}

// LostMajority reports whether too few voters of a partition run to elect a leader or to accept a write.
func (f *Facts) LostMajority(p *Partition) bool {
	return !p.hasMajority(func(i int) bool { return f.Nodes[i].Alive })
}

// abandoned reports whether a partition can never elect a leader, because half of its voters or more were replaced.
func (p *Partition) abandoned() bool {
	return p.Leader < 0 && slices.ContainsFunc(p.voterSets(), func(s voterSet) bool { return s.left > 0 && s.left >= len(s.nodes) })
}

// spareCopies is how many copies a group can lose before they are no majority.
func (f *Facts) spareCopies(p *Partition) int {
	_, spare := p.weakest(func(i int) bool { return f.isCopy(p, i) })
	return spare
}

// needsEveryVoter reports whether a group would lose its majority with one of the voters that get all writes.
func (f *Facts) needsEveryVoter(p *Partition) bool {
	_, spare := p.weakest(func(i int) bool { return f.isCurrent(p, i) })
	return !p.abandoned() && spare <= 0
}

// enoughToStart returns those of the nodes that are down of which each one alone gives all these groups their majorities back.
func (f *Facts) enoughToStart(lost []*Partition, down []int) []int {
	return slices.DeleteFunc(slices.Clone(down), func(started int) bool {
		runs := func(i int) bool { return i == started || f.Nodes[i].Alive }
		return slices.ContainsFunc(lost, func(p *Partition) bool { return !p.hasMajority(runs) })
	})
}

// majorityLostAt is when the first of these partitions lost its majority; zero if that is not known.
func (f *Facts) majorityLostAt(partitions []*Partition) time.Time {
	var first time.Time
	for _, p := range partitions {
		for _, s := range p.voterSets() {
			if at := f.lostAt(s); !at.IsZero() && (first.IsZero() || at.Before(first)) {
				first = at
			}
		}
	}
	return first
}

// lostAt is when a set of voters lost its majority; zero if it has one, or if the time is not known.
func (f *Facts) lostAt(s voterSet) time.Time {
	var ends []time.Time
	for _, i := range s.nodes {
		if n := &f.Nodes[i]; !n.Alive && !n.LastSeen.IsZero() {
			ends = append(ends, n.LastSeen)
		}
	}
	slices.SortFunc(ends, time.Time.Compare)
	if fatal := max(0, len(s.nodes)-s.majority()); fatal < len(ends) { // so many may end before
		return ends[fatal]
	}
	return time.Time{}
}
