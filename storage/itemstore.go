package storage

import (
	"encoding/binary"
	"errors"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// replace stores rec in place of old, with its chunks and its entry in the expiry index.
func (p *Partition) replace(b engine.Batch, key []byte, old, rec *layout.Item) error {
	if !old.Exists() {
		if err := p.purgeKey(b, key); err != nil {
			return err
		}
	}
	if err := p.indexExpiry(b, key, old, rec); err != nil {
		return err
	}
	overflow := func(chunk uint32) []byte { return layout.ItemChunkKey(p.id, key, chunk) }
	if rec.Chunked {
		if err := layout.SetChunks(b, overflow, rec.Inline); err != nil {
			return err
		}
	}
	if err := layout.DeleteChunks(b, overflow, rec.ChunkCount(), old.ChunkCount()); err != nil {
		return err
	}
	if old.Exists() {
		p.meta.Bytes -= uint64(len(key)) + old.Length
		p.meta.Keys--
	}
	p.meta.Bytes += uint64(len(key)) + rec.Length
	p.meta.Keys++
	p.meta.Longest = max(p.meta.Longest, rec.Length)
	p.recorder.Put(p.meta.Applied, key, rec.Version, rec.Inline, rec.TTL(p.meta.Clock))
	p.known.update(key, rec)
	p.noteChanged(key)

	p.buf.key = layout.AppendItemKey(p.buf.key[:0], p.id, key)
	p.buf.value = layout.AppendItem(p.buf.value[:0], rec)
	if !old.Exists() {
		p.indexChanges.Created(p.buf.key)
	}
	return b.Set(p.buf.key, p.buf.value)
}

// remove deletes an existing key as a change of its own, with a new version.
func (p *Partition) remove(b engine.Batch, key []byte, old *layout.Item) error {
	p.meta.Revision++
	p.meta.LastRemoval = p.meta.Revision
	p.recorder.Delete(p.meta.Applied, key, p.meta.Revision)
	return p.deleteItem(b, key, old)
}

// indexExpiry updates the expiry index for a changed item. The index also has the length of the value, so that a purge need not
// read the item.
func (p *Partition) indexExpiry(b engine.Batch, key []byte, old, rec *layout.Item) error {
	if old.ExpiresAt == rec.ExpiresAt && (rec.ExpiresAt == 0 || old.Length == rec.Length) {
		return nil
	}
	if old.ExpiresAt != 0 && old.ExpiresAt != rec.ExpiresAt {
		if err := b.Delete(layout.ExpiryKey(p.id, old.ExpiresAt, key)); err != nil {
			return err
		}
	}
	if rec.ExpiresAt == 0 {
		return nil
	}
	if !p.meta.ExpiryThreshold.Passed(rec.ExpiresAt, key) { // not so if an addition keeps the passed expiry time of a deferred key
		p.nextExpiry = min(p.nextExpiry, rec.ExpiresAt)
	}
	p.buf.value = binary.AppendUvarint(p.buf.value[:0], rec.Length)
	return b.Set(layout.ExpiryKey(p.id, rec.ExpiresAt, key), p.buf.value)
}

// lookup returns the stored item of a key, even if it has expired, and the zero Item if there is none. It aliases what r
// returned.
func lookup(r engine.Reader, id ring.PartitionID, key []byte) (layout.Item, error) {
	return readItem(r, layout.AppendItemKey(make([]byte, 0, layout.PrefixBytes+len(key)), id, key))
}

// lookup is the function lookup with reused memory for the key.
func (p *Partition) lookup(r engine.Reader, key []byte) (layout.Item, error) {
	p.buf.key = layout.AppendItemKey(p.buf.key[:0], p.id, key)
	return readItem(r, p.buf.key)
}

// lookupHead is lookup for writes that need neither the value nor the content type of the old item. They may be missing.
func (p *Partition) lookupHead(r engine.Reader, key []byte) (layout.Item, error) {
	p.buf.key = layout.AppendItemKey(p.buf.key[:0], p.id, key)
	return readHead(r, p.buf.key)
}

func readHead(r engine.Reader, dataKey []byte) (layout.Item, error) {
	if heads, ok := r.(engine.HeadReader); ok {
		head, omitted, err := heads.GetHead(dataKey)
		if errors.Is(err, engine.ErrNotFound) {
			return layout.Item{}, nil
		}
		if err != nil {
			return layout.Item{}, err
		}
		if rec, ok := layout.DecodeItemHead(head, omitted); ok {
			return rec, nil
		}
	}
	return readItem(r, dataKey)
}

func readItem(r engine.Reader, dataKey []byte) (layout.Item, error) {
	value, err := r.Get(dataKey)
	if err != nil {
		if errors.Is(err, engine.ErrNotFound) {
			return layout.Item{}, nil
		}
		return layout.Item{}, err
	}
	return layout.DecodeItem(value)
}

// deleteItem deletes the stored item of a key and subtracts it from the bookkeeping.
func (p *Partition) deleteItem(b engine.Batch, key []byte, rec *layout.Item) error {
	if err := p.indexExpiry(b, key, rec, &layout.Item{}); err != nil {
		return err
	}
	overflow := func(chunk uint32) []byte { return layout.ItemChunkKey(p.id, key, chunk) }
	if err := layout.DeleteChunks(b, overflow, 0, rec.ChunkCount()); err != nil {
		return err
	}
	p.meta.Keys--
	p.meta.Bytes -= uint64(len(key)) + rec.Length
	if p.meta.Keys == 0 {
		p.meta.Longest = 0
	}
	p.buf.key = layout.AppendItemKey(p.buf.key[:0], p.id, key)
	p.known.update(key, nil)
	p.noteChanged(key)
	p.indexChanges.Removed(p.buf.key)
	return b.Delete(p.buf.key)
}

// VerifyKey reads what a write of a key reads. It returns ErrCorrupt if that is damaged.
func VerifyKey(r engine.Reader, id ring.PartitionID, key []byte) (err error) {
	if _, ok := r.(engine.HeadReader); ok {
		_, err = readHead(r, layout.AppendItemKey(nil, id, key))
	} else {
		_, err = Get(r, id, key)
	}
	if errors.Is(err, engine.ErrNotFound) {
		return nil
	}
	return err
}
