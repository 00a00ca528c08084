package badgerdb

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/storage/engine"
)

// setAside keeps a damaged table in Config.Aside, durably. image is what was read of it. A second name for the file takes no space, and
// also keeps the sectors that the disk cannot read at present.
func (t *tree) setAside(damaged *tableFile, image []byte) error {
	if t.aside == "" {
		return nil
	}
	if err := t.fs.MkdirAll(t.aside); err != nil {
		return err
	}
	// The checksum tells tables apart that had the same number.
	path := filepath.Join(t.aside, fmt.Sprintf("%06d-%08x%s", damaged.id, codec.Checksum(image), tableSuffix))
	if err := t.fs.Link(damaged.path, path); err != nil && !errors.Is(err, os.ErrExist) { // it may be on another file system
		return replaceFile(t.fs, path, image)
	}
	return t.fs.SyncDir(t.aside)
}

// numberAside returns the table's number in a name that setAside has given. Any other name gives 0, which no table has.
func numberAside(name string) (number uint64) {
	_, _ = fmt.Sscanf(name, "%d-", &number)
	return number
}

// Glean adds to the lost ranges what the damaged tables in a directory have of them: the entries that match their own checksum, and those
// in which one bit can be corrected. They stay hidden until ForgetLost. Glean returns the keys that have lost nothing but such a corrected
// entry. It is for a copy from which data is rescued: a node must not serve these entries. It does not change the directory.
func (e *Engine) Glean(dir string) (corrected [][]byte, err error) {
	names, err := e.fs.List(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	disk := fileReader{fs: e.fs}
	defer disk.close()
	for _, name := range names {
		if !strings.HasSuffix(name, tableSuffix) {
			continue
		}
		image, err := disk.read(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, engine.ErrCorrupt) {
			return nil, err
		}
		keys, err := e.tree.glean(image)
		if err != nil {
			return nil, fmt.Errorf("glean from %s: %w", name, err)
		}
		corrected = append(corrected, keys...)
	}
	return corrected, err
}

// glean is Glean for the contents of one table.
func (t *tree) glean(image []byte) (corrected [][]byte, err error) {
	remnants, ok := indexedBlocks(image, maxDecompressions)
	if !ok {
		remnants, _, _ = leadingBlocks(image)
	}
	b, lost := t.newBuilder(), t.currentLosses()
	defer b.close()
	var last []byte
	add := func(key []byte, value y.ValueStruct) {
		if lost.hiding(y.ParseKey(key), y.ParseTs(key)) != nil && (last == nil || y.CompareKeys(last, key) < 0) {
			b.addSalvaged(key, value)
			last = append(last[:0], key...)
		}
	}
	for _, r := range remnants {
		r.eachLeft(add)
		if key := y.ParseKey(r.doubted); key != nil && lost.onlyOf(key, r.tableVersion) {
			corrected = append(corrected, key)
		}
	}
	if b.bytes == 0 {
		return nil, nil
	}
	written, err := b.write()
	if err != nil {
		return nil, err
	}
	return corrected, t.install(edit{add: []*tableFile{written}})
}

// onlyOf reports whether the loss of a key is that of one entry in a table with this newest version. In older builds a loss replaces
// the part of an older one that it overlaps, so none may be adjacent.
func (ls losses) onlyOf(key []byte, version uint64) bool {
	near := slices.DeleteFunc(slices.Clone(ls), func(l loss) bool {
		return !l.Contains(key) && !slices.Equal(l.End, key) && !slices.Equal(l.Start, keyAfter(key))
	})
	return len(near) == 1 && near[0].version == version && slices.Equal(near[0].Start, key) && slices.Equal(near[0].End, keyAfter(key))
}
