package membership

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/status/monitor"
	"github.com/ringkv/ringkv/ring"
)

// A node with an empty data directory and the name of a dead member replaces that member, which can then never return. But its disk
// may be intact: a volume was not mounted, or --data-dir is wrong. So it is replaced only if each of its groups has a majority
// of healthy replicas without it.

// diskNeededError is why a dead member is not replaced.
type diskNeededError struct {
	member meta.Node
	groups []ring.PartitionID // that have no majority without it, in order; the metadata group is the last
}

func (e *diskNeededError) Error() string {
	remedy := "start this node with --force-replace " + e.member.UUID + ", which leaves them permanently unavailable: see \"ringkv salvage\""
	if slices.Contains(e.groups, ring.MetaPartition) { // no node can be admitted
		remedy = "save the rest with \"ringkv salvage\""
	}
	have := "have"
	if len(e.groups) == 1 {
		have = "has"
	}
	return fmt.Sprintf("member %s is down, and %s %s no majority without it. Start it with its data directory (check the volume and "+
		"--data-dir), or start the other nodes that are down. If the disks are lost, %s", e.member.Name, groupNames(e.groups), have, remedy)
}

// copyNeededError is why a dead member is not replaced although its groups have majorities: damaged replicas are among those.
type copyNeededError struct {
	member meta.Node
	groups []ring.PartitionID // as in diskNeededError
}

func (e *copyNeededError) Error() string {
	return fmt.Sprintf("member %s is down, and may have the only healthy replica of %s: other replicas are damaged. Start it with its data "+
		"directory (check the volume and --data-dir), or wait until they are repaired. If they stay damaged and its disk is lost, start this "+
		"node with --force-replace %s", e.member.Name, groupNames(e.groups), e.member.UUID)
}

// unconfirmedError is why a dead member is not replaced yet: leaders have not answered in time. That says nothing about their majorities.
type unconfirmedError struct {
	member meta.Node
	groups []ring.PartitionID // as in diskNeededError
}

func (e *unconfirmedError) Error() string {
	return fmt.Sprintf("member %s is down, and no leader has yet confirmed a majority without it for %s. This node asks again. If that "+
		"lasts, see \"ringkv status\"", e.member.Name, groupNames(e.groups))
}

// groupNames returns "the metadata group and partitions 1, 2".
func groupNames(groups []ring.PartitionID) string {
	var names, numbers []string
	for _, p := range groups {
		if p == ring.MetaPartition {
			names = append(names, "the metadata group")
		} else {
			numbers = append(numbers, strconv.Itoa(int(p)))
		}
	}
	switch {
	case len(numbers) == 1:
		names = append(names, "partition "+numbers[0])
	case len(numbers) > 1:
		names = append(names, "partitions "+strings.Join(numbers, ", "))
	}
	return strings.Join(names, " and ")
}

// checkReplacement returns one of the three errors above if a new node has the name of a member that a group may need, unless
// force is that member's UUID. The caller has found that the member does not run.
func (d *Admitter) checkReplacement(ctx context.Context, s *meta.State, a meta.JoinRequest, force string) error {
	present := s.Present()
	i := slices.IndexFunc(present, func(m meta.Node) bool { return m.Name == a.Name })
	if _, known := s.Member(a.UUID); known || i < 0 {
		return nil
	}
	old := present[i]
	others := make(map[ring.NodeID]bool) // never a node that has left
	for _, m := range present {
		others[m.ID] = m.ID != old.ID && d.liveness.Alive(m.ID)
	}
	reported := d.monitor.Groups(ctx, s)
	needing, unconfirmed := groupsOf(s, old.ID, reported, others)
	if force == old.UUID && !slices.Contains(needing, ring.MetaPartition) {
		return nil
	}
	if len(needing) > 0 {
		return &diskNeededError{old, needing}
	}
	if damaged := withoutHealthyMajority(unconfirmed, reported, others); len(damaged) > 0 {
		return &copyNeededError{old, damaged}
	}
	return d.confirmMajorities(ctx, old, unconfirmed)
}

// groupsOf divides the groups in which a node may vote into those of which no majority runs, and the others. reported is what replicas
// say of their groups. A group of which none says anything may have any members, if its replicas are on the move.
func groupsOf(
	s *meta.State, id ring.NodeID, reported map[ring.PartitionID][]worker.GroupMembers, runs map[ring.NodeID]bool,
) (needing, others []ring.PartitionID) {
	judge := func(p ring.PartitionID, placed []replica.ID) {
		target := worker.GroupMembers{Voters: replica.Nodes(placed)}
		reports := reported[p]
		switch {
		case len(reports) == 0:
			reports = []worker.GroupMembers{target}
		case !votes(&target, id) && !slices.ContainsFunc(reports, func(g worker.GroupMembers) bool { return votes(&g, id) }):
			return
		}
		// A group that changes its members beside a damaged replica keeps the old disk until the change has ended.
		if slices.ContainsFunc(reports, func(g worker.GroupMembers) bool {
			return g.Joint && len(g.Damaged) > 0 || !monitor.HasQuorum(&g, runs)
		}) {
			needing = append(needing, p)
		} else {
			others = append(others, p)
		}
	}
	for p, placed := range s.Placement {
		judge(ring.PartitionID(p), placed)
	}
	judge(ring.MetaPartition, s.MetaVoters)
	return needing, others
}

// withoutHealthyMajority returns those among groups in which the voters that run and are not damaged are no majority.
func withoutHealthyMajority(
	groups []ring.PartitionID, reported map[ring.PartitionID][]worker.GroupMembers, runs map[ring.NodeID]bool,
) (out []ring.PartitionID) {
	tooFew := func(g worker.GroupMembers) bool {
		healthy := make(map[ring.NodeID]bool)
		for _, id := range slices.Concat(g.Voters, g.Outgoing) {
			healthy[id] = runs[id] && !slices.Contains(g.Damaged, id)
		}
		return !monitor.HasQuorum(&g, healthy)
	}
	for _, p := range groups {
		if slices.ContainsFunc(reported[p], tooFew) {
			out = append(out, p)
		}
	}
	return out
}

// votes reports whether a node has a vote in a group, if only until a change of its members has ended.
func votes(g *worker.GroupMembers, id ring.NodeID) bool {
	return slices.Contains(g.Voters, id) || slices.Contains(g.Outgoing, id)
}

// confirmMajorities returns an *unconfirmedError unless the leaders of all groups confirm now that a majority follows them. A node counts
// as alive for some seconds after it has stopped, so two nodes that stop together could otherwise be replaced on the strength of each other.
func (d *Admitter) confirmMajorities(ctx context.Context, old meta.Node, groups []ring.PartitionID) error {
	ctx, cancel := context.WithTimeout(ctx, d.router.Allow(answerTime, answerRoundTrips))
	defer cancel()
	if _, missing := d.groups.awaitMembers(ctx, groups); len(missing) > 0 {
		return &unconfirmedError{old, missing}
	}
	return nil
}
