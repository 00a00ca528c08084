package indexing

import (
	"errors"
	"slices"

	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// Clear takes one step of deleting all records of this package, and returns its work. It is for an engine in which Clearing holds.
// After an engine.ErrCorrupt nothing has changed: repeat it when the engine has forgotten the loss.
func (k *Keeper) Clear() (work int, err error) {
	err = k.update(func(b engine.Batch) error {
		c := k.catalog
		if c.maintained {
			return nil
		}
		from, end := c.next, layout.AppendPrefix(nil, layout.IndexPartition, layout.BucketFieldCatalog+1)
		if len(from) == 0 {
			from = layout.AppendPrefix(nil, layout.IndexPartition, layout.BucketFieldEntry)
		}
		var next []byte
		err := b.Scan(from, end, true, func(key, _ []byte) (bool, error) {
			if b.Size() >= stepBytes {
				next = slices.Clone(key)
				return false, nil
			}
			return true, b.Delete(key)
		})
		if err == nil {
			c.root = root{maintained: next == nil, next: next}
			work = max(b.Size(), seekBytes)
		}
		return withoutKeys(err)
	})
	return work, err
}

// withoutKeys drops the text of an engine.ErrCorrupt.
func withoutKeys(err error) error {
	if errors.Is(err, engine.ErrCorrupt) {
		return engine.Corruptf("entries of the field indexes cannot be read")
	}
	return err
}
