package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// Findings is the result of Check.
type Findings struct {
	Partitions int
	Keys       uint64
	Entries    int     // in the raft log
	Node       []error // damage with which the node does not start, or must not vote: it has to be replaced
	Replicas   []error // damage that a running node finds, and repairs from the other nodes or, in an index, by itself
}

// Damaged reports whether anything is damaged.
func (f *Findings) Damaged() bool { return len(f.Node)+len(f.Replicas) > 0 }

// Check verifies what Open has not verified yet: that all records decode, that the contents of each partition agree with its
// bookkeeping, the key index and the field indexes, and that the raft log continues each partition. It changes the node's state machines.
func Check(ctx context.Context, n *Node) (*Findings, error) {
	f := &Findings{}
	for _, err := range []error{n.IdentityDamage, n.engineDamage, n.logCorrected, n.LogDamage} {
		if err != nil {
			f.Node = append(f.Node, err)
		}
	}
	if n.engineDamage != nil {
		return f, nil //nolint:nilerr // the damage is a finding, and the rest would be its consequences
	}
	if n.tableDamage != nil {
		f.Replicas = append(f.Replicas, n.tableDamage)
	}
	badIndex := checkIndex(ctx, n) // before an interrupted installation is repeated
	if badIndex != nil && !errors.Is(badIndex, storage.ErrBadIndex) {
		return f, badIndex
	}
	badFields := checkFieldIndexes(ctx, n)
	if badFields != nil && !errors.Is(badFields, fieldindex.ErrDamaged) {
		return f, badFields
	}
	ids, err := n.partitions()
	if err != nil {
		return f, f.note(&f.Node, err)
	}
	for _, p := range ids {
		if err := f.checkPartition(ctx, n, p); err != nil {
			return f, err
		}
	}
	if len(f.Replicas) == 0 { // otherwise they are probably consequences
		f.Replicas = slices.DeleteFunc([]error{badIndex, badFields}, func(err error) bool { return err == nil })
	}
	return f, nil
}

// note adds damage to a list. It returns every other error.
func (f *Findings) note(list *[]error, err error) error {
	if err == nil || !errors.As(err, new(*DamageError)) && !errors.Is(err, engine.ErrCorrupt) && !errors.Is(err, raftlog.ErrCorrupt) {
		return err
	}
	*list = append(*list, err)
	return nil
}

// checkIndex compares the key index with the items. It leaves items that cannot be read to checkPartition.
func checkIndex(ctx context.Context, n *Node) (err error) {
	view := n.Engine.View()
	defer view.Close()
	var from []byte
	for more := true; more && ctx.Err() == nil; more = from != nil {
		from, err = storage.VerifyIndex(view, from)
	}
	if err != nil && !errors.Is(err, engine.ErrCorrupt) {
		return err
	}
	return context.Cause(ctx)
}

// checkFieldIndexes compares the entries of the field indexes with the values of their records. It leaves items that cannot be read to
// checkPartition.
func checkFieldIndexes(ctx context.Context, n *Node) error {
	view := n.Engine.View()
	defer view.Close()
	checks, err := indexing.NewReader(view).Checks()
	if err != nil && !errors.Is(err, engine.ErrCorrupt) {
		return err
	}
	for _, check := range checks {
		if err := cmp.Or(context.Cause(ctx), check(view)); err != nil && !errors.Is(err, engine.ErrCorrupt) {
			return err
		}
	}
	return nil
}

func (f *Findings) checkPartition(ctx context.Context, n *Node, p ring.PartitionID) error {
	m, err := n.openMember(p)
	if errors.Is(err, errNoReplica) {
		return nil
	}
	if loss, ok := errors.AsType[*lossError](err); ok {
		return f.note(&f.Replicas, fmt.Errorf("partition %d: %w", p, loss))
	}
	if err != nil {
		return f.note(&f.Node, fmt.Errorf("partition %d: %w", p, err))
	}
	view := n.Engine.View()
	err = storage.Verify(view, p)
	view.Close()
	if err != nil {
		return f.note(&f.Replicas, err)
	}
	if n.Log != nil {
		if err := f.checkLog(ctx, m); err != nil {
			return f.note(&f.Node, fmt.Errorf("raft log of partition %d: %w", p, err))
		}
	}
	at := m.part.Meta()
	keys, _ := at.Live()
	if p != ring.MetaPartition {
		f.Partitions++
		f.Keys += keys
	}
	return nil
}

// checkLog reads all entries of a partition, and applies those that are not applied yet.
func (f *Findings) checkLog(ctx context.Context, m *member) error {
	if m.number == 0 {
		return engine.Corruptf("the state machine has applied entry %d, and the log does not know the replica", m.part.Meta().Applied)
	}
	err := m.eachEntry(ctx, 0, func(e *raftlog.Entry) error {
		f.Entries++
		if e.Type != entryNormal || len(e.Data) == 0 {
			return nil
		}
		c, err := command.Decode(e.Data)
		if err == nil && !c.Valid() {
			err = errors.New("it is not valid")
		}
		if err != nil {
			return engine.Corruptf("command in entry %d: %v", e.Index, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	_, err = m.catchUp(ctx)
	if err == nil && m.part.Alarms() > 0 {
		err = engine.Corruptf("its entries break the commit protocol")
	}
	return err
}
