package replica_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
)

// zonedNodes is enough for two groups of nine that share no node.
const zonedNodes = 18

// Learners arrive in any order, voters may be dead, and the target may change on the way. No step makes the group depend on a zone, or
// costs it its quorum. A learner waits for another only if the group grows and its vote alone would expose a zone.
func TestNoStepGivesAZoneHalfOfTheVotes(t *testing.T) {
	rng := seed.Rand(t)
	cases := 3000
	if tier.IsSearch() {
		cases = 50000
	}
	for range cases {
		m := drawMove(t, rng)
		for range rng.IntN(3) { // targets that the group may not reach
			m.drawTarget()
			m.takeSteps()
			m.wake()
			m.takeSteps()
		}
		m.drawTarget()
		m.takeSteps()
		for len(m.silent) > 0 {
			m.wake()
			m.takeSteps()
		}
		m.wantAtTarget()
	}
}

// move is a group on its way to random targets.
type move struct {
	*group
	rng    *rand.Rand
	silent []uint64 // dead voters, and learners that lack their data
}

// drawMove draws a group in one to five zones. With one zone, no node has a name for it.
func drawMove(t *testing.T, rng *rand.Rand) *move {
	m := &move{group: &group{t: t}, rng: rng}
	m.target.Zones = make(map[ring.NodeID]string)
	zones := []int{1, 2, 3, 3, 3, 4, 5}[rng.IntN(7)]
	for n := range zonedNodes {
		m.target.Zones[ring.NodeID(n+1)] = []string{"", "a", "b", "c", "d"}[n%zones]
	}
	voters := m.drawVoters()
	m.self, m.conf = replica.ID(voters[0]), &raftpb.ConfState{Voters: voters}
	if rng.IntN(3) == 0 {
		minority := (len(voters) - 1) / 2
		m.silent = slices.Clone(voters[1 : 1+rng.IntN(minority+1)])
	}
	return m
}

// drawVoters prefers voters that survive the loss of any zone.
func (m *move) drawVoters() []uint64 {
	voters := make([]uint64, []int{1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 6, 7, 8, 9}[m.rng.IntN(14)])
	for range 1 + 10*m.rng.IntN(3) {
		for i, n := range m.rng.Perm(zonedNodes)[:len(voters)] {
			voters[i] = uint64(replica.MakeID(ring.NodeID(n+1), 1))
		}
		if len(m.vital(voters)) == 0 {
			break
		}
	}
	return voters
}

// drawTarget sets a new target, whose new replicas lack their data. In some, the other replicas stay as learners, as in the metadata group.
func (m *move) drawTarget() {
	m.target.Voters, m.target.Learners = nil, nil
	members := slices.Concat(m.conf.Voters, m.conf.Learners)
	for _, id := range m.drawVoters() {
		m.target.Voters = append(m.target.Voters, replica.ID(id))
		if !slices.Contains(members, id) && !slices.Contains(m.silent, id) {
			m.silent = append(m.silent, id)
		}
	}
	if m.rng.IntN(4) > 0 {
		return
	}
	for _, id := range members {
		if !m.target.Holds(replica.ID(id)) {
			m.target.Learners = append(m.target.Learners, replica.ID(id))
		}
	}
}

// wake lets up to three silent replicas catch up.
func (m *move) wake() {
	m.rng.Shuffle(len(m.silent), func(i, j int) { m.silent[i], m.silent[j] = m.silent[j], m.silent[i] })
	m.silent = m.silent[min(1+m.rng.IntN(3), len(m.silent)):]
}

// takeSteps takes and checks all steps that are possible now.
func (m *move) takeSteps() {
	m.members = make(map[replica.ID]replica.Member)
	for _, id := range m.silent {
		m.members[replica.ID(id)] = replica.Member{}
	}
	for range 50 {
		switch a := m.next(); {
		case a.Transfer != 0:
			m.self = a.Transfer
		case a.Change != nil:
			before := slices.Clone(m.conf.Voters)
			m.apply(a.Change)
			m.checkStep(before)
		default:
			m.wantNoLearnerWaiting()
			return
		}
	}
	m.t.Fatalf("the steps do not end: %v", m)
}

func (m *move) checkStep(before []uint64) {
	after, target := m.conf.Voters, m.targetVoters()
	for _, zone := range m.vital(after) {
		if len(before) > 1 && !slices.Contains(m.vital(before), zone) && !slices.Contains(m.vital(target), zone) {
			m.t.Fatalf("a step gives zone %q half of the votes: from %s to %v", zone, ids(before), m)
		}
	}
	switch {
	case len(after) < min(len(before), len(target)):
		m.t.Fatalf("a step leaves too few voters: from %s to %v", ids(before), m)
	case !slices.Contains(after, uint64(m.self)):
		m.t.Fatalf("a step removes the leader: from %s to %v", ids(before), m)
	case m.mayFail(after) < 0:
		m.t.Fatalf("a step loses the quorum: from %s to %v", ids(before), m)
	case m.mayFail(after) < m.mayFail(before) && !containsAll(after, target):
		m.t.Fatalf("a step short of the target lets fewer nodes fail: from %s to %v", ids(before), m)
	}
}

func (m *move) wantNoLearnerWaiting() {
	voters := m.conf.Voters
	for _, id := range m.conf.Learners {
		if slices.Contains(m.silent, id) || !slices.Contains(m.target.Voters, replica.ID(id)) {
			continue
		}
		exposes := len(m.vital(slices.Concat(voters, []uint64{id}))) > len(m.vital(voters))
		if len(voters) >= len(m.target.Voters) || !exposes {
			m.t.Fatalf("learner %v waits: %v", replica.ID(id), m)
		}
	}
}

func (m *move) wantAtTarget() {
	if ids(m.conf.Voters) != ids(m.targetVoters()) || len(m.conf.Learners) != len(m.target.Learners) || m.self != m.target.Voters[0] {
		m.t.Fatalf("the group ends elsewhere: %v", m)
	}
}

func (m *move) targetVoters() []uint64 {
	var out []uint64
	for _, id := range m.target.Voters {
		out = append(out, uint64(id))
	}
	return out
}

// vital returns the zones without which the voters have no majority.
func (m *move) vital(voters []uint64) []string {
	votes := make(map[string]int)
	for _, id := range voters {
		votes[m.target.Zones[replica.ID(id).Node()]]++
	}
	var out []string
	for zone, lost := range votes {
		if len(voters)-lost <= len(voters)/2 {
			out = append(out, zone)
		}
	}
	slices.Sort(out)
	return out
}

// mayFail returns how many more of the voters may fail.
func (m *move) mayFail(voters []uint64) int {
	n := (len(voters) - 1) / 2
	for _, id := range voters {
		if slices.Contains(m.silent, id) {
			n--
		}
	}
	return n
}

func (m *move) String() string {
	return fmt.Sprintf("voters %s, learners %s, leader %v, target %v, silent %s, zones %#v",
		ids(m.conf.Voters), ids(m.conf.Learners), m.self, m.target.Voters, ids(m.silent), m.target.Zones)
}

func containsAll(list, part []uint64) bool {
	return !slices.ContainsFunc(part, func(id uint64) bool { return !slices.Contains(list, id) })
}
