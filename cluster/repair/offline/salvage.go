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
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// Report says what a salvaged backup has, and what it may lack.
type Report struct {
	Cluster    string
	Keys       uint64             // in the backup
	Bytes      uint64             // of keys and values
	Indexes    int                // definitions in the backup
	Partitions int                // of the cluster; 0 if no directory has its metadata
	Taken      []Taken            // by partition
	Missing    []ring.PartitionID // nothing of these partitions is in the backup
	Damaged    []Damage
	Txns       []Txn
	NoResponse int // idempotency keys without a response, which were left out: a repeated request is executed again

	doubts  []doubt                      // by partition
	patched map[*Node][]ring.PartitionID // whose lost ranges the node's replicas have filled, or whose newest entries its log had
	tokens  int                          // that were left out, since they may have been revoked

	indexesInDoubt bool // the definitions of the indexes may be missing or outdated

	unfinished []string // see settler
}

// Taken is the replica from which a partition was taken.
type Taken struct {
	Partition ring.PartitionID
	Node      *Node
	Whole     bool // a majority of the voters was found, so the backup has all acknowledged writes
	Uncertain int  // entries at the end of the log that may never have been committed; the backup has them
	Restoring bool // a backup was being restored, so the partition has only a part of the keys
}

// Damage is a replica of which a part cannot be read.
type Damage struct {
	Partition ring.PartitionID
	Node      *Node
	Err       error
}

// salvage is a running Salvage.
type salvage struct {
	settler
	report Report
	state  *meta.State                  // nil if no node has it
	taken  map[ring.PartitionID]*member // settler.members has only those whose state machines run
	// oldMeta is set if a damaged log may have had newer entries of the metadata.
	oldMeta bool
}

// Salvage writes a backup of everything that the nodes have. They must be of one cluster. It changes their state machines.
func Salvage(ctx context.Context, nodes []*Node, w io.Writer) (*Report, error) {
	if err := checkNodes(nodes); err != nil {
		return nil, err
	}
	s := &salvage{settler: settler{
		members: make(map[ring.PartitionID]*member), whole: make(map[ring.PartitionID]bool), txns: make(map[command.TxnID]*Txn),
	}}
	s.taken, s.report.patched = make(map[ring.PartitionID]*member), make(map[*Node][]ring.PartitionID)
	found := make(map[ring.PartitionID][]*member)
	for _, n := range nodes {
		lost, err := n.uncover()
		defer lost.close() //nolint:gocritic // the export needs them
		if err == nil {
			err = storage.NewBatch(n.Engine).FieldIndexes().Discard() // patches bypass the entries, and the backup needs none
		}
		if err == nil {
			err = s.find(n, lost, found)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", n.Dir, err)
		}
	}
	for _, p := range slices.Sorted(maps.Keys(found)) {
		if err := s.takeBest(ctx, found[p]); err != nil {
			return nil, fmt.Errorf("partition %d: %w", p, err)
		}
	}
	s.readState(nodes)
	if err := s.settle(s.coordinators()); err != nil {
		return nil, err
	}
	if err := s.findHalves(ctx); err != nil {
		return nil, err
	}
	s.report.Txns, s.report.Damaged = s.reported(), append(s.report.Damaged, s.unsettled...)
	s.report.unfinished = s.unfinished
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

// find adds the replicas of a node to those that were found.
func (s *salvage) find(n *Node, lost *losses, found map[ring.PartitionID][]*member) error {
	ids, err := n.partitions()
	for _, p := range ids {
		m, err := n.openRemains(p, lost)
		switch {
		case errors.Is(err, errNoReplica):
		case err != nil:
			s.report.Damaged = append(s.report.Damaged, Damage{p, n, err})
		default:
			if found[p] = append(found[p], m); m.damage != nil {
				s.report.Damaged = append(s.report.Damaged, Damage{p, n, stateError{m.damage.cause}})
			}
		}
	}
	return err
}

// stateError is the damage of a replica that Salvage uses nevertheless. Report.doubts says what that costs.
type stateError struct{ error }

func (e stateError) Unwrap() error { return e.error }

// takeBest brings a replica to the end of the newest log, and takes it. A whole one whose log cannot be applied counts as it is.
func (s *salvage) takeBest(ctx context.Context, all []*member) error {
	for rest := slices.Clone(all); len(rest) > 0; {
		head := newest(rest)
		m := bestState(ctx, head, rest)
		others := slices.DeleteFunc(slices.Clone(rest), func(o *member) bool { return o == m })
		var helped []*Node
		if m.log != m.node.Log {
			helped = append(helped, head.node)
		}
		if m.damage != nil {
			uncertain, donors, err := m.patch(ctx, others)
			if err != nil {
				return err
			}
			s.take(m, all, uncertain, append(helped, donors...))
			return nil
		}
		uncertain, err := m.catchUp(ctx)
		if err == nil {
			s.take(m, all, uncertain, helped)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		s.report.Damaged = append(s.report.Damaged, Damage{m.id, m.node, err})
		if m.logDamaged, m.log = true, m.node.Log; m.open() != nil { // what was applied before may be all that is left
			rest = others
		}
	}
	return nil
}

// bestState returns the replica to which the log of head is applied. That is head if its state is whole. Otherwise it is a whole one that
// gets as far, or else the one that knows that it has applied the most.
func bestState(ctx context.Context, head *member, all []*member) *member {
	best := head
	for _, m := range all {
		if best.damage == nil {
			break
		}
		if m.part == nil || m.logDamaged || m.metaLost() {
			continue
		}
		if m.damage == nil && !m.hasGap() {
			m.tryUpTo(ctx, m.node.Engine, m.commit)
		}
		reaches := m.part != nil && (m.canFollow(head) || m.last == head.last && !m.hasGap())
		if reaches && (m.damage == nil || best.metaLost() || m.meta().Applied > best.meta().Applied) {
			best = m
		}
	}
	if best.last != head.last || best.hasGap() {
		best.follow(head)
	}
	return best
}

// take takes a replica that has applied the newest log.
func (s *salvage) take(m *member, all []*member, uncertain int, helped []*Node) {
	t := Taken{Partition: m.id, Node: m.node, Uncertain: uncertain, Restoring: m.meta().Restore.Loading}
	if t.Whole = majority(m, all); t.Whole {
		t.Uncertain = 0
	}
	s.taken[m.id], s.whole[m.id] = m, t.Whole
	if m.part != nil {
		s.members[m.id] = m
	}
	if m.damage != nil {
		d := doubtOf(m)
		s.whole[m.id] = t.Whole && !d.txns
		s.report.doubts = append(s.report.doubts, d)
	}
	if m.id == ring.MetaPartition && !t.Whole {
		s.oldMeta = m.node.LogDamage != nil || slices.ContainsFunc(all, func(o *member) bool { return o.logDamaged })
	}
	for _, n := range helped {
		s.report.patched[n] = slices.Compact(append(s.report.patched[n], m.id))
	}
	s.report.Taken = append(s.report.Taken, t)
}

// majority reports whether the replicas are a majority of the voters. Then the newest one has every committed entry.
func majority(m *member, all []*member) bool {
	conf, err := replica.DecodeConf(m.meta().Conf)
	if err != nil || len(conf.GetVoters()) == 0 { // its Meta is lost
		return false
	}
	whole := true
	for _, group := range [][]uint64{conf.GetVoters(), conf.GetVotersOutgoing()} {
		there := 0
		for _, o := range all {
			if slices.Contains(group, uint64(o.number)) && o.node.LogDamage == nil && !o.logDamaged {
				there++
			}
		}
		whole = whole && (len(group) == 0 || there > len(group)/2)
	}
	return whole && !m.confChanged
}

// readState reads the metadata, and finds out which partitions are missing.
func (s *salvage) readState(nodes []*Node) {
	for _, n := range nodes {
		s.cluster = cmp.Or(s.cluster, n.Cluster)
	}
	if m := s.taken[ring.MetaPartition]; m != nil {
		var err error
		if s.state, err = stateOf(m); err != nil && m.damage == nil {
			s.report.Damaged = append(s.report.Damaged, Damage{m.id, m.node, err})
		}
	}
	if s.state == nil {
		s.report.Cluster, s.report.Missing = s.cluster, []ring.PartitionID{ring.MetaPartition}
		return
	}
	s.cluster, s.txnKey = s.state.ClusterID, s.state.TxnKey()
	s.report.Cluster, s.report.Partitions = s.cluster, s.state.Partitions
	for p := range ring.PartitionID(s.state.Partitions) {
		if s.taken[p] == nil {
			s.report.Missing = append(s.report.Missing, p)
		}
	}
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

// addIndexes adds the definitions of the indexes to a header that has its Level. Doubtful ones are better than none, since an index
// changes no key.
func (s *salvage) addIndexes(h *backupfile.Header) {
	sure := false
	if m := s.taken[ring.MetaPartition]; m != nil {
		h.Indexes, sure = indexesOf(m)
	}
	mayHaveSome := h.Level >= uint32(feature.FieldIndexes) || len(h.Indexes) > 0
	if !mayHaveSome {
		h.Indexes = nil
	}
	s.report.Indexes, s.report.indexesInDoubt = len(h.Indexes), mayHaveSome && (!sure || s.oldMeta)
}

// export writes the backup.
func (s *salvage) export(ctx context.Context, w io.Writer, nodes []*Node) error {
	h := backupfile.Header{ID: rand.Uint64() | 1, Cluster: s.cluster}
	for _, n := range nodes {
		if n.Log != nil {
			h.Level = max(h.Level, backupfile.HeaderLevel(n.Log.Level()))
		}
	}
	s.addIndexes(&h)
	last := slices.MaxFunc(nodes, func(a, b *Node) int { return a.LastWrite.Compare(b.LastWrite) })
	h.Created = last.LastWrite.UTC().Truncate(time.Second)
	var highest command.Version
	for _, m := range s.taken {
		at := m.meta()
		if highest = max(highest, at.Revision); m.damage != nil {
			highest, at = max(highest, at.Revision+m.damage.margin()), m.damage.found // the patches keep no counts
		}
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
	for _, p := range slices.Sorted(maps.Keys(s.taken)) {
		m := s.taken[p]
		if p == ring.MetaPartition {
			tokens, s.report.tokens, err = tokensOf(m, s.oldMeta || s.state == nil)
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
	s.report.doubts = append(s.report.doubts, x.doubts...)
	return out.Close(uint64(highest), tokens)
}
