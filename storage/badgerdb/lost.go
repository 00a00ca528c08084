package badgerdb

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/storage/engine"
)

// The file LOST is [magic], then for each loss [version uvarint][length uvarint][start][length uvarint][end], then the CRC-32C of that as
// u32 BE. An empty end means no upper bound. The file exists only while something is lost. With originsMagic each loss ends with
// [origin uvarint].
const (
	lostName     = "LOST"
	lostMagic    = "RKVLST01"
	originsMagic = "RKVLST02"
)

// firstCallerKey is the smallest key that callers can use. Lost ranges do not start before it: Salvage restores commitKey.
const firstCallerKey = "\x00\x00"

// Lost returns the ranges in which versions may be missing, sorted and disjoint. There a Get returns engine.ErrCorrupt unless the key was
// written or deleted after the loss. A scan returns engine.ErrCorrupt when it reaches such a range. The caller must not change the keys.
// Lost may be called from any goroutine.
func (e *Engine) Lost() []engine.KeyRange { return e.tree.currentLosses().ranges() }

// RecordLost declares lost what all commits so far have written in a range. That is durable when it returns, and holds for open views too.
// It may run concurrently with everything but Close.
func (e *Engine) RecordLost(r engine.KeyRange) error {
	if err := e.tree.recordLost(e.tree.lastCommit(), noTable, r); err != nil {
		return fmt.Errorf("record lost keys: %w", err)
	}
	return nil
}

// ForgetLost subtracts a range from the lost ones. That is durable when it returns. Views that are opened afterwards read what is left
// there, which includes overwritten and deleted values, so the caller must replace all of it. Views that are open keep failing.
// ForgetLost may run concurrently with everything but Close.
func (e *Engine) ForgetLost(r engine.KeyRange) error {
	if err := e.tree.forgetLost(r); err != nil {
		return fmt.Errorf("forget lost keys: %w", err)
	}
	return nil
}

// loss says that versions up to a commit may be missing in a range.
type loss struct {
	engine.KeyRange
	version uint64
	origin  origin
}

// hides reports whether the loss may have taken a version of key after the one that was found. found is 0 if there is none.
func (l *loss) hides(key []byte, found uint64) bool { return l.version >= found && l.Contains(key) }

// origin identifies the table that has caused a loss. It is a hash of the table's number, and of what both the manifest and the table's
// index say: a number may be used again, and a file may have the contents of another. The values are on disk.
type origin uint64

const (
	unknownOrigin origin = 0 // the loss was stored without one
	noTable       origin = 1
)

func (s *summary) origin(number uint64) origin {
	sum := sha256.Sum256(append(codec.AppendUvarints(nil, number, s.maxVersion, uint64(s.fileBytes), uint64(s.keys)), s.smallest...))
	return origin(binary.BigEndian.Uint64(sum[:]))
}

// err does not name the range: its bounds are stored keys, and the error reaches bug reports and clients that may not read them.
func (*loss) err() error { return engine.Corruptf("a damaged table has lost this range of keys") }

// losses may overlap. They are never changed.
type losses []loss

// hiding returns a loss that hides a version of key, or nil.
func (ls losses) hiding(key []byte, found uint64) *loss {
	for i := range ls {
		if ls[i].hides(key, found) {
			return &ls[i]
		}
	}
	return nil
}

// readable returns the part of r that a scan reads before it reaches a loss, and the error for that loss.
func (ls losses) readable(r engine.KeyRange, reverse bool) (_ engine.KeyRange, err error) {
	for i := range ls {
		switch l := &ls[i]; {
		case !l.Overlaps(r):
		case !reverse:
			r.End, err = l.Start, l.err()
		case l.End == nil:
			r.End, err = []byte{}, l.err()
		default:
			r.Start, err = l.End, l.err()
		}
	}
	return r, err
}

func (ls losses) overlapping(r engine.KeyRange) (found losses) {
	for _, l := range ls {
		if l.Overlaps(r) {
			found = append(found, l)
		}
	}
	return found
}

// without subtracts a range from the losses.
func (ls losses) without(r engine.KeyRange) (rest losses) {
	for _, l := range ls {
		if !l.Overlaps(r) {
			rest = append(rest, l)
			continue
		}
		if bytes.Compare(l.Start, r.Start) < 0 {
			rest = append(rest, loss{engine.KeyRange{Start: l.Start, End: bytes.Clone(r.Start)}, l.version, l.origin})
		}
		if r.End != nil && l.Contains(r.End) {
			rest = append(rest, loss{engine.KeyRange{Start: bytes.Clone(r.End), End: l.End}, l.version, l.origin})
		}
	}
	return rest
}

// ranges returns the union of the losses.
func (ls losses) ranges() (union []engine.KeyRange) {
	sorted := slices.Clone(ls)
	slices.SortFunc(sorted, func(a, b loss) int { return bytes.Compare(a.Start, b.Start) })
	for _, l := range sorted {
		last := len(union) - 1
		switch {
		case last < 0, union[last].End != nil && bytes.Compare(union[last].End, l.Start) < 0:
			union = append(union, l.KeyRange)
		case union[last].End != nil && l.Contains(union[last].End):
			union[last].End = l.End
		}
	}
	return union
}

// era is the time between two calls of ForgetLost. A view keeps the era in which it was opened, and so all losses that were forgotten
// since. tree.mu guards the fields, which are set when the era ends.
type era struct {
	forgotten losses // by the call that has ended it
	next      *era
}

func (t *tree) currentLosses() losses {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.losses
}

// lossesSince returns the losses that hold for a view of an era. A read must call it after it has acquired its tables: Salvage records a
// loss before it replaces the table.
func (t *tree) lossesSince(e *era) losses {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := slices.Clip(t.losses)
	for ; e.next != nil; e = e.next {
		all = append(all, e.forgotten...)
	}
	return all
}

// recordLost keeps the losses that the new ones overlap: a key there is intact only if none of their tables had it.
func (t *tree) recordLost(version uint64, from origin, ranges ...engine.KeyRange) error {
	t.recording.Lock()
	defer t.recording.Unlock()
	next := slices.Clone(t.currentLosses())
	changed := false
	for _, r := range ranges {
		r = engine.KeyRange{Start: []byte(max(string(r.Start), firstCallerKey)), End: bytes.Clone(r.End)}
		repeated := func(l loss) bool {
			return l.origin == from && l.version <= version && bytes.Equal(l.Start, r.Start) && bytes.Equal(l.End, r.End)
		}
		if r.Contains(r.Start) {
			next = append(slices.DeleteFunc(next, repeated), loss{r, version, from})
			changed = true
		}
	}
	if !changed {
		return nil
	}
	if err := t.writeLosses(next); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.losses = next
	return nil
}

func (t *tree) forgetLost(r engine.KeyRange) error {
	t.recording.Lock()
	defer t.recording.Unlock()
	old := t.currentLosses()
	forgotten := old.overlapping(r)
	if !t.lossesInDoubt && len(forgotten) == 0 {
		return nil
	}
	next := old.without(r)
	if err := t.writeLosses(next); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.era.forgotten = forgotten
	t.era.next = new(era)
	t.losses, t.era = next, t.era.next
	return nil
}

// writeLosses replaces the file. After an error it has the old or the new losses.
func (t *tree) writeLosses(ls losses) (err error) {
	defer func() { t.lossesInDoubt = err != nil }()
	l, err := t.acquire() // a closed engine no longer has the directory's lock
	if err != nil {
		return err
	}
	l.release()
	path := filepath.Join(t.dir, lostName)
	if len(ls) == 0 {
		if err := removeIfThere(t.fs, path); err != nil {
			return err
		}
		return t.fs.SyncDir(t.dir)
	}
	b := []byte(lostMagic)
	withOrigins := t.narrow.Load()
	if withOrigins {
		b = []byte(originsMagic)
	}
	for _, l := range ls {
		b = codec.AppendBytes(codec.AppendBytes(binary.AppendUvarint(b, l.version), l.Start), l.End)
		if withOrigins {
			b = binary.AppendUvarint(b, uint64(l.origin))
		}
	}
	return replaceFile(t.fs, path, binary.BigEndian.AppendUint32(b, codec.Checksum(b)))
}

func readLosses(fs fileSystem, dir string) (ls losses, err error) {
	path := filepath.Join(dir, lostName)
	b, err := fs.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	body, ok := unseal(b, originsMagic)
	withOrigins := ok
	if !ok {
		body, ok = unseal(b, lostMagic)
	}
	d := codec.NewDecoder(body)
	for len(d.Rest) > 0 && d.Err == nil {
		l := loss{version: d.Uvarint(), KeyRange: engine.KeyRange{Start: d.Bytes(), End: d.Bytes()}}
		if len(l.End) == 0 {
			l.End = nil
		}
		if withOrigins {
			l.origin = origin(d.Uvarint())
		}
		ls = append(ls, l)
	}
	if !ok || d.Err != nil {
		return nil, corrupt(path, 0, "wrong checksum")
	}
	return ls, nil
}

// unseal returns the body of [magic][body][CRC-32C of both u32 BE], or false if b is damaged.
func unseal(b []byte, magic string) (body []byte, ok bool) {
	end := len(b) - codec.ChecksumBytes
	if end < len(magic) || string(b[:len(magic)]) != magic || codec.Checksum(b[:end]) != binary.BigEndian.Uint32(b[end:]) {
		return nil, false
	}
	return b[len(magic):end], true
}
