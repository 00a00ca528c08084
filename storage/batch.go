package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/storage/layout"
)

// ErrBatchFull is returned when an entry does not fit into a Batch that has other entries. Nothing of it is applied: commit the
// batch, and apply the entry again.
var ErrBatchFull = errors.New("storage: the batch is full")

// commitBytes is the size above which a Batch takes no more entries.
const commitBytes = 1 << 20

// Batch applies log entries of several partitions to one engine batch. One goroutine uses it. It is empty again after Commit and
// Discard, and has an engine batch open while it is not empty.
//
// Partition.Fits only saves work. If an entry turns out larger than that estimate, Batch takes it back.
type Batch struct {
	engine  engine.Engine
	fits    func(p *Partition, data []byte, room int) bool
	journal journal
	parts   []*Partition
	entries []batchEntry
	known   knownTotal // of all partitions that it has had
	fields  *indexing.Keeper
}

// batchEntry is what it takes to repeat an entry, or only its writes.
type batchEntry struct {
	p           *Partition
	index, term uint64
	data        []byte // a command, or a configuration
	conf        bool
	writes      []byte // its part of the journal
}

// checkpoint is what a partition cannot read from the engine again, as of its first entry in a Batch.
type checkpoint struct {
	set                 bool
	meta                layout.Meta
	recorder            change.Recorder
	expirations, alarms uint64
	fields              *indexing.Keeper // of the Batch
}

// NewBatch returns an empty Batch.
func NewBatch(e engine.Engine) *Batch {
	return &Batch{engine: e, fits: (*Partition).Fits, fields: indexing.NewKeeper(e)}
}

// Empty reports whether the batch has no entries.
func (b *Batch) Empty() bool { return len(b.entries) == 0 }

// Size returns the engine.Batch.Size of what the entries have written. Commit adds the indexes and the bookkeeping.
func (b *Batch) Size() int {
	if b.Empty() {
		return 0
	}
	return b.journal.Size()
}

// Fits reports whether an entry is expected to fit. data is nil for a configuration.
func (b *Batch) Fits(p *Partition, data []byte) bool {
	return b.Empty() || b.journal.Size() <= commitBytes && b.fits(p, data, b.room()-FlushCost)
}

// room returns how many bytes entries may still add, so that all partitions can be flushed.
func (b *Batch) room() int {
	return min(b.engine.MaxBatchBytes(), maxBatchBytes) - b.journal.Size() - FlushCost*len(b.parts)
}

// Apply is Partition.Apply. The caller must not change data before Commit. An entry that alone exceeds maxBatchBytes only raises
// the applied index, and gives StatusInvalid on every replica.
//
// After an error other than ErrBatchFull, the batch has lost all entries of p, and p must be opened again. The entries of other
// partitions can still be committed.
func (b *Batch) Apply(p *Partition, index, term uint64, data []byte) (command.Result, error) {
	if !b.Fits(p, data) {
		return command.Result{}, ErrBatchFull
	}
	alone := b.Empty()
	res, err := b.add(batchEntry{p: p, index: index, term: term, data: data})
	if err == nil && b.room() < 0 {
		if err = engine.ErrTooLarge; alone {
			err = p.flushState(&b.journal) // which usually needs far less than FlushCost
		}
	}
	switch {
	case err == nil:
		return res, nil
	case !alone && errors.Is(err, engine.ErrTooLarge):
		if err = b.undo(p); err == nil {
			return command.Result{}, ErrBatchFull
		}
	case errors.Is(err, errOverLimit):
		if err = b.undo(p); err == nil {
			_, err = b.Apply(p, index, term, nil)
			return command.Result{Status: command.StatusInvalid}, err
		}
	}
	return command.Result{}, b.abandon(p, err)
}

// SetConf is Partition.SetConf, with the errors of Apply.
func (b *Batch) SetConf(p *Partition, index, term uint64, conf []byte) error {
	if !b.Fits(p, nil) {
		return ErrBatchFull
	}
	if _, err := b.add(batchEntry{p: p, index: index, term: term, data: conf, conf: true}); err != nil {
		return b.abandon(p, err)
	}
	return nil
}

// add applies an entry and appends it to b.entries, also if it fails.
func (b *Batch) add(e batchEntry) (res command.Result, err error) {
	if b.journal.Batch == nil {
		b.journal.open(b.engine)
	}
	p := e.p
	if !p.checkpoint.set {
		p.checkpoint = checkpoint{set: true, meta: p.meta, recorder: p.recorder, expirations: p.expirations, alarms: p.alarms, fields: b.fields}
		b.parts = append(b.parts, p)
	}
	from := len(b.journal.writes)
	if e.conf {
		err = p.SetConf(e.index, e.term, e.data)
	} else {
		res, err = p.Apply(&b.journal, e.index, e.term, e.data)
	}
	b.known.count(p.known)
	e.writes = b.journal.writes[from:]
	b.entries = append(b.entries, e)
	return res, err
}

// undo takes back the last entry, which is of p. It returns p to its checkpoint, and applies its earlier entries again.
func (b *Batch) undo(p *Partition) error {
	before := p.checkpoint
	own, err := b.remove(p)
	if err != nil {
		return err
	}
	v := b.engine.View()
	err = p.reload(v, &before)
	v.Close()
	for i := 0; i < len(own)-1 && err == nil; i++ {
		_, err = b.add(own[i])
	}
	return err
}

// abandon removes the entries of p after an error, and makes p unusable.
func (b *Batch) abandon(p *Partition, cause error) error {
	p.err = cause
	if _, err := b.remove(p); err != nil {
		return err
	}
	return cause
}

// remove takes the entries of p out of the batch and returns them. An engine batch cannot drop writes, so a new one gets those of
// the other partitions. If that fails, so does Commit.
func (b *Batch) remove(p *Partition) (own []batchEntry, err error) {
	if !p.checkpoint.set {
		return nil, nil
	}
	p.meta, p.checkpoint = p.checkpoint.meta, checkpoint{}
	b.fields.Forget(p.id)
	b.parts = slices.DeleteFunc(b.parts, func(q *Partition) bool { return q == p })
	b.entries = slices.DeleteFunc(b.entries, func(e batchEntry) bool {
		if e.p == p {
			own = append(own, e)
		}
		return e.p == p
	})
	if b.Empty() {
		b.Discard()
		return own, nil
	}
	b.journal.Discard()
	b.journal.open(b.engine)
	for i := range b.entries {
		if err := b.journal.repeat(b.entries[i].writes); err != nil {
			b.journal.Discard()
			return nil, fmt.Errorf("replay the writes of partition %d: %w", b.entries[i].p.id, err)
		}
	}
	return own, nil
}

// Commit flushes the partitions and commits the engine batch. The caller then calls Partition.Committed. After an error the
// partitions must be opened again.
func (b *Batch) Commit() error {
	defer b.Discard()
	if b.Empty() {
		return nil
	}
	for _, p := range b.parts {
		if err := p.flushState(b.journal.Batch); err != nil {
			return err
		}
	}
	for _, p := range b.parts { // the indexes take the room that the engine has beyond maxBatchBytes
		if err := p.flushIndex(b.journal.Batch, b.engine.MaxBatchBytes()-b.fields.Reserved()); err != nil {
			return err
		}
	}
	return b.fields.Commit(b.journal.Batch)
}

// Discard drops the entries that are not committed. Their partitions must be opened again.
func (b *Batch) Discard() {
	b.journal.close()
	b.fields.Reset()
	for _, p := range b.parts {
		p.checkpoint = checkpoint{}
	}
	clear(b.parts)
	clear(b.entries)
	b.parts, b.entries = b.parts[:0], b.entries[:0]
}

// reload returns p to a checkpoint, whose state r shows. Other goroutines keep using its Progress and LockFilter. As after a
// decision, released locks stay in the filter until Committed.
func (p *Partition) reload(r engine.Reader, c *checkpoint) error {
	for _, rec := range p.txns.yes {
		p.locks.Release(rec.inDoubt, rec.locks)
	}
	p.meta, p.recorder, p.expirations, p.alarms = c.meta, c.recorder, c.expirations, c.alarms
	p.txns, p.deferred, p.unlocked, p.dirty, p.err = txnIndex{}, nil, nil, false, nil
	p.indexChanges.Reset()
	if err := p.load(r); err != nil {
		return fmt.Errorf("read partition %d again: %w", p.id, err)
	}
	return nil
}
