package badgerdb

import (
	"bytes"
	"encoding/binary"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/internal/codec"
)

// This file finds out which keys a damaged block had. Without that, all keys between its first one and that of the next block are lost,
// and on level 0 that can be nearly all keys of the engine. DESIGN.md says why the results can be trusted.

// mend gives a remnant the block that differs from data in one bit, if there is one and all else confirms it. index is that of its table.
func (r *remnant) mend(data []byte, index *indexReader) {
	r.damaged = data
	b, at := correctBit(data)
	r.accept(b, at, index)
}

// maxDecompressions ends the search for bits in a table. A block of 4 KiB takes up to 32,768, and about a tenth of a second.
const maxDecompressions = 1 << 19

// mendCompressed is mend for a bit of a block of Snappy, which can change many bytes of r.damaged or leave none. No checksum covers the
// compressed bytes, so it tries each of their bits. That can take seconds, so only Glean does it.
func (r *remnant) mendCompressed(stored []byte, index *indexReader) {
	var (
		b     *block
		plain []byte
	)
	fixed := bytes.Clone(stored)
	codec.CorrectBit(fixed, codec.BitsBetween(0, len(fixed)), func() bool {
		if data, ok := r.decompress(plain, fixed); ok {
			plain = data
			b, _, _ = intactBlock(plain)
		}
		return b != nil
	})
	at := len(plain) // a wrong length is in no entry
	if len(r.damaged) == len(plain) {
		for at = 0; at < len(plain) && plain[at] == r.damaged[at]; {
			at++
		}
	}
	r.accept(b, at, index)
}

func (r *remnant) decompress(room, stored []byte) ([]byte, bool) {
	r.decompressions++
	return decompress(room, stored)
}

// accept takes a corrected block, unless that is nil or not confirmed. at is the position of its first corrected byte.
func (r *remnant) accept(b *block, at int, index *indexReader) {
	if b == nil || !confirmed(b, r.first, index) {
		return
	}
	r.block, r.damaged = b, nil
	for i := b.len() - 1; i >= 0 && at < len(b.entries); i-- {
		if int(binary.NativeEndian.Uint32(b.offsets[i*lengthBytes:])) > at {
			continue
		}
		if key, _, _ := b.entry(nil, i); string(y.ParseKey(key)) != commitKey { // Open needs that one, and verifies it
			r.doubted = key
		}
		return
	}
}

// correctBit returns the intact block that differs from data in one bit, or nil, and the position of the byte with that bit.
func correctBit(data []byte) (b *block, at int) {
	candidates := codec.BitsBetween(len(data)-maxChecksumBytes-lengthBytes, len(data)) // of the checksum itself
	if body, message, ok := cutSized(data); ok && len(message) > 1 {
		sum, _ := binary.Uvarint(message[1:])
		candidates = append(candidates, codec.LocateBit(body, uint32(sum))...)
	}
	fixed := bytes.Clone(data)
	bit, ok := codec.CorrectBit(fixed, candidates, func() bool {
		b, _, _ = intactBlock(fixed)
		return b != nil
	})
	if !ok {
		return nil, 0
	}
	return b, bit / 8
}

// loadIndexOfCopy is loadIndex for a private copy. It corrects a flipped bit in the lengths and the checksum after the index.
func (t *tableFile) loadIndexOfCopy() bool {
	loads := func() bool { return t.loadIndex() == nil }
	if loads() {
		return true
	}
	_, ok := codec.CorrectBit(t.data, codec.BitsBetween(len(t.data)-2*lengthBytes-maxChecksumBytes, len(t.data)), loads)
	return ok
}

// confirmed reports whether a corrected block agrees with the checksums of its values, and with the first key, the newest version and the
// Bloom filter in the index, and has no flag that no build sets. Other damage passes for one bit in one of 100,000 blocks.
func confirmed(b *block, first []byte, index *indexReader) bool {
	var last []byte
	ok := true
	b.each(func(key []byte, value y.ValueStruct) {
		inOrder := last == nil && bytes.Equal(key, first) || last != nil && y.CompareKeys(last, key) < 0
		deletion := value.Meta&metaDelete != 0 && len(value.Value) == 0
		plain := value.Meta&^(metaDelete|metaInTxn) == 0 && value.UserMeta == 0 && value.ExpiresAt == 0
		ok = ok && inOrder && plain && (deletion || hasOwnChecksum(key, value)) &&
			y.ParseTs(key) <= index.table.maxVersion && index.mayHave(y.Hash(y.ParseKey(key)))
		last = append(last[:0], key...)
	})
	return ok && index.err == nil
}

func hasOwnChecksum(versioned []byte, value y.ValueStruct) bool {
	_, err := verifyChecksum(y.ParseKey(versioned), value.Value)
	return err == nil && value.Meta&metaDelete == 0
}

// eachLeft calls fn for the entries that are left of a block. Of a lost one, those are the entries that match their own checksum. That covers
// key and value, but not the version. A deletion has none.
func (r *remnant) eachLeft(fn func(versioned []byte, value y.ValueStruct)) {
	if r.block != nil {
		r.block.each(fn)
		return
	}
	body, _, ok := cutSized(bytes.Clone(r.damaged))
	if !ok || len(body) < entryHeaderBytes+len(r.first)+lengthBytes {
		return
	}
	copy(body[entryHeaderBytes:], r.first) // the other keys share its bytes
	b, _ := splitBlock(body)
	for i := range b.len() {
		if key, value, ok := b.entry(nil, i); ok && hasOwnChecksum(key, value) {
			fn(key, value)
		}
	}
}
