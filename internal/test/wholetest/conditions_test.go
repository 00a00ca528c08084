//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/storage/writeback"
)

// maxProbed is the most partitions to which the oracle sends gets and a transaction. A listing asks all.
const maxProbed = 16

// checkRequests returns an error if a get, a listing, a query or a transaction fails at a node that is ready. The oracle's credential has
// no limit.
func (o *oracle) checkRequests(p *observed) error {
	if !o.isReady(p) {
		return nil
	}
	ctx, cancel := context.WithTimeout(o.ctx, patience)
	defer cancel()
	keys, all := o.w.probeKeys(), client.NewTxn()
	keys = keys[:min(len(keys), maxProbed)]
	errs := make([]error, len(keys)+3)
	var requests sync.WaitGroup
	for i, key := range keys {
		all.Put(fmt.Sprintf("oracle/%s/{%s}", p.name, key), nil)
		requests.Go(func() { _, errs[i] = p.client.Get(ctx, key) })
	}
	requests.Go(func() { _, errs[len(keys)] = p.client.Count(ctx, "probe/") })
	requests.Go(func() { _, errs[len(keys)+1] = p.client.Transact(ctx, all) })
	requests.Go(func() { errs[len(keys)+2] = o.w.queryProbes(ctx, p.client) })
	requests.Wait()
	i := slices.IndexFunc(errs, func(err error) bool { return err != nil && !errors.Is(err, client.ErrNotFound) })
	if i < 0 || !o.isReady(p) {
		return nil
	}
	if errors.Is(errs[i], client.ErrSuspended) {
		return &cause{kind: "the cluster is suspended", codes: []string{"suspended"}}
	}
	if errors.Is(errs[i], api.ErrIndexBuilding) {
		return &cause{"an index refuses queries", []string{"index_unavailable"}, []string{probeIndex.Name}}
	}
	return fmt.Errorf("at %s: %w", p.name, errs[i])
}

func (o *oracle) isReady(p *observed) bool {
	ctx, cancel := context.WithTimeout(o.ctx, patience)
	defer cancel()
	return p.runsAsMember() && p.node.Load().Ready(ctx) == nil
}

// domain is what fails together.
type domain struct {
	nameOf func(meta.Node) string
	// causeOf returns what health must say about groups that need the domain with a name, if the run has no injected fault.
	causeOf func(name string, replicasMissing bool) *cause
}

var (
	byNode = domain{
		func(n meta.Node) string { return n.Name },
		func(string, bool) *cause { return missingReplicas },
	}
	byZone = domain{
		func(n meta.Node) string { return n.Zone },
		func(zone string, replicasMissing bool) *cause {
			if replicasMissing {
				return missingReplicas
			}
			return &cause{"groups depend on a zone", []string{"vital_zone"}, []string{zone}}
		},
	}
	missingReplicas = &cause{kind: "replicas are missing", codes: []string{"few_replicas"}}
	fragileQueries  = &cause{kind: "queries depend on one node or zone", codes: []string{"index_at_risk", "index_unavailable"}}
)

// checkGroups returns an error if a cluster with three or more replicas and domains has a raft group that would not survive the loss
// of one domain. A partition must also keep a voter that can answer queries.
func (o *oracle) checkGroups(by domain) error {
	running := map[ring.NodeID]*observed{}
	var s *meta.State // the newest
	for _, p := range o.members() {
		running[p.node.Load().ID()] = p
		if known := partOf[router.Router](p.process, "router").State(); known != nil && (s == nil || known.Epoch > s.Epoch) {
			s = known
		}
	}
	if s == nil || s.Replicas < 3 {
		return nil
	}
	domains := map[string][]ring.NodeID{}
	for _, n := range s.Present() {
		domains[by.nameOf(n)] = append(domains[by.nameOf(n)], n.ID)
	}
	if len(domains) < 3 {
		return nil
	}
	led := o.ledGroups(running)
	if len(led) <= s.Partitions {
		return fmt.Errorf("only %d of %d groups have a leader", len(led), s.Partitions+1)
	}
	for _, p := range slices.Sorted(maps.Keys(led)) {
		for _, name := range slices.Sorted(maps.Keys(domains)) {
			if !slices.ContainsFunc(led[p], func(g worker.GroupMembers) bool { return o.survives(g, domains[name], nil, running) }) {
				g := led[p][0]
				return fmt.Errorf("%w: group %d needs %s: %+v", by.causeOf(name, len(g.Voters)-len(g.Behind) < s.Replicas), p, name, g)
			}
		}
	}
	unindexed := o.unindexed(running, s.Partitions)
	for _, p := range slices.Sorted(maps.Keys(unindexed)) {
		for _, name := range slices.Sorted(maps.Keys(domains)) {
			if !slices.ContainsFunc(led[p], func(g worker.GroupMembers) bool { return o.survives(g, domains[name], unindexed[p], running) }) {
				return fmt.Errorf("%w: those of partition %d need %s, because the nodes %v lack an index", fragileQueries, p, name, unindexed[p])
			}
		}
	}
	return nil
}

// ledGroups returns the members of each group, as each node that believes to lead it knows them.
func (o *oracle) ledGroups(running map[ring.NodeID]*observed) map[ring.PartitionID][]worker.GroupMembers {
	led := map[ring.PartitionID][]worker.GroupMembers{}
	for _, p := range running {
		ctx, cancel := context.WithTimeout(o.ctx, patience)
		for _, g := range p.led(ctx).members {
			led[g.Partition] = append(led[g.Partition], g)
		}
		cancel()
	}
	return led
}

// survives reports whether some voter could lead a group without the lost nodes: it and a majority run, are up to date, and reach each other.
// In a joint configuration it needs a majority of the former voters too. unfit are nodes that vote, but should not lead.
func (o *oracle) survives(g worker.GroupMembers, lost, unfit []ring.NodeID, running map[ring.NodeID]*observed) bool {
	former := append(replica.Without(g.Voters, g.Incoming...), g.Outgoing...)
	isLeft := func(id ring.NodeID) bool {
		return running[id] != nil && !slices.Contains(slices.Concat(lost, g.Behind, g.Damaged), id)
	}
	hasMajority := func(leader ring.NodeID, voters []ring.NodeID) bool {
		followers := slices.DeleteFunc(slices.Clone(voters), func(id ring.NodeID) bool {
			return !isLeft(id) || o.w.net.Link(running[leader].ip, running[id].ip).Cut || o.w.net.Link(running[id].ip, running[leader].ip).Cut
		})
		return 2*len(followers) > len(voters)
	}
	return slices.ContainsFunc(g.Voters, func(leader ring.NodeID) bool {
		return isLeft(leader) && !slices.Contains(unfit, leader) && hasMajority(leader, g.Voters) && hasMajority(leader, former)
	})
}

// unindexed returns, for each partition, the nodes that would refuse a query if they led it. It reads their engines as a query does, and
// uses neither their reports nor what the leaders know of them.
func (o *oracle) unindexed(running map[ring.NodeID]*observed, partitions int) map[ring.PartitionID][]ring.NodeID {
	var newest fieldindex.Set
	for _, p := range running {
		if known := p.node.Load().Indexes().Known(); known.Version > newest.Version {
			newest = known
		}
	}
	ready := slices.DeleteFunc(slices.Clone(newest.Indexes), func(x *fieldindex.Index) bool { return !newest.HasBeenReady(x.ID) })
	if len(ready) == 0 {
		return nil
	}
	nodes := map[ring.PartitionID][]ring.NodeID{}
	for id, p := range running {
		ctx, cancel := context.WithTimeout(o.ctx, patience)
		// The engine is open as long as the worker runs. Of a node that does not answer the run cannot tell.
		refused, _ := executor.Ask(ctx, partOf[executor.Executor](p.process, "executor"), func(*worker.Worker) []ring.PartitionID {
			return p.refusedPartitions(ready, partitions)
		})
		cancel()
		for _, partition := range refused {
			nodes[partition] = append(nodes[partition], id)
		}
	}
	return nodes
}

// refusedPartitions returns the partitions that a query of one of the indexes asks, and whose entries are incomplete in this engine.
func (p *process) refusedPartitions(indexes []*fieldindex.Index, partitions int) (refused []ring.PartitionID) {
	v := partOf[writeback.Engine](p, "engine").View()
	defer v.Close()
	keys, _ := ring.New(partitions) // the cluster runs with that number
	for partition := range ring.PartitionID(partitions) {
		if slices.ContainsFunc(indexes, func(x *fieldindex.Index) bool {
			_, err := indexing.NewReader(v).Check(x.ID, []ring.PartitionID{partition})
			return errors.Is(err, fieldindex.ErrBuilding) && (!ring.HasTag(x.Prefix) || keys.Partition(x.Prefix) == partition)
		}) {
			refused = append(refused, partition)
		}
	}
	return refused
}
