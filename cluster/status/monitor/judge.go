package monitor

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
)

// Health judges the cluster as it is now, or was half a second ago. It reuses no report of a standby, a restore or a suspension, because
// operators look for their end before they resume a source. Error: router.ErrNotMember.
func (m *Monitor) Health(ctx context.Context) (health.Report, error) {
	if !m.cfg.Member() || m.cfg.Router.State() == nil {
		return health.Report{}, router.ErrNotMember
	}
	m.mu.Lock()
	if m.refusing {
		m.judgedAt = time.Time{}
	}
	m.mu.Unlock()
	if err := m.refresh(ctx); err != nil {
		return health.Report{}, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.judged, nil
}

// refresh asks all members how they are, unless that was done half a second ago. It fails only if ctx ends.
func (m *Monitor) refresh(ctx context.Context) error {
	m.mu.Lock()
	at := m.judgedAt
	m.mu.Unlock()
	if time.Since(at) < sharedFor {
		return nil
	}
	shared := m.flights.DoChan("health", func() (any, error) {
		m.judge()
		return nil, nil
	})
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-shared:
		return nil
	}
}

func (m *Monitor) judge() {
	s := m.cfg.Router.State()
	now := time.Now()
	var indexes []fieldindex.Status
	var asking sync.WaitGroup
	asking.Go(func() { indexes = m.indexes() })
	answers := m.ask(m.cfg.Context, s, query{Health: true})
	f := m.facts(s, answers, now)
	asking.Wait()
	f.Indexes = indexes
	r := health.Judge(f)
	if isSettled(s, answers) {
		m.settled.Store(s.Epoch)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.remember(r.Problems, now)
	m.holders = holdersOf(f, answers, m.holders)
	m.judged, m.judgedAt = r, time.Now()
	m.refusing = refusesClients(f)
}

func refusesClients(f *health.Facts) bool {
	return slices.ContainsFunc(f.Nodes, func(n health.Node) bool {
		return n.Figures != nil && (n.Figures.Standby || n.Figures.Restoring || n.Figures.Suspended)
	})
}

// remember completes problems whose begin no fact tells, and forgets those that are over.
func (m *Monitor) remember(problems []health.Problem, now time.Time) {
	since := make(map[string]time.Time)
	for i := range problems {
		p := &problems[i]
		id := p.Code + " " + p.Subject
		since[id] = cmp.Or(m.since[id], now)
		if p.Since.IsZero() {
			p.Since = since[id]
		}
	}
	m.since = since
}

// facts puts together what the nodes have answered.
func (m *Monitor) facts(s *meta.State, answers []answer, now time.Time) *health.Facts {
	f := &health.Facts{Now: now, Self: -1, Replicas: s.Replicas, Archives: m.archives(), Unreached: make(map[int]map[int]time.Duration)}
	f.ZonesPending = s.ZonesPending
	index := make(map[ring.NodeID]int, len(answers))
	for i := range answers {
		index[answers[i].node.ID] = i
	}
	for i := range answers {
		a := &answers[i]
		if a.node.ID == m.cfg.Self() {
			f.Self = i
		}
		n := health.Node{
			Name: a.node.Name, HTTP: a.node.HTTP, Zone: a.node.Zone, Alive: a.alive, Answers: a.report != nil,
			Draining: a.node.State == meta.Draining, Removing: a.node.Removing, Replaced: a.node.Down, Sick: sickness(m.verdict(a.node.ID)),
		}
		if a.report != nil {
			n.Version, n.Figures = a.report.Version, a.report.Figures
			n.LacksForCopies, f.Unreached[i] = lacksForCopies(s, a), unreached(a.report, answers, index)
		}
		if !a.alive {
			n.LastSeen = lastSeen(answers, a.node.ID, now)
		}
		f.Nodes = append(f.Nodes, n)
	}
	f.Partitions, f.Metadata = m.partitions(s, answers, index)
	f.SecondsLeft = secondsLeft(movesOf(s, answers))
	f.Copies, f.WritesPaced = copiesOf(answers), len(pacedPartitions(answers)) > 0
	f.UnequalReplicas = unequal(f.Nodes)
	f.Standby = m.standby()
	f.Standby.Keys = ledKeys(answers)
	if m.cfg.StandbyStatus != nil && slices.ContainsFunc(f.Nodes, func(n health.Node) bool { return n.Figures != nil && n.Figures.Standby }) {
		ctx, cancel := context.WithTimeout(m.cfg.Context, time.Second)
		defer cancel()
		status, _ := m.cfg.StandbyStatus(ctx) // other checks report a partition that does not answer
		f.Standby.State = status.State
		f.Standby.HalfLoaded = status.Applying.Cursor != ""
	}
	if m.cfg.Switchover != nil && slices.ContainsFunc(f.Nodes, func(n health.Node) bool { return n.Figures != nil && n.Figures.Suspended }) {
		ctx, cancel := context.WithTimeout(m.cfg.Context, time.Second)
		defer cancel()
		state, _ := m.cfg.Switchover(ctx) // without an answer, the advice covers both cases
		f.Successor = state.Successor
	}
	if m.cfg.Vacuums != nil {
		f.Vacuums, f.VacuumFailures = m.cfg.Vacuums(), m.cfg.VacuumFailures()
	}
	if m.cfg.ConsumerGroups != nil && !refusesClients(f) { // a node without replicas does not know that itself
		f.ConsumerGroups = m.cfg.ConsumerGroups()
	}
	return f
}

// indexes asks the nodes how far they are with the field indexes. It waits no longer than ask.
func (m *Monitor) indexes() []fieldindex.Status {
	if m.cfg.Indexes == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(m.cfg.Context, askTimeout)
	defer cancel()
	return m.cfg.Indexes(ctx)
}

func (m *Monitor) archives() []backups.Archive {
	if m.cfg.Archives == nil {
		return nil
	}
	return m.cfg.Archives()
}

func (m *Monitor) standby() health.Standby {
	if m.cfg.Standby == nil {
		return health.Standby{}
	}
	return m.cfg.Standby()
}

// ledKeys counts the keys of all partitions whose leaders have answered.
func ledKeys(answers []answer) (keys uint64) {
	for i := range answers {
		for _, g := range answers[i].groups() {
			if g.Leads && g.Partition != ring.MetaPartition {
				keys += g.Keys
			}
		}
	}
	return keys
}

// lacksForCopies is the most disk space that a node lacks for one of the replicas that s places on it.
func lacksForCopies(s *meta.State, a *answer) (most int64) {
	for p, bytes := range a.report.Lacks {
		if replica.IsOn(s.Target(p).Voters, a.node.ID) {
			most = max(most, bytes)
		}
	}
	return most
}

// unreached returns the members to which a node has no stream, by their indexes. The time before a member's start does not count.
func unreached(r *report, answers []answer, index map[ring.NodeID]int) map[int]time.Duration {
	out := make(map[int]time.Duration, len(r.Missing))
	for id, ms := range r.Missing {
		i, ok := index[id]
		if !ok {
			continue
		}
		out[i] = time.Duration(ms) * time.Millisecond
		if other := answers[i].report; other != nil && other.Uptime > 0 {
			out[i] = min(out[i], other.Uptime)
		}
	}
	return out
}

// unequal counts the partitions whose replicas differ. It returns nil if no node has compared any.
func unequal(nodes []health.Node) *int {
	compared := false
	partitions := make(map[int]bool)
	for i := range nodes {
		if g := nodes[i].Figures; g != nil && g.UnequalPartitions != nil {
			compared = true
			for _, p := range g.UnequalPartitions {
				partitions[p] = true
			}
		}
	}
	if !compared {
		return nil
	}
	return new(len(partitions))
}

// lastSeen is when the last stream to a node ended, as the node says that has missed it for the longest time.
func lastSeen(answers []answer, id ring.NodeID, now time.Time) time.Time {
	var longest int64
	for i := range answers {
		if r := answers[i].report; r != nil {
			longest = max(longest, r.Missing[id])
		}
	}
	if longest == 0 {
		return time.Time{}
	}
	return now.Add(-time.Duration(longest) * time.Millisecond)
}

// partitions are those of the placement, with the members that their leaders have named. Without a leader another replica names them.
// The metadata group comes separately.
func (m *Monitor) partitions(s *meta.State, answers []answer, index map[ring.NodeID]int) (partitions []health.Partition, metadata health.Partition) {
	indexes := func(ids []ring.NodeID) []int {
		var out []int
		for _, id := range ids {
			if i, ok := index[id]; ok {
				out = append(out, i)
			}
		}
		return out
	}
	out := make([]health.Partition, len(s.Placement))
	for p := range out {
		out[p] = health.Partition{Leader: -1, Target: indexes(replica.Nodes(s.Placement[p]))}
	}
	metadata = health.Partition{Leader: -1, Target: indexes(replica.Nodes(s.MetaVoters))}
	for i := range answers {
		for _, g := range answers[i].groups() {
			p := &metadata
			if g.Partition != ring.MetaPartition {
				if int(g.Partition) >= len(out) {
					continue
				}
				p = &out[g.Partition]
			}
			if !g.Leads && p.Voters != nil {
				continue
			}
			p.Voters, p.Behind = indexes(g.Voters), indexes(g.Behind)
			p.Outgoing, p.Incoming = indexes(g.Outgoing), indexes(g.Incoming)
			p.Left, p.FormerLeft = countLeft(s, g.Voters), countLeft(s, formerVoters(&g))
			if g.Leads {
				p.Leader = i
			}
		}
	}
	damaged := damagedReplicas(answers)
	metadata.Damaged = indexes(damaged[ring.MetaPartition])
	for p := range out {
		out[p].Damaged = indexes(damaged[ring.PartitionID(p)])
		if out[p].Leader < 0 {
			m.guessLeader(ring.PartitionID(p), &out[p], answers, index)
		}
		assumeMembers(&out[p])
	}
	assumeMembers(&metadata)
	return out, metadata
}

// countLeft counts the nodes among ids that have left the cluster.
func countLeft(s *meta.State, ids []ring.NodeID) int {
	left := 0
	for _, id := range ids {
		if n, _ := s.Node(id); n.State == meta.Left {
			left++
		}
	}
	return left
}

// guessLeader completes a partition that no report says who leads. Its leader may be too busy to answer.
func (m *Monitor) guessLeader(id ring.PartitionID, p *health.Partition, answers []answer, index map[ring.NodeID]int) {
	if i, ok := index[m.cfg.Router.Leader(id)]; ok && answers[i].alive && answers[i].report == nil {
		p.Leader = i
	}
}

// assumeMembers completes a group whose members nobody has named.
func assumeMembers(p *health.Partition) {
	if p.Voters == nil {
		p.Voters, p.Assumed = p.Target, true
	}
}
