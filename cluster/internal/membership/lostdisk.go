package membership

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/ring"
)

// A node with an empty data directory and the name of a dead member replaces that member, which can then never return. But its disk
// may be intact: a volume was not mounted, or --data-dir is wrong. So it is replaced only if each of its groups has a majority
// without it.

// confirmTimeout is how long the leaders of all groups of a dead member may take to confirm their majorities.
const confirmTimeout = 2 * time.Second

// diskNeededError is why a dead member is not replaced.
type diskNeededError struct {
	member meta.Node
	groups []ring.PartitionID // that have no majority without it, in order; the metadata group is the last
}

func (e *diskNeededError) Error() string {
	var groups, numbers []string
	remedy := "start this node with --force-replace " + e.member.UUID + ", which leaves them unavailable for good: see \"ringkv salvage\""
	for _, p := range e.groups {
		if p == ring.MetaPartition { // no node can be admitted
			groups, remedy = append(groups, "the metadata group"), "save the rest with \"ringkv salvage\""
			continue
		}
		numbers = append(numbers, strconv.Itoa(int(p)))
	}
	have := "have"
	if len(e.groups) == 1 {
		have = "has"
	}
	switch {
	case len(numbers) == 1:
		groups = append(groups, "partition "+numbers[0])
	case len(numbers) > 1:
		groups = append(groups, "partitions "+strings.Join(numbers, ", "))
	}
	return fmt.Sprintf("member %s is down, and %s %s no majority without it. Start it with its data directory (check the volume and "+
		"--data-dir), or start the other nodes that are down. If the disks are lost, %s", e.member.Name, strings.Join(groups, " and "), have, remedy)
}

// checkReplacement returns a *diskNeededError if a new node has the name of a member that a group needs, unless force is that member's
// UUID. The caller has found that the member does not run.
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
	needing, unconfirmed := groupsOf(s, old.ID, d.monitor.Groups(ctx, s), others)
	if force == old.UUID && !slices.Contains(needing, ring.MetaPartition) {
		return nil
	}
	if len(needing) == 0 {
		needing = d.withoutLeader(ctx, unconfirmed)
	}
	if len(needing) > 0 {
		return &diskNeededError{old, needing}
	}
	return nil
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
		// A report does not have all voters of the outgoing half of a joint configuration, which is left within moments.
		if slices.ContainsFunc(reports, func(g worker.GroupMembers) bool { return g.Joint || !replica.HasQuorum(g.Voters, runs) }) {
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

// votes reports whether a node has a vote in a group, if only until a change of its members has ended.
func votes(g *worker.GroupMembers, id ring.NodeID) bool {
	return slices.Contains(g.Voters, id) || slices.Contains(g.Outgoing, id)
}

// withoutLeader returns the groups whose leaders do not confirm now that a majority follows them. A node counts as alive for some
// seconds after it has stopped, so two nodes that stop together could otherwise be replaced on the strength of each other.
func (d *Admitter) withoutLeader(ctx context.Context, groups []ring.PartitionID) (out []ring.PartitionID) {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	errs := make([]error, len(groups))
	var calls errgroup.Group
	calls.SetLimit(maxMembersCalls)
	for i, p := range groups {
		calls.Go(func() error {
			_, errs[i] = d.groups.Members(ctx, p)
			return nil
		})
	}
	_ = calls.Wait() // no call returns an error
	for i, p := range groups {
		if errs[i] != nil {
			out = append(out, p)
		}
	}
	return out
}
