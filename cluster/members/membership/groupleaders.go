package membership

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
)

const (
	// A node has answerTime and answerRoundTrips to answer for its groups. It needs one round trip to confirm that it leads them, and
	// another if it must renew its claims. A relay doubles that of the question.
	answerTime       = 2 * time.Second
	answerRoundTrips = 4
)

// groupsQuery asks a node about many groups. It travels as JSON, and so does groupsAnswer.
type groupsQuery struct {
	Led    []ring.PartitionID `json:"led,omitempty"`    // asks for the members of those among them that the node leads
	Survey bool               `json:"survey,omitempty"` // asks for what worker.GroupMembers says, unconfirmed
}

type groupsAnswer struct {
	Led    map[ring.PartitionID][]byte `json:"led,omitempty"` // see encodeMembers
	Survey []worker.GroupMembers       `json:"survey,omitempty"`
}

type groupMembers = map[ring.PartitionID]worker.Members

// Members asks each node once which replicas the groups have that it leads. A group is in the result only if its leader has confirmed
// during the call that a majority follows it. Nothing is known of the others.
func (g *Groups) Members(ctx context.Context, groups []ring.PartitionID) map[ring.PartitionID]worker.Members {
	found := make(groupMembers, len(groups))
	g.askLeaders(ctx, groups, found)
	return found
}

// askLeaders adds the result of Members to found, and returns the groups that it lacks.
func (g *Groups) askLeaders(ctx context.Context, groups []ring.PartitionID, found groupMembers) []ring.PartitionID {
	if len(groups) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, g.router.Allow(answerTime, answerRoundTrips))
	defer cancel()
	shares := g.router.Shares(groups, rand.N(MaxReplicas)) // where no leader is known, each call tries another replica
	answers := make([]groupMembers, len(shares))
	left, _ := router.AskShares(ctx, shares, func(ctx context.Context, i int) ([]ring.PartitionID, error) {
		answers[i] = g.askLeader(ctx, shares[i])
		answered := func(p ring.PartitionID) bool { _, ok := answers[i][p]; return ok }
		return slices.DeleteFunc(slices.Clone(shares[i].Partitions), answered), nil
	})
	for _, led := range answers {
		maps.Copy(found, led)
	}
	return left
}

// awaitMembers repeats Members for the groups that are missing. It returns those too, once ctx ends or one has lost its majority.
func (g *Groups) awaitMembers(ctx context.Context, groups []ring.PartitionID) (found groupMembers, missing []ring.PartitionID) {
	found, missing = make(groupMembers), groups
	loop := router.NewRounds(g.router, router.MaxPause)
	for {
		missing = g.askLeaders(ctx, missing, found)
		if len(missing) == 0 || loop.Next(ctx, missing) != nil {
			return found, missing
		}
	}
}

// askLeader returns the members of those groups of a share that its node confirms to lead.
func (g *Groups) askLeader(ctx context.Context, share router.Share) map[ring.PartitionID]worker.Members {
	answer, err := router.CallNode(ctx, g.router, share.Node, &g.query, 0, groupsQuery{Led: share.Partitions})
	if err != nil {
		return nil
	}
	led := make(map[ring.PartitionID]worker.Members, len(answer.Led))
	for p, encoded := range answer.Led {
		if m, err := decodeMembers(encoded); err == nil {
			led[p] = m
		}
	}
	return led
}

func (g *Groups) answer(ctx context.Context, _ ring.PartitionID, q groupsQuery) (groupsAnswer, error) {
	if q.Survey {
		survey, err := executor.Ask(ctx, g.executor, (*worker.Worker).GroupMembers)
		return groupsAnswer{Survey: survey}, err
	}
	confirmed, err := g.confirm(ctx, q.Led) // a former leader may have outdated members
	if err != nil {
		return groupsAnswer{}, err
	}
	return executor.Ask(ctx, g.executor, func(w *worker.Worker) groupsAnswer {
		a := groupsAnswer{Led: make(map[ring.PartitionID][]byte, len(confirmed))}
		for _, p := range confirmed {
			if m, ok := w.Members(p); ok {
				a.Led[p] = encodeMembers(m)
			}
		}
		return a
	})
}

// confirm returns those of the groups in which a majority confirms that this node leads.
func (g *Groups) confirm(ctx context.Context, groups []ring.PartitionID) (confirmed []ring.PartitionID, err error) {
	partitions := slices.DeleteFunc(slices.Clone(groups), func(p ring.PartitionID) bool { return p == ring.MetaPartition })
	if len(partitions) < len(groups) { // ConfirmAll is for the partitions of the ring
		if _, err := g.executor.ConfirmRead(ctx, ring.MetaPartition); err == nil {
			confirmed = append(confirmed, ring.MetaPartition)
		}
	}
	if len(partitions) == 0 {
		return confirmed, nil
	}
	led, err := g.executor.ConfirmAll(ctx, partitions)
	return append(confirmed, slices.DeleteFunc(partitions, led.Refuses)...), err
}

// Lost returns those among the partitions that can never elect a leader again, whether or not a dead member returns: all their replicas
// say that most voters have left the cluster, and that the member has no vote. One of these replicas must be in the placement: any
// other may have missed a move of the whole group to that member. Lost returns none unless all other members answer.
func (g *Groups) Lost(ctx context.Context, s *meta.State, dead ring.NodeID, partitions []ring.PartitionID) []ring.PartitionID {
	others := slices.DeleteFunc(s.Present(), func(m meta.Node) bool { return m.ID == dead })
	if len(others)+1 == len(s.Nodes) { // none has left
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, g.router.Allow(answerTime, answerRoundTrips))
	defer cancel()
	answers := make([]groupsAnswer, len(others))
	err := router.FanOutOrFail(ctx, len(others), func(ctx context.Context, i int) (err error) {
		answers[i], err = router.CallNode(ctx, g.router, others[i].ID, &g.query, 0, groupsQuery{Survey: true})
		return err
	})
	if err != nil {
		return nil
	}
	var reports []worker.GroupMembers
	for _, a := range answers {
		reports = append(reports, a.Survey...)
	}
	lost := lostWithout(s, dead, reports)
	return slices.DeleteFunc(slices.Clone(partitions), func(p ring.PartitionID) bool { return !lost[p] })
}

// lostWithout judges the reports of all members but the dead one, as Lost says.
func lostWithout(s *meta.State, dead ring.NodeID, reports []worker.GroupMembers) map[ring.PartitionID]bool {
	present := make(map[ring.NodeID]bool)
	for _, m := range s.Present() {
		present[m.ID] = true
	}
	lost, disputed := make(map[ring.PartitionID]bool), make(map[ring.PartitionID]bool)
	for _, r := range reports {
		switch p := r.Partition; {
		case len(r.Voters) == 0: // a replica without a snapshot knows none
		case r.Leads || len(r.Outgoing) > 0 || votes(&r, dead) || replica.HasQuorum(r.Voters, present):
			disputed[p] = true
		case int(p) < len(s.Placement) && slices.Contains(s.Placement[p], r.Replica):
			lost[p] = true
		}
	}
	maps.DeleteFunc(lost, func(p ring.PartitionID, _ bool) bool { return disputed[p] })
	return lost
}
