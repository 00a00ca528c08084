package storage

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// A step of BuildIndex writes about indexStepBytes, as Batch.Size counts them: 200 short keys. A seek counts as indexSeekBytes. A step
// also ends after indexReadBytes of items, since the engine reads the values with their keys.
const (
	indexReadBytes = 128 << 10
	indexStepBytes = 32 << 10
	indexSeekBytes = 1 << 10
)

// IndexComplete reports whether r has a key index with an entry for each item.
func IndexComplete(r engine.Reader) bool { return indexPhase(r) >= layout.IndexComplete }

// IndexBuilt reports whether BuildIndex has nothing to do at a feature level.
func IndexBuilt(r engine.Reader, level feature.Level) bool { return indexPhase(r) >= lastPhase(level) }

// indexPhase returns layout.IndexClearing if the state cannot be read.
func indexPhase(r engine.Reader) layout.IndexPhase {
	state, _ := layout.ReadIndexState(r)
	return state.Phase
}

func lastPhase(level feature.Level) layout.IndexPhase {
	if level < feature.ProtectedKeys {
		return layout.IndexComplete
	}
	return layout.IndexWithGroups
}

// CreateIndex gives an empty engine a complete key index. Like the next two functions it commits one batch, so no other may be open.
func CreateIndex(e engine.Engine) error { return setIndexPhase(e, layout.IndexComplete) }

// DiscardIndex makes the key index incomplete. BuildIndex then starts again, and first deletes all entries.
func DiscardIndex(e engine.Engine) error { return setIndexPhase(e, layout.IndexClearing) }

func setIndexPhase(e engine.Engine, phase layout.IndexPhase) error {
	b := e.Batch()
	defer b.Discard()
	err := layout.SetIndexState(b, layout.IndexState{Phase: phase})
	if err == nil {
		err = b.Commit()
	}
	if err != nil {
		return fmt.Errorf("set the key index to %v: %w", phase, err)
	}
	return nil
}

// BuildIndex takes one short step towards the key index of a feature level, and reports whether that is complete. The level must be durable
// on this node. The engine has all of its progress, so any writes and crashes may come between two steps. After ErrCorrupt nothing has
// changed: repeat the step when the damage is repaired.
func BuildIndex(e engine.Engine, level feature.Level) (complete bool, err error) {
	b := e.Batch()
	defer b.Discard()
	state, err := layout.ReadIndexState(b)
	switch {
	case errors.Is(err, engine.ErrCorrupt):
		state, err = layout.IndexState{}, nil
	case err != nil:
	case state.Phase == layout.IndexClearing:
		state, err = clearIndex(b, state.Next)
	case state.Phase == layout.IndexFilling:
		state, err = fillIndex(b, state.Next)
	case state.Phase < lastPhase(level):
		state, err = addGroups(b, state.Next)
	default:
		return true, nil
	}
	if err == nil {
		err = layout.SetIndexState(b, state)
	}
	if err == nil {
		err = b.Commit()
	}
	if err != nil {
		return false, fmt.Errorf("build the key index: %w", err)
	}
	return state.Phase == lastPhase(level), nil
}

// clearIndex deletes some entries from an engine key on, and returns the next state.
func clearIndex(b engine.Batch, from []byte) (layout.IndexState, error) {
	entries := engine.KeyRange{Start: layout.AppendDefinitionKey(nil, nil), End: layout.IndexEntries().End}
	if len(from) > 0 {
		entries.Start = from
	}
	next := layout.IndexState{Phase: layout.IndexFilling}
	err := b.Scan(entries.Start, entries.End, true, func(k, _ []byte) (bool, error) {
		if b.Size() >= indexStepBytes {
			next = layout.IndexState{Phase: layout.IndexClearing, Next: slices.Clone(k)}
			return false, nil
		}
		return true, b.Delete(k)
	})
	return next, err
}

// fillIndex writes the entries of some items from an engine key on, and returns the next state. It includes the items of partitions
// that are being installed or dropped: whatever deletes an item deletes its entry.
func fillIndex(b engine.Batch, from []byte) (layout.IndexState, error) {
	if len(from) == 0 {
		from = layout.AppendPrefix(nil, 0, layout.BucketItem)
	}
	end := layout.PartitionRange(layout.IndexPartition).Start
	var entry []byte
	read := 0
	for seeks := 0; b.Size()+seeks*indexSeekBytes < indexStepBytes && read < indexReadBytes; seeks++ {
		var next []byte
		err := b.Scan(from, end, false, func(k, value []byte) (bool, error) {
			if len(k) < layout.PrefixBytes {
				return false, engine.Corruptf("engine key of %d bytes", len(k))
			}
			if at := layout.NextItems(k); !bytes.Equal(at, k) || b.Size() >= indexStepBytes || read >= indexReadBytes {
				next = slices.Clone(at)
				return false, nil
			}
			read += len(value)
			entry = layout.AppendIndexKey(entry[:0], k)
			return true, b.Set(entry, layout.IndexValue(k))
		})
		if err != nil || next == nil {
			return layout.IndexState{Phase: layout.IndexComplete}, err
		}
		from = next
	}
	return layout.IndexState{Phase: layout.IndexFilling, Next: from}, nil
}

// addGroups copies the entries of definitions from an engine key on into layout.BucketDefinition, and returns the next state.
func addGroups(b engine.Batch, from []byte) (layout.IndexState, error) {
	entries := layout.IndexEntries()
	if len(from) > 0 {
		entries.Start = from
	}
	next := layout.IndexState{Phase: layout.IndexWithGroups}
	read := 0
	err := b.Scan(entries.Start, entries.End, false, func(k, value []byte) (bool, error) {
		if b.Size() >= indexStepBytes || read >= indexReadBytes {
			next = layout.IndexState{Phase: layout.IndexAddingGroups, Next: slices.Clone(k)}
			return false, nil
		}
		read += len(k) + entryBytes
		if key := k[layout.PrefixBytes:]; keyformat.IsDefinitionKey(key) {
			return true, b.Set(layout.AppendDefinitionKey(nil, key), value)
		}
		return true, nil
	})
	return next, err
}
