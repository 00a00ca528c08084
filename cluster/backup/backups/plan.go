package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/consistentcut"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// readPlan tells a node what to read in its view. It is sent once, so that the requests for blocks stay short.
type readPlan struct {
	Prefix  []byte                                       `json:",omitempty"`
	Settled map[ring.PartitionID][]consistentcut.Settled `json:",omitempty"`
	Since   []backupfile.PartitionPosition               `json:",omitempty"` // for each partition of the view, if only changes are read
}

// planned is what the views have once their transactions are settled.
type planned struct {
	Keys, Bytes uint64
	Highest     command.Version
	Whole       []uint32 `json:",omitempty"` // partitions whose change logs begin too late (A4)
	WholeBytes  uint64
}

// plan sends each node its readPlan, and adds up the answers. since is nil for a full backup.
func (t *taken) plan(ctx context.Context, prefix []byte, since *backupfile.Position) (sum planned, err error) {
	var mu sync.Mutex // guards sum
	err = t.eachNode(ctx, func(ctx context.Context, node ring.NodeID, led []worker.Led) error {
		plan := readPlan{Prefix: prefix, Settled: make(map[ring.PartitionID][]consistentcut.Settled)}
		for _, l := range led {
			if settled := t.settled[l.Partition]; len(settled) > 0 {
				plan.Settled[l.Partition] = settled
			}
			if since != nil {
				plan.Since = append(plan.Since, since.Partitions[l.Partition])
			}
		}
		p, err := askBackup[planned](ctx, t.askView, node, Request{ID: t.id, Step: stepPlan, Plan: &plan})
		mu.Lock()
		defer mu.Unlock()
		sum.Keys, sum.Bytes, sum.Highest = sum.Keys+p.Keys, sum.Bytes+p.Bytes, max(sum.Highest, p.Highest)
		sum.Whole, sum.WholeBytes = append(sum.Whole, p.Whole...), sum.WholeBytes+p.WholeBytes
		return err
	})
	if err != nil {
		return planned{}, fmt.Errorf("settle open transactions: %w", backupError(err))
	}
	slices.Sort(sum.Whole)
	t.changes = since != nil
	return sum, nil
}

// plan executes stepPlan. It may be repeated.
func (b *Views) plan(v *backupView, plan *readPlan) ([]byte, error) {
	if plan == nil || len(plan.Since) > 0 && len(plan.Since) != len(v.parts) {
		return nil, errors.New("the plan of a backup does not fit the view")
	}
	v.prefix = plan.Prefix
	var out planned
	for i := range v.parts {
		part := &v.parts[i]
		m, err := part.settle(v.view, plan.Settled[part.Partition])
		if err != nil {
			return nil, b.noteDamage(part.Partition, err)
		}
		keys, bytes := m.Live()
		out.Keys, out.Bytes, out.Highest = out.Keys+keys, out.Bytes+bytes, max(out.Highest, m.Revision)
		if len(plan.Since) == 0 {
			continue
		}
		if part.since = &plan.Since[i]; !b.logReaches(part) {
			part.since = nil
			out.Whole, out.WholeBytes = append(out.Whole, uint32(part.Partition)), out.WholeBytes+bytes
		}
	}
	return json.Marshal(&out)
}

// logReaches reports whether the change log has all that a partition has applied since the earlier cut.
func (b *Views) logReaches(part *viewPart) bool {
	return part.since.Applied == part.meta.Applied || b.cfg.Changes.CheckNames(part.Partition, part.since.Applied) == nil
}

// settle commits transactions on top of the view, unless that is done. It returns the bookkeeping after them.
func (p *viewPart) settle(view engine.Reader, txns []consistentcut.Settled) (layout.Meta, error) {
	if p.reader == nil {
		r, changes, err := consistentcut.Apply(view, p.Partition, p.Clock, txns)
		if err != nil {
			return layout.Meta{}, err
		}
		p.reader = r
		for i := range changes {
			p.settledKeys = append(p.settledKeys, changes[i].Key)
		}
	}
	if len(txns) == 0 {
		return p.meta, nil
	}
	return layout.ReadMeta(p.reader, p.Partition)
}
