package health

import "slices"

// This file defines when a raft group depends on one zone, for health, metrics and plans. It is pure.

// LeastZones is the smallest number of zones, and of replicas, with which a cluster can survive the loss of any zone.
const LeastZones = 3

// ZoneLayout is how the members of a cluster are spread over zones. Drained and dead members count.
type ZoneLayout struct {
	Names   []string // sorted
	Missing []string // names of the members without a zone; none if no member has one
}

// ZoneLayoutOf returns the ZoneLayout of members. describe returns the name and the zone of one.
func ZoneLayoutOf[M any](members []M, describe func(*M) (name, zone string)) ZoneLayout {
	var l ZoneLayout
	for i := range members {
		name, zone := describe(&members[i])
		if zone == "" {
			l.Missing = append(l.Missing, name)
		} else {
			l.Names = append(l.Names, zone)
		}
	}
	if len(l.Names) == 0 {
		return ZoneLayout{}
	}
	slices.Sort(l.Missing)
	l.Names = distinct(l.Names)
	return l
}

// Protects reports whether the operator means the cluster to survive the loss of any zone.
func (l ZoneLayout) Protects(replicas int) bool {
	return len(l.Names) >= LeastZones && replicas >= LeastZones
}

// Unfit reports whether there are enough zones, but one gets half of so many replicas however they are spread: 1, 2, or 4 in 3 zones.
func (l ZoneLayout) Unfit(replicas int) bool {
	n := len(l.Names)
	return n >= LeastZones && 2*((replicas+n-1)/n) >= replicas
}

// MostInOneZone returns how many replicas of a partition the placement may put into one zone. takers has the zone of each node that takes
// replicas. With fewer nodes than replicas the result is the number of replicas.
func MostInOneZone(takers []string, replicas int) int {
	nodes := make(map[string]int)
	for _, zone := range takers {
		nodes[zone]++
	}
	for most := 1; most < replicas; most++ {
		room := 0
		for _, n := range nodes {
			room += min(n, most)
		}
		if room >= replicas {
			return most
		}
	}
	return replicas
}

// VitalZones returns the zones without which one of the sets of voters has no majority, sorted. A group in a joint configuration has two
// sets. locate returns the zone of a voter, and whether it runs. A voter without a zone is lost with none.
func VitalZones[V any](locate func(V) (zone string, runs bool), sets ...[]V) []string {
	var vital []string
	for _, voters := range sets {
		running, inZone := 0, make(map[string]int)
		for _, v := range voters {
			if zone, runs := locate(v); runs {
				running++
				inZone[zone]++
			}
		}
		for zone, n := range inZone {
			if zone != "" && 2*(running-n) <= len(voters) {
				vital = append(vital, zone)
			}
		}
	}
	return distinct(vital)
}

// FormerVoters returns the old half of a joint configuration, given the new one and their differences. Without any, it equals voters.
func FormerVoters[V comparable](voters, incoming, outgoing []V) []V {
	staying := slices.DeleteFunc(slices.Clone(voters), func(v V) bool { return slices.Contains(incoming, v) })
	return append(staying, outgoing...)
}

func distinct(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}
