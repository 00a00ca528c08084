package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// Report says what a salvaged backup has, and what it may lack.
type Report struct {
	Cluster    string
	Keys       uint64             // in the backup
	Bytes      uint64             // of keys and values
	Partitions int                // of the cluster; 0 if no directory has its metadata
	Taken      []Taken            // by partition
	Missing    []ring.PartitionID // nothing of these partitions is in the backup
	Damaged    []Damage
	Txns       []Txn
	NoResponse int // idempotency keys without a response, which were left out: a repeated request is executed again
}

// Taken is the replica from which a partition was taken.
type Taken struct {
	Partition ring.PartitionID
	Node      *Node
	Replicas  int  // of the group that were found
	Voters    int  // of the group
	Whole     bool // a majority of the voters was found, so the backup has all acknowledged writes
	Uncertain int  // entries at the end of the log that may never have been committed; the backup has them
	Restoring bool // a backup was being restored, so the partition has only a part of the keys
	Partial   bool // the replica has lost keys with a damaged table, and no node has a whole one
}

// Damage is a replica that cannot be read.
type Damage struct {
	Partition ring.PartitionID
	Node      *Node
	Err       error
}

// salvage is a running Salvage.
type salvage struct {
	settler
	report Report
	state  *meta.State // nil if no node has it
}

// Salvage writes a backup of everything that the nodes have. They must be of one cluster. It changes their state machines.
func Salvage(ctx context.Context, nodes []*Node, w io.Writer) (*Report, error) {
	if err := checkNodes(nodes); err != nil {
		return nil, err
	}
	s := &salvage{settler: settler{
		members: make(map[ring.PartitionID]*member), whole: make(map[ring.PartitionID]bool), txns: make(map[command.TxnID]*Txn),
	}}
	if err := s.take(ctx, nodes); err != nil {
		return nil, err
	}
	if err := s.readState(nodes); err != nil {
		return nil, err
	}
	if err := s.settle(s.coordinators()); err != nil {
		return nil, err
	}
	if err := s.findHalves(ctx); err != nil {
		return nil, err
	}
	s.report.Txns = s.reported()
	return &s.report, s.export(ctx, w, nodes)
}

// checkNodes refuses directories that do not belong together.
func checkNodes(nodes []*Node) error {
	for i, n := range nodes {
		for _, o := range nodes[:i] {
			switch {
			case n.Cluster == "" || o.Cluster == "":
			case n.Cluster != o.Cluster:
				return fmt.Errorf("%s is of cluster %s, and %s of cluster %s: salvage each cluster by itself", o.Dir, o.Cluster, n.Dir, n.Cluster)
			case n.ID == o.ID:
				older := o
				if n.LastWrite.Before(o.LastWrite) {
					older = n
				}
				return fmt.Errorf("%s and %s are both of node %s: leave out the older one, %s", o.Dir, n.Dir, n.Name, older.Dir)
			}
		}
	}
	return nil
}

// take chooses a replica of each partition, and applies the rest of its log.
func (s *salvage) take(ctx context.Context, nodes []*Node) error {
	found, partial := make(map[ring.PartitionID][]*member), make(map[ring.PartitionID][]*member)
	for _, n := range nodes {
		ids, err := n.partitions()
		if err != nil {
			return fmt.Errorf("%s: %w", n.Dir, err)
		}
		for _, p := range ids {
			m, err := n.openMember(p)
			switch {
			case err == nil:
				found[p] = append(found[p], m)
			case !errors.Is(err, errNoReplica):
				s.report.Damaged = append(s.report.Damaged, Damage{p, n, err})
				if m != nil {
					partial[p] = append(partial[p], m)
				}
			}
		}
	}
	for _, p := range slices.Sorted(maps.Keys(found)) {
		if err := s.takeBest(ctx, found[p]); err != nil {
			return err
		}
	}
	for _, p := range slices.Sorted(maps.Keys(partial)) {
		if s.members[p] != nil {
			continue
		}
		if err := s.takeBest(ctx, partial[p]); err != nil {
			return err
		}
	}
	slices.SortFunc(s.report.Taken, func(a, b Taken) int { return cmp.Compare(a.Partition, b.Partition) })
	return nil
}

// takeBest takes the newest replica. One whose log cannot be applied counts as it is.
func (s *salvage) takeBest(ctx context.Context, all []*member) error {
	for rest := slices.Clone(all); len(rest) > 0; {
		m := newest(rest)
		uncertain, err := m.catchUp(ctx)
		if ctx.Err() != nil {
			return err
		}
		if err != nil {
			s.report.Damaged = append(s.report.Damaged, Damage{m.id, m.node, err})
			if m.logDamaged = true; m.open() != nil { // what was applied before may be all that is left
				rest = slices.DeleteFunc(rest, func(o *member) bool { return o == m })
			}
			continue
		}
		if m.lost != nil && len(m.part.InDoubt()) > 0 { // to settle them may need the lost keys
			rest = slices.DeleteFunc(rest, func(o *member) bool { return o == m })
			continue
		}
		t := Taken{Partition: m.id, Node: m.node, Replicas: len(all), Uncertain: uncertain, Restoring: m.part.Restoring(), Partial: m.lost != nil}
		if t.Voters, t.Whole, err = majority(m, rest); err != nil {
			return err
		}
		if t.Whole {
			t.Uncertain = 0
		}
		s.members[m.id], s.whole[m.id] = m, t.Whole
		s.report.Taken = append(s.report.Taken, t)
		return nil
	}
	return nil
}

// majority reports whether the replicas are a majority of the voters. Then the newest one has every committed entry.
func majority(m *member, all []*member) (voters int, whole bool, err error) {
	conf, err := replica.DecodeConf(m.part.Meta().Conf)
	if err != nil {
		return 0, false, err
	}
	whole = true
	for _, group := range [][]uint64{conf.GetVoters(), conf.GetVotersOutgoing()} {
		there := 0
		for _, o := range all {
			if slices.Contains(group, uint64(o.number)) && o.node.LogDamage == nil && !o.logDamaged && o.lost == nil {
				there++
			}
		}
		whole = whole && (len(group) == 0 || there > len(group)/2)
	}
	return len(conf.GetVoters()), whole && !m.confChanged, nil
}

// readState reads the metadata, and finds out which partitions are missing.
func (s *salvage) readState(nodes []*Node) error {
	s.cluster = nodes[0].Cluster
	if m := s.members[ring.MetaPartition]; m != nil {
		state, err := stateOf(m)
		if err != nil {
			return fmt.Errorf("metadata of the cluster: %w", err)
		}
		s.state, s.cluster, s.report.Partitions = state, state.ClusterID, state.Partitions
		s.txnKey = state.TxnKey()
		for p := range ring.PartitionID(state.Partitions) {
			if s.members[p] == nil {
				s.report.Missing = append(s.report.Missing, p)
			}
		}
	} else {
		s.report.Missing = append(s.report.Missing, ring.MetaPartition)
	}
	s.report.Cluster = s.cluster
	return nil
}

// coordinators returns the nodes that may have transactions.
func (s *salvage) coordinators() []ring.NodeID {
	ids := make(map[ring.NodeID]bool)
	if s.state != nil {
		for i := range s.state.Nodes {
			ids[s.state.Nodes[i].ID] = true
		}
	}
	for _, m := range s.members {
		for _, o := range m.part.InDoubt() {
			ids[o.ID.Node] = true
		}
	}
	return slices.Sorted(maps.Keys(ids))
}

// export writes the backup.
func (s *salvage) export(ctx context.Context, w io.Writer, nodes []*Node) error {
	h := backupfile.Header{ID: rand.Uint64() | 1, Cluster: s.cluster}
	last := slices.MaxFunc(nodes, func(a, b *Node) int { return a.LastWrite.Compare(b.LastWrite) })
	h.Created = last.LastWrite.UTC().Truncate(time.Second)
	var highest command.Version
	for _, m := range s.members {
		at := m.part.Meta()
		highest = max(highest, at.Revision)
		if m.id != ring.MetaPartition {
			keys, bytes := at.Live()
			h.Keys, h.Bytes = h.Keys+keys, h.Bytes+bytes
		}
	}
	out, err := backupfile.NewWriter(w, h)
	if err != nil {
		return err
	}
	zstd, err := backupfile.NewCompressor()
	if err != nil {
		return err
	}
	x := exporter{w: out, zstd: zstd}
	var tokens []backupfile.Token
	for _, p := range slices.Sorted(maps.Keys(s.members)) {
		m := s.members[p]
		if p == ring.MetaPartition {
			tokens, err = tokensOf(m)
		} else {
			err = x.partition(ctx, m)
		}
		if err != nil {
			err = fmt.Errorf("read partition %d of %s: %w", p, m.node.Dir, err)
			out.Fail(err)
			return err
		}
	}
	s.report.Keys, s.report.Bytes, s.report.NoResponse = x.keys, x.bytes, x.omitted
	return out.Close(uint64(highest), tokens)
}
