package monitor

import (
	"context"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/ring"
)

// HasQuorum reports whether some nodes are a majority of a group. In a joint configuration they must be one of its former voters too.
func HasQuorum(g *worker.GroupMembers, up map[ring.NodeID]bool) bool {
	return replica.HasQuorum(g.Voters, up) && replica.HasQuorum(formerVoters(g), up)
}

func formerVoters(g *worker.GroupMembers) []ring.NodeID {
	return health.FormerVoters(g.Voters, g.Incoming, g.Outgoing)
}

// groupsReport is what the worker has said about the members of groups, and the epoch of the cluster state at that time.
type groupsReport struct {
	members []worker.GroupMembers
	epoch   uint32
}

// askGroups asks the worker. After an error it returns the last answer, which refreshGroups renews at each step of the history.
func (m *Monitor) askGroups(ctx context.Context) (groupsReport, error) {
	var epoch uint32
	if s := m.cfg.Router.State(); s != nil {
		epoch = s.Epoch
	}
	members, err := executor.Ask(ctx, m.cfg.Executor, (*worker.Worker).GroupMembers)
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		m.lastGroups = groupsReport{members, epoch}
	}
	return m.lastGroups, err
}

// localGroups returns the worker's answer, or its last one if ctx ends first.
func (m *Monitor) localGroups(ctx context.Context) []worker.GroupMembers {
	groups, _ := m.askGroups(ctx)
	return groups.members
}

func (m *Monitor) refreshGroups() {
	ctx, cancel := context.WithTimeout(m.cfg.Context, askTimeout)
	defer cancel()
	m.localGroups(ctx)
}

// reportGroups returns the groups for a report. During one long turn it takes the last answer: otherwise health would lose all that this
// node knows, such as its repair, and would only say that it is silent. A worker that hangs does make the node silent.
func (m *Monitor) reportGroups(ctx context.Context) (groupsReport, error) {
	short, cancel := context.WithTimeout(ctx, askTimeout/2)
	defer cancel()
	groups, err := m.askGroups(short)
	switch {
	case err == nil || short.Err() == nil:
		return groups, err
	case groups.epoch != 0 && !m.cfg.Executor.Stalled():
		return groups, nil
	}
	return m.askGroups(ctx)
}
