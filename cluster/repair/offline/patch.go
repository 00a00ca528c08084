package offline

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// versionMargin is added to the newest version that was found if the partition may have given out newer ones.
const versionMargin = 1 << 24

// patcher fills the lost ranges of a replica. The package comment has the steps.
type patcher struct {
	*member
	batch   engine.Batch    // nil between two commits
	highest command.Version // of an item
	helped  []*Node         // whose replicas gave something
}

// patch fills the lost ranges of a replica from other replicas and from its log, and applies the rest of the log. It returns what catchUp
// does, and the nodes that gave something. Afterwards m.part is nil if the state machine cannot run.
func (m *member) patch(ctx context.Context, others []*member) (uncertain int, helped []*Node, err error) {
	p := &patcher{member: m}
	defer p.discard()
	for _, o := range others {
		o.advance(ctx, m)
		if err := p.copyExactly(o); err != nil {
			return 0, nil, err
		}
	}
	d := m.damage
	for _, key := range d.corrected {
		if !engine.InAny(d.doubt, key) {
			continue
		}
		d.doubt, d.guessed = without(d.doubt, engine.OnlyKey(key)), append(d.guessed, key)
	}
	if err := p.dropTorn(); err != nil {
		return 0, nil, err
	}
	if m.hasGap() && !d.metaLost { // any key may have been written in the missing entries
		d.losses = losses{ranges: []engine.KeyRange{stateRange(m.id)}}
		d.doubt = d.ranges
	}
	// The newest comes last, since it knows of the most deletions.
	slices.SortFunc(others, func(a, b *member) int { return cmp.Compare(a.meta().Applied, b.meta().Applied) })
	for _, o := range others {
		if err := p.fillFrom(ctx, o); err != nil {
			return 0, nil, err
		}
	}
	uncertain, err = p.replay(ctx)
	return uncertain, p.helped, err
}

// advance applies committed entries to a replica until it has applied as many as another, as far as that needs no lost record.
func (m *member) advance(ctx context.Context, other *member) {
	if m.part == nil || m.metaLost() {
		return
	}
	e, goal := m.node.Engine, other.meta()
	if m.damage != nil {
		e = guardedEngine{e, m.damage.ranges}
		b := e.Batch()
		_, err := storage.OpenPartition(b, m.id)
		if b.Discard(); err != nil {
			return
		}
	}
	if other.metaLost() {
		m.tryUpTo(ctx, e, m.commit)
		return
	}
	m.tryUpTo(ctx, e, min(m.commit, goal.Applied))
	if m.part != nil && (m.follow(other) || m.has(position{goal.AppliedTerm, goal.Applied})) {
		m.tryUpTo(ctx, e, goal.Applied)
	}
}

// tryUpTo is applyUpTo for a replica that is of use without the entries too.
func (m *member) tryUpTo(ctx context.Context, e engine.Engine, index uint64) {
	if m.part.Meta().Applied >= index {
		return
	}
	if _, err := m.applyUpTo(ctx, e, index); err != nil && m.open() != nil {
		m.readMeta()
	}
}

// copyExactly replaces the ranges in doubt by those of a replica that has applied the same entries, unless it has lost them too.
func (p *patcher) copyExactly(o *member) error {
	if p.metaLost() || o.metaLost() || o.meta().Applied != p.meta().Applied {
		return nil
	}
	ranges := p.damage.doubt
	if o.damage != nil {
		ranges = without(ranges, o.damage.ranges...)
	}
	own, theirs := p.node.Engine.View(), o.node.Engine.View()
	defer own.Close()
	defer theirs.Close()
	for _, r := range ranges {
		if err := own.Scan(r.Start, r.End, true, func(key, _ []byte) (bool, error) { return true, p.delete(key) }); err != nil {
			return err
		}
		if err := theirs.Scan(r.Start, r.End, false, func(key, value []byte) (bool, error) { return true, p.set(key, value) }); err != nil {
			return err
		}
		p.helped = append(p.helped, o.node)
	}
	p.damage.doubt = without(p.damage.doubt, ranges...)
	return p.commitBatch()
}

// dropTorn deletes the items whose value cannot be trusted, and finds the highest version.
func (p *patcher) dropTorn() error {
	if len(p.damage.doubt) == 0 && !p.metaLost() {
		return nil
	}
	v, items, torn := p.node.Engine.View(), bucketRange(p.id, layout.BucketItem, layout.BucketItem), make(map[string]bool)
	defer v.Close()
	err := v.Scan(items.Start, items.End, false, func(key, record []byte) (bool, error) {
		item, err := layout.DecodeItem(record)
		if p.highest = max(p.highest, item.Version); item.Chunked {
			_, err = p.value(v, key, &item)
		}
		if errors.Is(err, engine.ErrCorrupt) {
			torn[string(key)], err = true, p.delete(key)
		}
		return true, err
	})
	p.damage.torn = torn
	return errors.Join(err, p.commitBatch())
}

// doubtedItems returns the ranges of engine keys in which items may be missing or outdated.
func (m *member) doubtedItems() []engine.KeyRange {
	ranges := engine.Intersect(m.damage.doubt, bucketRange(m.id, layout.BucketItem, layout.BucketItem))
	for _, key := range slices.Sorted(maps.Keys(m.damage.torn)) {
		if !engine.InAny(m.damage.doubt, []byte(key)) {
			ranges = append(ranges, engine.OnlyKey([]byte(key)))
		}
	}
	return ranges
}

// fillFrom takes from another replica the items in doubt of which it has a newer version, and deletes those that it has deleted.
func (p *patcher) fillFrom(ctx context.Context, o *member) error {
	own, theirs, helped := p.node.Engine.View(), o.node.Engine.View(), false
	defer own.Close()
	defer theirs.Close()
	take := func(key, record []byte) (bool, error) {
		item, _ := layout.DecodeItem(record) // without a version after an error
		if old := itemAt(own, key); item.Version <= old.Version || p.sure(key) {
			return true, context.Cause(ctx)
		}
		value, err := o.value(theirs, key, &item)
		if err != nil {
			return true, ignoreDamage(err)
		}
		helped = true
		return true, p.setItem(key, item, value)
	}
	drop := func(key, record []byte) (bool, error) {
		old, _ := layout.DecodeItem(record)
		if other := itemAt(theirs, key); other.Exists() || old.Version > o.meta().Revision || p.sure(key) || !o.sure(key) {
			return true, context.Cause(ctx)
		}
		helped = true
		return true, p.delete(key)
	}
	for _, r := range p.doubtedItems() {
		if err := errors.Join(theirs.Scan(r.Start, r.End, false, take), own.Scan(r.Start, r.End, false, drop)); err != nil {
			return err
		}
	}
	if helped {
		p.helped = append(p.helped, o.node)
	}
	return p.commitBatch()
}

// itemAt returns the item with an engine key. It does not exist if it cannot be read.
func itemAt(r engine.Reader, key []byte) (item layout.Item) {
	if record, err := r.Get(key); err == nil {
		item, _ = layout.DecodeItem(record)
	}
	return item
}

func ignoreDamage(err error) error {
	if errors.Is(err, engine.ErrCorrupt) {
		return nil
	}
	return err
}

// replay takes the lost keys that the log has, and applies its remaining entries. If the state machine cannot do that, it takes their plain
// puts and deletes.
func (p *patcher) replay(ctx context.Context) (uncertain int, err error) {
	at := p.meta()
	if err := errors.Join(p.delete(layout.MetaKey(p.id, layout.MetaMarker)), p.commitBatch()); err != nil {
		return 0, err
	}
	// Entries must not be applied twice. So an outdated Meta will do only if no item is newer.
	if at.Applied > 0 && !p.hasGap() && (!p.metaLost() || p.highest <= at.Revision) {
		if err := p.redo(ctx, at.Applied, at.Revision); err != nil {
			return 0, err
		}
		if p.part, err = p.openPartition(); err == nil {
			err = p.findDoubtedJournals(ctx)
		}
		if err == nil {
			uncertain, err = p.catchUp(ctx)
		}
		if err == nil || ctx.Err() != nil {
			return uncertain, err
		}
		v := p.node.Engine.View()
		at, err = layout.ReadMeta(v, p.id)
		if v.Close(); err != nil {
			return 0, err
		}
	}
	at.Revision = max(at.Revision, p.highest) + versionMargin
	p.part, p.stored, p.damage.unreplayed = nil, at, true
	if err := p.redo(ctx, math.MaxUint64, at.Revision); err != nil {
		return 0, err
	}
	return 0, errors.Join(p.set(layout.MetaKey(p.id, layout.MetaRecord), layout.AppendMeta(nil, &p.stored)), p.commitBatch())
}

// setItem stores an item with its chunks. It keeps neither the expiry index nor the counts in the Meta, which a backup does not need.
func (p *patcher) setItem(key []byte, item layout.Item, value []byte) error {
	item.Inline, item.Length, item.Chunked = value, uint64(len(value)), layout.IsChunked(uint64(len(value)))
	if err := p.set(key, layout.AppendItem(nil, &item)); err != nil {
		return err
	}
	if p.highest = max(p.highest, item.Version); !item.Chunked {
		return nil
	}
	return layout.SetChunks(p.batch, func(n uint32) []byte { return layout.ItemChunkKey(p.id, key[layout.PrefixBytes:], n) }, value)
}

func (p *patcher) set(key, value []byte) error {
	if err := p.makeRoom(); err != nil {
		return err
	}
	return p.batch.Set(key, value)
}

func (p *patcher) delete(key []byte) error {
	if err := p.makeRoom(); err != nil {
		return err
	}
	return p.batch.Delete(key)
}

func (p *patcher) makeRoom() (err error) {
	const commitBytes = 1 << 20
	if p.batch != nil && p.batch.Size() > commitBytes {
		err = p.commitBatch()
	}
	if p.batch == nil {
		p.batch = p.node.Engine.Batch()
	}
	return err
}

func (p *patcher) commitBatch() error {
	if p.batch == nil {
		return nil
	}
	defer p.discard()
	return p.batch.Commit()
}

func (p *patcher) discard() {
	if p.batch != nil {
		p.batch.Discard()
		p.batch = nil
	}
}
