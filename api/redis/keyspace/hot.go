package keyspace

import (
	"hash/maphash"
	"sync"
	"time"

	"github.com/ringkv/ringkv/ring"
)

const (
	// A key is hot for hotTime after a commit has lost on it, or after crowd connections of this node have written it at once.
	hotTime = Timeout
	crowd   = 3
	// exploringCrowd is the same for tasks that do not know their keys. Admission may let only two run, if their arguments are large.
	exploringCrowd = 2
	maxHotKeys     = 4096
	// fewKeys is the most keys of a task that are treated alike if one is hot.
	fewKeys = 8
)

// hotKeys is what this node knows of the competition for keys. A wrong guess costs only time.
type hotKeys struct {
	seed  maphash.Seed
	crowd int

	mu      sync.Mutex // guards the maps, whose keys are hashes
	writers map[uint64]int
	until   map[uint64]time.Time
	streak  map[uint64]int // see noteWait
}

func newHotKeys(crowd int) *hotKeys {
	return &hotKeys{
		seed: maphash.MakeSeed(), crowd: crowd,
		writers: make(map[uint64]int), until: make(map[uint64]time.Time), streak: make(map[uint64]int),
	}
}

// count adds n, which is 1 or -1, to the running writes of distinct keys.
func (h *hotKeys) count(keys [][]byte, n int) {
	if len(keys) == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, key := range keys {
		k := maphash.Bytes(h.seed, key)
		writers := h.writers[k] + n
		if writers == 0 {
			delete(h.writers, k)
			continue
		}
		h.writers[k] = writers
		if writers >= h.crowd {
			h.markLocked(k)
		}
	}
}

func (h *hotKeys) mark(keys ...[]byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, key := range keys {
		h.markLocked(maphash.Bytes(h.seed, key))
	}
}

func (h *hotKeys) markLocked(k uint64) {
	if len(h.until) >= maxHotKeys {
		clear(h.until)
		clear(h.streak)
	}
	h.until[k] = time.Now().Add(hotTime)
}

// among returns the hot ones of some keys. With busy, a key that is being written counts too.
func (h *hotKeys) among(keys [][]byte, busy bool) (hot [][]byte) {
	if len(keys) == 0 {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, key := range keys {
		k := maphash.Bytes(h.seed, key)
		if until, ok := h.until[k]; ok && time.Now().Before(until) || busy && h.writers[k] > 0 {
			hot = append(hot, key)
		}
	}
	return hot
}

// noteWait notes that a task waits for its turn on keys. It returns the one that was the only hot key of longQueue such tasks in a row, if
// any. That finds the stock of a sale with few buyers at each node. An account of transfers often meets another hot one.
func (h *hotKeys) noteWait(keys [][]byte) (bottleneck [][]byte) {
	hot := h.among(keys, false)
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, key := range keys {
		k := maphash.Bytes(h.seed, key)
		if len(hot) != 1 || !contains(hot, key) || h.writers[k] < 2 {
			delete(h.streak, k)
			continue
		}
		if h.streak[k]++; h.streak[k] >= longQueue {
			bottleneck = hot
		}
	}
	return bottleneck
}

// HotPartition keeps a merged pipeline from joining hot keys of several partitions: its transaction would lock them. The zero value
// has seen no keys.
type HotPartition struct {
	id             ring.PartitionID
	found, several bool
}

// Several reports whether the hot keys seen are in more than one partition.
func (p *HotPartition) Several() bool { return p.several }

// NoteHot adds to p those keys that are hot or being written, and reports whether there are any.
func (db *DB) NoteHot(p *HotPartition, keys [][]byte) bool {
	hot := db.hot.among(keys, true)
	for _, key := range hot {
		id := db.store.Partition(key)
		p.several = p.several || p.found && id != p.id
		p.id, p.found = id, true
	}
	return len(hot) > 0
}
