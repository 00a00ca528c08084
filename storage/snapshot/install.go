package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/storage/layout"
)

// stepBytes limits what one Step writes or compares, so that it does not delay the worker that calls it. The key index adds at most as much.
const stepBytes = 128 << 10

// installState is the state of an Installer or Dropper. The diagram is in storage/DESIGN.md.
type installState uint8

const (
	stateMark   installState = iota // nothing is written yet
	stateClear                      // deletion only: the marker is written; the records are being deleted
	stateWrite                      // install only: the marker is written; the records that differ are being written
	stateDone                       // the marker is deleted
	stateFailed                     // the marker remains; only a new Installer or Dropper can remove it
)

// String returns the state's name for logs and tests.
func (s installState) String() string {
	return [...]string{"mark", "clear", "write", "done", "failed"}[min(s, stateFailed)]
}

// ErrSource is returned by an Installer that cannot read its snapshot. An ErrCorrupt that comes with it is no damage in the engine.
var ErrSource = errors.New("the snapshot is unreadable")

// Installer replaces the contents of a partition by a snapshot, in steps of one small batch each. It writes only the records that
// differ, so the repair of one block does not write a large partition again. Until it is done the partition cannot be opened. After a
// crash layout.ReadMarker returns the name of the snapshot file: start again with a new Installer.
//
// The result is durable after the next Engine.Sync. A crash before that may leave the state of any earlier step.
type Installer struct {
	engine engine.Engine
	id     ring.PartitionID
	src    *reader
	file   string
	state  installState

	// The snapshot and the stored records are both in the order of their keys.
	next   kv   // the first record of src that is not installed; its key is nil if that is not read yet
	ended  bool // src has no further record
	stored storedRecords
}

// NewInstaller returns an Installer of the snapshot in src, which must be at its start. The Installer verifies src as it reads: a damaged
// src fails a Step with ErrSource, and leaves the marker. file is the name that layout.ReadMarker returns after a crash. NewInstaller returns
// ErrSource and ErrCorrupt if src is not a snapshot of this partition.
func NewInstaller(e engine.Engine, id ring.PartitionID, src io.Reader, file string) (*Installer, error) {
	s, err := open(src)
	if err == nil && (s.id != id || id == layout.IndexPartition) {
		err = engine.Corruptf("snapshot of partition %d", s.id)
	}
	if err != nil {
		return nil, fmt.Errorf("install partition %d: %w: %w", id, ErrSource, err)
	}
	return &Installer{engine: e, id: id, src: s, file: file, stored: newStoredRecords(id)}, nil
}

// Meta returns the bookkeeping that the partition will have.
func (in *Installer) Meta() layout.Meta { return in.src.meta }

// Step commits one batch and reports whether it was the last. No other batch of the engine may be open. After an error start
// again with a new Installer, or delete the partition.
func (in *Installer) Step() (done bool, err error) {
	if in.state, err = step(in.engine, in.state, in.advance); err != nil {
		return false, fmt.Errorf("install partition %d: %w", in.id, err)
	}
	return in.state == stateDone, nil
}

func (in *Installer) advance(b engine.Batch) (installState, error) {
	if in.state == stateMark {
		return stateWrite, mark(b, in.id, layout.Marker{Kind: layout.InstallMarker, File: in.file})
	}
	var index layout.IndexChanges
	for passed := 0; passed < stepBytes; {
		if err := in.readNext(); err != nil {
			return stateFailed, err
		}
		old, err := in.stored.first(b)
		if err != nil {
			return stateFailed, err
		}
		if in.ended && old.key == nil {
			return stateDone, errors.Join(in.finish(b), index.Flush(b, math.MaxInt))
		}
		record, err := in.reconcile(b, old, &index)
		if err != nil {
			return stateFailed, err
		}
		passed += len(record.key) + len(record.value) + engine.WriteOverhead
	}
	return stateWrite, index.Flush(b, math.MaxInt)
}

func (in *Installer) readNext() error {
	if in.next.key != nil || in.ended {
		return nil
	}
	next, more, err := in.src.next()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrSource, err)
	}
	in.next, in.ended = next, !more
	return nil
}

// reconcile handles the lower of two keys, and returns its record. These are the keys of in.next and of old, the first stored record.
func (in *Installer) reconcile(b engine.Batch, old kv, index *layout.IndexChanges) (kv, error) {
	next := in.next
	if old.key != nil && (in.ended || bytes.Compare(old.key, next.key) < 0) {
		in.stored.skip()
		index.Removed(old.key)
		return old, b.Delete(old.key)
	}
	in.next = kv{}
	if !bytes.Equal(old.key, next.key) {
		index.Created(next.key)
		return next, b.Set(next.key, next.value)
	}
	in.stored.skip()
	if bytes.Equal(old.value, next.value) {
		return next, nil
	}
	return next, b.Set(next.key, next.value)
}

func (in *Installer) finish(b engine.Batch) error {
	if err := b.Set(layout.MetaKey(in.id, layout.MetaRecord), layout.AppendMeta(nil, &in.src.meta)); err != nil {
		return err
	}
	return b.Delete(layout.MetaKey(in.id, layout.MetaMarker))
}

// Dropper deletes a partition, in steps of one small batch each. After a crash the partition is complete or has a layout.DropMarker:
// start again with a new Dropper.
type Dropper struct {
	// KeepMarker leaves the marker in place after the last step, so that the partition is not taken for an empty one.
	KeepMarker bool

	engine  engine.Engine
	id      ring.PartitionID
	state   installState
	clearer clearer
}

// NewDropper returns a Dropper of a partition.
func NewDropper(e engine.Engine, id ring.PartitionID) *Dropper {
	return &Dropper{engine: e, id: id, clearer: newClearer(id)}
}

// Step commits one batch and reports whether it was the last. No other batch of the engine may be open.
func (dr *Dropper) Step() (done bool, err error) {
	if dr.state, err = step(dr.engine, dr.state, dr.advance); err != nil {
		return false, fmt.Errorf("drop partition %d: %w", dr.id, err)
	}
	return dr.state == stateDone, nil
}

func (dr *Dropper) advance(b engine.Batch) (installState, error) {
	if dr.state == stateMark {
		return stateClear, mark(b, dr.id, layout.Marker{Kind: layout.DropMarker})
	}
	cleared, err := dr.clearer.clear(b)
	if err != nil || !cleared {
		return stateClear, err
	}
	if dr.KeepMarker {
		return stateDone, nil
	}
	return stateDone, b.Delete(layout.MetaKey(dr.id, layout.MetaMarker))
}

// errEnded is returned by a Step after the last one, or after one that failed.
var errEnded = errors.New("no step left")

// step runs advance in a batch and commits it. With every error it returns stateFailed.
func step(e engine.Engine, s installState, advance func(engine.Batch) (installState, error)) (installState, error) {
	if s == stateDone || s == stateFailed {
		return stateFailed, fmt.Errorf("%w: state %v", errEnded, s)
	}
	b := e.Batch()
	defer b.Discard()
	next, err := advance(b)
	if err == nil {
		err = b.Commit()
	}
	if err != nil {
		return stateFailed, err
	}
	return next, nil
}

// mark makes a partition unreadable: it writes the marker and deletes the Meta in one batch. The steps that follow do not maintain the
// field indexes, because an item comes before the chunks of its value. So the node reconciles the partition once the marker is gone.
func mark(b engine.Batch, id ring.PartitionID, m layout.Marker) error {
	if err := indexing.Invalidate(b, id, nil); err != nil {
		return err
	}
	if err := b.Set(layout.MetaKey(id, layout.MetaMarker), m.Encode()); err != nil {
		return err
	}
	return b.Delete(layout.MetaKey(id, layout.MetaRecord))
}

// clearer deletes the records of a partition. It remembers its position, so that it does not scan its own deletions again.
type clearer struct{ from, end []byte }

func newClearer(id ring.PartitionID) clearer {
	start, end := layout.StateRange(id)
	return clearer{from: start, end: end}
}

// clear deletes up to stepBytes of keys and reports whether none is left.
func (c *clearer) clear(b engine.Batch) (cleared bool, err error) {
	var keys [][]byte
	size := 0
	err = b.Scan(c.from, c.end, true, func(k, _ []byte) (bool, error) {
		keys = append(keys, slices.Clone(k))
		size += len(k) + engine.WriteOverhead
		return size < stepBytes, nil
	})
	if err != nil {
		return false, err
	}
	var index layout.IndexChanges
	for _, k := range keys {
		if err := b.Delete(k); err != nil {
			return false, err
		}
		index.Removed(k)
	}
	if err := index.Flush(b, math.MaxInt); err != nil {
		return false, err
	}
	if size < stepBytes {
		return true, nil
	}
	c.from = append(slices.Clone(keys[len(keys)-1]), 0)
	return false, nil
}
