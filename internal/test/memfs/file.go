package memfs

import (
	"bytes"
	"io"
	"math/rand/v2"
	"slices"
)

const sector = 512

// inode is a file.
type inode struct {
	current []byte
	durable []byte
	changes []change // unsynced, in order
	shared  bool     // current and durable are one slice, which clones may have too
}

// share halves the memory of a file that is synced, until it changes again.
func (n *inode) share() {
	if !n.shared && len(n.changes) == 0 && bytes.Equal(n.current, n.durable) {
		n.current, n.changes, n.shared = n.durable, nil, true
	}
}

func (n *inode) change(c change) {
	if n.shared {
		n.current, n.durable, n.shared = bytes.Clone(n.current), bytes.Clone(n.durable), false
	}
	n.current = c.apply(n.current)
	// A write replaces the last one if that has the same place, as in a page cache. So rewriting a file does not grow the list.
	if last := len(n.changes) - 1; last >= 0 && c.data != nil && n.changes[last].off == c.off && len(n.changes[last].data) == len(c.data) {
		n.changes = n.changes[:last]
	}
	n.changes = append(n.changes, c)
}

// change is a write of data at off, or a truncation to off if data is nil.
type change struct {
	off  int64
	data []byte
}

func (n *inode) clone() *inode {
	if n.shared {
		return new(*n)
	}
	c := &inode{current: bytes.Clone(n.current), durable: bytes.Clone(n.durable)}
	c.changes = append(c.changes, n.changes...) // the data of changes is immutable
	return c
}

func (n *inode) sync() {
	for _, c := range n.changes {
		n.durable = c.apply(n.durable)
	}
	n.changes = nil
}

func (n *inode) crash(rng *rand.Rand) {
	if n.shared {
		return
	}
	for i, c := range n.changes {
		for _, part := range c.survivors(rng, slices.Concat(n.changes[:i], n.changes[i+1:])) {
			n.durable = part.apply(n.durable)
		}
	}
	n.changes = nil
	n.current = bytes.Clone(n.durable)
}

func (c change) apply(b []byte) []byte {
	if c.data == nil {
		return resize(b, c.off)
	}
	if end := c.off + int64(len(c.data)); end > int64(len(b)) {
		b = resize(b, end)
	}
	copy(b[c.off:], c.data)
	return b
}

// survivors returns the parts of the change that a power loss leaves. others has the other unsynced changes of the file.
func (c change) survivors(rng *rand.Rand, others []change) []change {
	switch rng.IntN(4) {
	case 0:
		return nil
	case 1:
		return []change{c}
	}
	if len(c.data) == 0 {
		return []change{c}
	}
	if rng.IntN(2) == 0 {
		return []change{c.prefix(int64(1+rng.IntN(len(c.data))), others)}
	}
	return c.sectors(rng)
}

// prefix returns a write that was cut after n bytes. If another write has the same bytes there, the page cache held all of them, so the
// disk got that sector whole. Otherwise the two writes together could leave a hole within a sector, which no disk does.
func (c change) prefix(n int64, others []change) change {
	cut := c.off + n
	rest := c.data[n:min(int64(len(c.data)), n+(sector-cut%sector)%sector)] // of the sector
	if slices.ContainsFunc(others, func(o change) bool { return o.agrees(cut, rest) }) {
		n += int64(len(rest))
	}
	return change{c.off, c.data[:n]}
}

// agrees reports whether c writes at off, and there as much of b as it reaches.
func (c change) agrees(off int64, b []byte) bool {
	if off < c.off || off >= c.off+int64(len(c.data)) {
		return false
	}
	own := c.data[off-c.off:]
	return bytes.HasPrefix(own, b[:min(len(b), len(own))])
}

func (c change) sectors(rng *rand.Rand) []change {
	var parts []change
	for off, data := c.off, c.data; len(data) > 0; {
		n := min(int64(len(data)), sector-off%sector)
		if rng.IntN(2) == 0 {
			parts = append(parts, change{off, data[:n]})
		}
		off, data = off+n, data[n:]
	}
	return parts
}

func resize(b []byte, size int64) []byte {
	if size <= int64(len(b)) {
		return b[:size:size]
	}
	if size <= int64(cap(b)) {
		grown := b[:size]
		clear(grown[len(b):])
		return grown
	}
	return append(make([]byte, 0, size+size/4), append(b, make([]byte, size-int64(len(b)))...)...)
}

// handle implements raftlog.File.
type handle struct {
	fs    *FS
	path  string
	node  *inode
	epoch int
}

func (h *handle) use(op Op) error {
	if h.epoch != h.fs.epoch {
		return ErrCrashed
	}
	return h.fs.fail(op, h.path)
}

func (h *handle) ReadAt(b []byte, off int64) (int, error) {
	if err := h.use(OpRead); err != nil {
		return 0, err
	}
	if off >= int64(len(h.node.current)) {
		return 0, io.EOF
	}
	n := copy(b, h.node.current[off:])
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

func (h *handle) WriteAt(b []byte, off int64) (int, error) {
	if err := h.use(OpWrite); err != nil {
		return 0, err
	}
	if len(b) == 0 {
		return 0, nil
	}
	h.node.change(change{off, bytes.Clone(b)})
	return len(b), nil
}

func (h *handle) Truncate(size int64) error {
	if err := h.use(OpTruncate); err != nil {
		return err
	}
	h.node.change(change{off: size})
	return nil
}

func (h *handle) Sync() error {
	if err := h.use(OpSync); err != nil {
		if h.fs.ForgetFailedSyncs && h.epoch == h.fs.epoch {
			h.node.changes = slices.DeleteFunc(h.node.changes, func(c change) bool { return c.data != nil })
		}
		return err
	}
	h.node.sync()
	return nil
}

func (h *handle) Size() (int64, error) {
	if err := h.use(OpRead); err != nil {
		return 0, err
	}
	return int64(len(h.node.current)), nil
}

func (h *handle) Close() error { return nil }
