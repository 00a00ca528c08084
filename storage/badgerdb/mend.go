package badgerdb

import (
	"bytes"
	"encoding/binary"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/internal/bitflip"
	"github.com/ringkv/ringkv/storage/engine"
)

// This file finds out which keys a damaged block had. Without that, all keys between its first one and that of the next block are lost,
// and on level 0 that can be nearly all keys of the engine. DESIGN.md says why the results can be trusted.

// groupBytes is the length of the prefix by which keys are grouped. Between two keys of one group, a lost range is not split.
const groupBytes = 3

// mend gives a remnant the block that differs from data in one bit, if there is one and all else confirms it. index is that of its table.
func (r *remnant) mend(data []byte, index *indexReader) {
	r.damaged = data
	b, at := correctBit(data)
	r.accept(b, at, index)
}

// maxCompressedMends limits the blocks of a table for which mendCompressed is tried. One of 4 KiB takes about a tenth of a second.
const maxCompressedMends = 16

// mendCompressed is mend for a bit of a block of Snappy, which can change many bytes of r.damaged or leave none. No checksum covers the
// compressed bytes, so it tries each of their bits.
func (r *remnant) mendCompressed(stored []byte, index *indexReader) {
	var (
		b     *block
		plain []byte
	)
	fixed := bytes.Clone(stored)
	bitflip.Correct(fixed, bitflip.Between(0, len(fixed)), func() bool {
		if data, ok := decompress(plain, fixed); ok {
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
	candidates := bitflip.Between(len(data)-maxChecksumBytes-lengthBytes, len(data)) // of the checksum itself
	if body, message, ok := cutSized(data); ok && len(message) > 1 {
		sum, _ := binary.Uvarint(message[1:])
		candidates = append(candidates, bitflip.Locate(body, uint32(sum))...)
	}
	fixed := bytes.Clone(data)
	bit, ok := bitflip.Correct(fixed, candidates, func() bool {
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
	_, ok := bitflip.Correct(t.data, bitflip.Between(len(t.data)-2*lengthBytes-maxChecksumBytes, len(t.data)), loads)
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

// eachVerified calls fn for all entries of a damaged block, with a nil key for those that do not match their own checksum. That covers
// key and value, but not the version. A deletion has none.
func (r *remnant) eachVerified(fn func(versioned []byte, value y.ValueStruct)) {
	body, _, ok := cutSized(bytes.Clone(r.damaged))
	if !ok || len(body) < entryHeaderBytes+len(r.first)+lengthBytes {
		return
	}
	copy(body[entryHeaderBytes:], r.first) // the other keys share its bytes
	b, _ := splitBlock(body)
	for i := range b.len() {
		key, value, ok := b.entry(nil, i)
		if !ok || !hasOwnChecksum(key, value) {
			key = nil
		}
		fn(key, value)
	}
}

// emptyGaps returns wide ranges in which a damaged block had no key: those between two adjacent entries that can be verified, and the one
// after its last entry. All keys of the block are before end, unless that is nil.
//
// A sector of another table has such entries too. So it returns none unless all have the table's newest version, as in that of a commit.
func (r *remnant) emptyGaps(end []byte) (gaps []engine.KeyRange) {
	var last []byte
	upTo := func(next []byte) {
		if last != nil && (len(last) < groupBytes || !bytes.HasPrefix(next, last[:groupBytes])) {
			gaps = append(gaps, engine.KeyRange{Start: keyAfter(last), End: next})
		}
	}
	own := true
	r.eachVerified(func(versioned []byte, _ y.ValueStruct) {
		key := y.ParseKey(versioned)
		if key != nil {
			upTo(key)
			own = own && y.ParseTs(versioned) == r.tableVersion
		}
		last = key
	})
	if !own {
		return nil
	}
	upTo(end)
	return gaps
}
