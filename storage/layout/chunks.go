package layout

import "github.com/ringkv/ringkv/storage/engine"

// ChunkCount returns the number of chunks that a value of this length is split into. Chunks have engine.MaxValueBytes, except
// for the last.
func ChunkCount(length uint64) uint32 {
	return uint32((length + engine.MaxValueBytes - 1) / engine.MaxValueBytes)
}

// SetChunks stores v in chunks. key returns the engine key of a chunk.
func SetChunks(b engine.Batch, key func(chunk uint32) []byte, v []byte) error {
	for chunk := uint32(0); len(v) > 0; chunk++ {
		n := min(len(v), engine.MaxValueBytes)
		if err := b.Set(key(chunk), v[:n]); err != nil {
			return err
		}
		v = v[n:]
	}
	return nil
}

// DeleteChunks deletes the chunks [from, to).
func DeleteChunks(b engine.Batch, key func(chunk uint32) []byte, from, to uint32) error {
	for chunk := from; chunk < to; chunk++ {
		if err := b.Delete(key(chunk)); err != nil {
			return err
		}
	}
	return nil
}

// ReadChunks returns a value that SetChunks stored, given its length.
func ReadChunks(from engine.Reader, key func(chunk uint32) []byte, length uint64) ([]byte, error) {
	if length > engine.MaxApplyBytes {
		return nil, engine.Corruptf("%d bytes in chunks", length)
	}
	v := make([]byte, 0, length+engine.IntoSlack)
	for chunk := uint32(0); uint64(len(v)) < length; chunk++ {
		part, err := engine.GetInto(from, v[len(v):], key(chunk))
		if err != nil {
			return nil, Missing(err, partitionOf(key(chunk)), key(chunk)[PrefixBytes:])
		}
		if len(part) == 0 {
			break
		}
		v = append(v, part...) // copies nothing if the part is there already
	}
	if uint64(len(v)) != length {
		k := key(0)
		return nil, engine.Corruptf("partition %d key %q: its chunks have %d bytes, its record says %d", partitionOf(k),
			k[PrefixBytes:], len(v), length)
	}
	return v, nil
}
