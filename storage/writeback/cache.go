package writeback

import (
	"bytes"
	"math/bits"

	"github.com/ringkv/ringkv/storage/engine"
)

const (
	cacheBytes   = 44 << 20        // limit of all entries, unless the cache may grow
	cacheEntries = 1 << 20 / 8 * 5 // likewise of their number; the index then takes 8 MiB
	maxGrown     = 2 << 30         // limit of a cache that grows; a ref has 31 bits
	maxCached    = 4 << 10         // length of the longest value

	blockBits    = 16
	blockBytes   = 1 << blockBits
	maxKeptBytes = blockBytes / 4 * 3 // limit of what eviction keeps of a block, so that there is room for new entries
)

// cache has recently read values of the inner engine, and keys that it does not have. Scans do not use it. Engine.mu guards it.
//
// The contents of the inner engine between two flushes are a generation. An entry stores the first generation in which it is
// valid. It is valid for all later ones as well: a flush updates the cache before readers see its generation, and only readers
// of the newest generation add entries. So a reader may use the entries of its own generation and of older ones.
//
// Entries are stored in blocks of memory, which form a ring. Eviction is CLOCK: when the ring has come round to a block,
// entries that were not read since the last time are dropped, and the others are copied to a new block. Blocks are never
// changed, since readers keep slices of them.
//
// While the cache has room for the values of all keys, flushes add them. Otherwise a key that was only overwritten has an entry with the
// head of its value, so that the cache has room for far more keys. The first read of the whole value completes the entry.
//
// Every write reads the head of the value that it replaces. So a cache that may grow adds blocks while the heads of its keys would fill
// more than two thirds of the ring. Until it reaches its limit, eviction also keeps heads that were not read. In the range
// whole, the whole value counts as the head.
type cache struct {
	generation uint64 // newest generation
	index      *index
	blocks     [][]byte
	current    int // the block to which entries are appended
	maxBlocks  int
	maxEntries int
	growTo     int             // blocks that it may have for heads; 0: it does not grow
	headBytes  int             // that the entries of present keys would take as heads
	whole      engine.KeyRange // see CacheWhole
}

func newCache() cache {
	return cache{
		index: newIndex(), current: -1, maxBlocks: cacheBytes / blockBytes, maxEntries: cacheEntries, whole: engine.KeyRange{End: []byte{}},
	}
}

// allowGrowth lets the cache take up to so many bytes. The index gets at most a quarter of them.
func (c *cache) allowGrowth(limit int64) {
	limit = min(limit, maxGrown)
	if blocks := int(limit / 4 * 3 / blockBytes); blocks > c.maxBlocks {
		slots := 1 << (bits.Len64(uint64(limit/4/slotBytes)) - 1)
		c.growTo, c.maxEntries = blocks, max(c.maxEntries, slots/8*5)
	}
}

// mayGrow reports whether the ring gets another block.
func (c *cache) mayGrow() bool {
	n := len(c.blocks)
	return n < c.maxBlocks || n < c.growTo && n*(blockBytes/3*2) < c.headBytes
}

// headSize returns what an entry counts for headBytes.
func (c *cache) headSize(e entry) int {
	if e.deleted() {
		return 0
	}
	return e.keyEnd() + len(c.headOf(e.key(), e.version()).value)
}

// reset drops all entries and starts a new generation.
func (c *cache) reset() {
	c.generation++
	c.index, c.blocks, c.current, c.headBytes = newIndex(), nil, -1, 0
}

func (c *cache) at(r ref) entry {
	return c.blocks[r>>blockBits&(1<<(31-blockBits)-1)][r&(blockBytes-1):]
}

// find returns the slot of key in its shard of the index, or a free slot if key is not in the cache.
func (c *cache) find(t tag, key []byte) int {
	x := c.index.of(t)
	at := x.start(t)
	for {
		s := &x.slots[at]
		r := s.load()
		if r == 0 || s.tag == t && bytes.Equal(c.at(r).key(), key) {
			return at
		}
		at = x.next(at)
	}
}

// get returns the version of key in a generation, or false if the cache does not have it. Several readers may call it at once.
func (c *cache) get(t tag, key []byte, generation uint64) (version, bool) {
	s := c.index.slot(t, c.find(t, key))
	r := s.load()
	if r == 0 || c.at(r).commit() > generation {
		return version{}, false
	}
	if r&referenced == 0 {
		s.setReferenced()
	}
	return c.version(r), true
}

// version returns the version of an entry. The cache stores version.omitted in place of the key number.
func (c *cache) version(r ref) version {
	e := c.at(r)
	v := e.version()
	v.omitted = int(e.keyNumber())
	return v
}

// headOf returns the version of a key with only the head of its value.
func (c *cache) headOf(key []byte, v version) version {
	if len(v.value) <= maxCached && c.whole.Contains(key) {
		return v
	}
	if n := len(v.value) - engine.HeadBytes; n > 0 {
		v.value, v.omitted = v.value[:engine.HeadBytes], v.omitted+n
	}
	return v
}

// add adds a version that was read from the newest generation.
func (c *cache) add(t tag, key []byte, v version) {
	r := c.index.slot(t, c.find(t, key)).entry
	if r == 0 || v.omitted < c.version(r).omitted {
		c.put(t, key, v)
	}
}

// update adds a flushed version, or replaces the entry of its key. It keeps only the head of the value if that is too long, or if room is
// scarce and the full value was never read.
func (c *cache) update(e entry) {
	r := c.index.slot(e.tag(), c.find(e.tag(), e.key())).entry
	if r == 0 && e.deleted() {
		return
	}
	v := e.version()
	unread := r == 0 || c.version(r).deleted || c.version(r).omitted > 0
	if unread && !c.roomForAll(e.end()) || len(v.value) > maxCached {
		v = c.headOf(e.key(), v)
	}
	c.put(e.tag(), e.key(), v)
}

// roomForAll reports whether the cache could hold all of its keys with entries of this size.
func (c *cache) roomForAll(entryBytes int) bool {
	return (c.index.used+1)*entryBytes <= c.maxBlocks*blockBytes/8*7
}

// put adds or replaces the entry of key.
func (c *cache) put(t tag, key []byte, v version) {
	full := c.index.used >= c.maxEntries
	if full || c.current < 0 || len(c.blocks[c.current])+entryHead+len(key)+len(v.value) > blockBytes {
		c.nextBlock(full)
	}
	at := c.find(t, key)
	old := c.index.slot(t, at).entry
	if old == 0 && c.index.used >= c.maxEntries {
		return // the evicted block had no valid entries; the next put evicts the next block
	}
	if old != 0 {
		c.headBytes -= c.headSize(c.at(old))
	}
	v.commit, v.created = c.generation, false
	block := c.blocks[c.current]
	c.blocks[c.current] = appendEntry(block, 0, t, keyNumber(v.omitted), key, v)
	c.index.set(t, at, ref(c.current<<blockBits|len(block)))
	c.headBytes += c.headSize(c.blocks[c.current][len(block):])
}

// nextBlock starts a new block. Once the ring is full, it evicts the oldest block; if there are too many entries, completely.
func (c *cache) nextBlock(full bool) {
	c.current++
	block := make([]byte, chunkHead, blockBytes)
	if c.current == len(c.blocks) && c.mayGrow() && !full {
		c.blocks = append(c.blocks, block)
		return
	}
	if c.current == len(c.blocks) {
		c.current = 0
	}
	old, keep := c.blocks[c.current], maxKeptBytes
	if full {
		keep = 0
	}
	c.blocks[c.current] = c.keepReferenced(block, old, keep)
}

// keepReferenced appends to block the entries of old that were read since they were stored there, up to keep bytes. It drops
// the others, or keeps only their heads while the cache may grow. The index may point to both blocks meanwhile without confusion: entries
// only move towards the front, so a copied entry never has the position of one that is still to be checked.
func (c *cache) keepReferenced(block, old []byte, keep int) []byte {
	for e := entry(old[chunkHead:]); len(e) > 0; e = e[e.end():] {
		c.index.warm(e.tag())
	}
	for from := chunkHead; from < len(old); {
		e := entry(old[from:])
		e = e[:e.end()]
		r := ref(c.current<<blockBits | from)
		from += len(e)
		at := c.index.of(e.tag()).findRef(e.tag(), r)
		if at < 0 {
			continue
		}
		s := c.index.slot(e.tag(), at)
		switch to := ref(c.current<<blockBits | len(block)); {
		case s.entry&referenced != 0 && len(block)+len(e) <= keep:
			s.entry, block = to, append(block, e...)
		case len(c.blocks) < c.growTo && !e.deleted() && len(block)+c.headSize(e) <= keep:
			v := c.headOf(e.key(), c.version(r))
			s.entry, block = to, appendEntry(block, 0, e.tag(), keyNumber(v.omitted), e.key(), v)
		default:
			c.index.remove(e.tag(), at)
			c.headBytes -= c.headSize(e)
		}
	}
	return block
}
