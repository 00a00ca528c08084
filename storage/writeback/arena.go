package writeback

import (
	"encoding/binary"
	"iter"
)

// arena is the memory of a memtable's entries. Entries are never moved or changed, and all are freed together.
type arena struct {
	chunks [][]byte
	bytes  int // capacity of all chunks
}

// ref is the position of an entry in an arena: number of the chunk and offset. 0 means no entry.
type ref uint32

const (
	offsetBits = 20
	maxChunk   = 1 << offsetBits
	minChunk   = 8 << 10
	// A chunk begins with an unused byte, so that no entry has ref 0.
	chunkHead = 1
)

// entry is one version of a key as stored in an arena or in the cache:
// [next ref u32][tag u32][key number u32][commit u64][length of the value u32, with flags][length of the key u16][key][value].
type entry []byte

const (
	entryHead   = 4 + 4 + 4 + 8 + 4 + 2
	deletedFlag = 1 << 31
	createdFlag = 1 << 30
	lengthMask  = createdFlag - 1
)

func (e entry) next() ref            { return ref(binary.LittleEndian.Uint32(e)) }
func (e entry) tag() tag             { return tag(binary.LittleEndian.Uint32(e[4:])) }
func (e entry) keyNumber() keyNumber { return keyNumber(binary.LittleEndian.Uint32(e[8:])) }
func (e entry) commit() uint64       { return binary.LittleEndian.Uint64(e[12:]) }
func (e entry) length() uint32       { return binary.LittleEndian.Uint32(e[20:]) & lengthMask }
func (e entry) deleted() bool        { return binary.LittleEndian.Uint32(e[20:])&deletedFlag != 0 }
func (e entry) created() bool        { return binary.LittleEndian.Uint32(e[20:])&createdFlag != 0 }

func (e entry) keyEnd() int { return entryHead + int(binary.LittleEndian.Uint16(e[24:])) }
func (e entry) end() int    { return e.keyEnd() + int(e.length()) }

func (e entry) key() []byte {
	end := e.keyEnd()
	return e[entryHead:end:end]
}

func (e entry) value() []byte {
	end := e.end()
	return e[e.keyEnd():end:end]
}

func (e entry) version() version {
	return version{commit: e.commit(), value: e.value(), deleted: e.deleted(), created: e.created()}
}

// at returns the entry at r, with the rest of its chunk.
func (a *arena) at(r ref) entry {
	return a.chunks[r>>offsetBits][r&(maxChunk-1):]
}

func appendEntry(dst []byte, next ref, t tag, at keyNumber, key []byte, v version) []byte {
	length := uint32(len(v.value))
	if v.deleted {
		length = deletedFlag
	}
	if v.created {
		length |= createdFlag
	}
	dst = binary.LittleEndian.AppendUint32(dst, uint32(next))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(t))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(at))
	dst = binary.LittleEndian.AppendUint64(dst, v.commit)
	dst = binary.LittleEndian.AppendUint32(dst, length)
	dst = binary.LittleEndian.AppendUint16(dst, uint16(len(key)))
	dst = append(dst, key...)
	return append(dst, v.value...)
}

// add stores a copy of a version.
func (a *arena) add(next ref, t tag, at keyNumber, key []byte, v version) ref {
	a.reserve(entryHead + len(key) + len(v.value))
	n := len(a.chunks) - 1
	c := a.chunks[n]
	a.chunks[n] = appendEntry(c, next, t, at, key, v)
	return ref(n<<offsetBits | len(c))
}

// place is a position between two entries of an arena.
type place struct{ chunk, offset int }

// end returns the place after the last entry.
func (a *arena) end() place {
	if n := len(a.chunks) - 1; n >= 0 {
		return place{n, len(a.chunks[n])}
	}
	return place{0, chunkHead}
}

// since returns the entries that were added after a place.
func (a *arena) since(p place) iter.Seq[entry] {
	return func(yield func(entry) bool) {
		for ; p.chunk < len(a.chunks); p = (place{p.chunk + 1, chunkHead}) {
			for rest := entry(a.chunks[p.chunk][p.offset:]); len(rest) > 0; rest = rest[rest.end():] {
				if !yield(rest) {
					return
				}
			}
		}
	}
}

// reserve makes sure that the last chunk has room. The first chunks are small, since most batches are.
func (a *arena) reserve(bytes int) {
	n := len(a.chunks)
	if n > 0 && cap(a.chunks[n-1])-len(a.chunks[n-1]) >= bytes {
		return
	}
	size := maxChunk
	if n < 7 {
		size = minChunk << n
	}
	size = max(size, chunkHead+bytes)
	a.chunks = append(a.chunks, make([]byte, chunkHead, size))
	a.bytes += size
}

// clear empties an arena that nobody reads any more. It keeps the largest chunk.
func (a *arena) clear() {
	if n := len(a.chunks); n > 0 {
		c := a.chunks[n-1]
		a.chunks[0], a.bytes = c[:chunkHead], cap(c)
		clear(a.chunks[1:])
		a.chunks = a.chunks[:1]
	}
}
