package badgerdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"log/slog"
	"maps"
	"slices"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/storage/engine"
)

// remnant is a block of a damaged table, or all that follows its last intact block.
type remnant struct {
	first []byte // no entry is before this key with a version; nil if unknown
	block *block // nil if it is lost
}

// salvage replaces a damaged table by one with its intact blocks, after it has recorded the keys of the others as lost. All keys of the
// table are before end, unless that is nil.
func (t *tree) salvage(damaged *tableFile, level int, end []byte) error {
	disk := fileReader{fs: t.fs, direct: true}
	defer disk.close()
	remnants, err := damaged.remnants(&disk)
	if err != nil {
		return err
	}
	b := t.newBuilder()
	defer b.close()
	if first := remnants[0]; first.block == nil && (first.first == nil || level == 0 || string(y.ParseKey(first.first)) == commitKey) {
		// Open needs the number of the last commit, and that may have been here.
		number := binary.BigEndian.AppendUint64(nil, damaged.maxVersion)
		b.add(y.KeyWithTs([]byte(commitKey), damaged.maxVersion), y.ValueStruct{Value: appendWithChecksum(nil, []byte(commitKey), number)})
		if first.first == nil {
			level = 0 // another table of its level may start with commitKey
		}
	}
	for _, r := range remnants {
		if r.block != nil {
			r.block.each(b.addSalvaged)
		}
	}
	if err := t.recordLost(damaged.maxVersion, lostRanges(remnants, damaged.maxVersion, end)...); err != nil {
		return err
	}
	replace := edit{remove: []*tableFile{damaged}, level: level}
	if b.bytes > 0 {
		written, err := b.write()
		if err != nil {
			return err
		}
		replace.add = []*tableFile{written}
	}
	return t.install(replace)
}

func (b *builder) addSalvaged(versioned []byte, value y.ValueStruct) {
	if value.Meta&metaDelete != 0 {
		b.addStale(versioned, value)
	} else {
		b.add(versioned, value)
	}
}

// lostRanges returns the keys that the lost ones among the blocks of a table may have had.
func lostRanges(remnants []remnant, maxVersion uint64, tableEnd []byte) []engine.KeyRange {
	var lost losses
	for i, r := range remnants {
		if r.block != nil {
			continue
		}
		end := tableEnd
		if i+1 < len(remnants) {
			next := remnants[i+1].first
			if end = y.ParseKey(next); y.ParseTs(next) < maxVersion {
				end = keyAfter(end) // its newer versions come before it
			}
		}
		lost = append(lost, loss{KeyRange: engine.KeyRange{Start: y.ParseKey(r.first), End: end}})
	}
	return lost.ranges()
}

// keyAfter returns the smallest key after key.
func keyAfter(key []byte) []byte { return append(slices.Clip(key), 0) }

// remnants returns the blocks of a damaged table in order, at least one. They are valid until disk is used again. They come from the disk
// if only the page cache is damaged, and the other way round.
func (t *tableFile) remnants(disk *fileReader) ([]remnant, error) {
	onDisk, err := disk.check(t.path)
	if err != nil && !errors.Is(err, engine.ErrCorrupt) {
		return nil, err
	}
	image := onDisk.data
	if err != nil && t.data != nil {
		image = make([]byte, len(t.data))
		for at := 0; at < len(image); at += alignment {
			_ = t.read(image[at:min(at+alignment, len(image))], at) // the checksums show what is missing
		}
	}
	if remnants, ok := indexedBlocks(image); ok {
		return remnants, nil
	}
	remnants, last, end := leadingBlocks(image)
	indexAt := t.index.at
	if indexAt == 0 {
		indexAt, _, _, _ = locateIndex(image, len(image))
	}
	switch {
	case end == 0:
		return []remnant{{first: t.smallest}}, nil
	case end != indexAt:
		remnants = append(remnants, remnant{first: last})
	}
	return remnants, nil
}

// indexedBlocks returns the blocks in a private copy of a table, or false if its index is damaged.
func indexedBlocks(image []byte) (remnants []remnant, ok bool) {
	t := &tableFile{data: image}
	if t.loadIndex() != nil {
		return nil, false
	}
	r := indexReader{table: t}
	for n := range t.index.blocks {
		first := bytes.Clone(r.firstKey(n))
		at, size := r.place(n)
		if r.err != nil {
			return nil, false
		}
		b, _, _ := intactBlock(image[at : at+size])
		remnants = append(remnants, remnant{first, b})
	}
	return remnants, true
}

// intactBlock returns a block and its first and last key, or nil if data is not an intact block.
func intactBlock(data []byte) (_ *block, first, last []byte) {
	b, ok := parseBlock(data)
	if !ok || !b.each(func([]byte, y.ValueStruct) {}) {
		return nil, nil, nil
	}
	first, _, _ = b.entry(nil, 0)
	last, _, _ = b.entry(nil, b.len()-1)
	return &b, first, last
}

// leadingBlocks finds blocks without the index, up to the first damaged one: a block ends where its checksum follows. It also returns
// their last key, and where they end.
func leadingBlocks(image []byte) (remnants []remnant, last []byte, start int) {
	const longestBlock = 1<<20 + 64<<10 // Badger keeps no longer entry in a table
	for end := lengthBytes; end <= min(len(image), start+longestBlock); end++ {
		n := binary.BigEndian.Uint32(image[end-lengthBytes:])
		if n == 0 || n > maxChecksumBytes || end-lengthBytes-int(n) < start || image[end-lengthBytes-int(n)] != checksumTag {
			continue
		}
		if b, first, lastOfBlock := intactBlock(image[start:end]); b != nil {
			remnants, last, start = append(remnants, remnant{first, b}), lastOfBlock, end
		}
	}
	return remnants, last, start
}

// salvageDir salvages the tables of a directory that Open has refused. It changes nothing if a table is missing, or if the manifest, the
// state file or the list of losses is damaged.
func salvageDir(fs fileSystem, dir string, logger *slog.Logger) error {
	files, err := listFiles(fs, dir)
	if err != nil {
		return err
	}
	st, known, err := readState(fs, dir)
	if err != nil {
		return err
	}
	if isNew, err := files.isNew(st, known); err != nil || isNew {
		return err
	}
	t, err := newEmptyTree(files)
	if err != nil {
		return err
	}
	defer t.close()
	if err := t.openDamaged(files, st.commit, logger); err != nil {
		return err
	}
	for level, tables := range t.current.tables {
		for _, table := range tables {
			if !table.damaged.Load() {
				continue
			}
			if err := t.salvage(table, level, table.end(level, tables)); err != nil {
				return err
			}
		}
	}
	return nil
}

// end returns a key after all keys of a table, or nil if none is known. all are the sorted tables of its level.
func (t *tableFile) end(level int, all []*tableFile) []byte {
	switch next := slices.Index(all, t) + 1; {
	case t.biggest != nil:
		return keyAfter(t.lastKey())
	case level > 0 && t.smallest != nil && next < len(all):
		return all[next].firstKey()
	}
	return nil
}

// openDamaged gives an empty tree the tables in the manifest. The damaged ones are marked and not mapped, and have only those bounds that
// can be verified. So the tree serves only to salvage them. synced is the commit in the state file.
func (t *tree) openDamaged(files *dirFiles, synced uint64, logger *slog.Logger) error {
	listed, err := readManifest(t.fs, t.dir)
	if err != nil {
		return err
	}
	var (
		tables    [lastLevel + 1][]*tableFile
		unindexed []*tableFile
		disk      = fileReader{fs: t.fs}
	)
	defer disk.close()
	newest := synced
	for _, id := range slices.Sorted(maps.Keys(listed)) {
		table := t.newTable(id)
		found, damage := disk.check(table.path)
		indexed := found.load() == nil || found.smallest != nil
		// Without the index it is not known where the commits in the tables end, and those in the logs of an older build must begin.
		if damage != nil && (!errors.Is(damage, engine.ErrCorrupt) || !slices.Contains(files.tables, id) || !indexed && len(files.logs) > 0) {
			return damage
		}
		if damage != nil {
			logger.Error("a table is damaged; keeping its intact blocks", "err", damage)
		}
		if !indexed {
			found.describeLeadingBlocks()
			unindexed = append(unindexed, table)
		}
		table.smallest, table.biggest, table.maxVersion = found.smallest, found.biggest, found.maxVersion
		table.damaged.Store(damage != nil)
		tables[listed[id]], newest = append(tables[listed[id]], table), max(newest, table.maxVersion)
	}
	for _, table := range unindexed {
		table.maxVersion = newest
	}
	t.current = newLevels(tables)
	return nil
}

// describeLeadingBlocks sets the first key and the newest version of a table without an index, as far as its blocks show them.
func (t *tableFile) describeLeadingBlocks() {
	remnants, _, _ := leadingBlocks(t.data)
	for _, r := range remnants {
		r.block.each(func(key []byte, _ y.ValueStruct) { t.maxVersion = max(t.maxVersion, y.ParseTs(key)) })
	}
	if len(remnants) > 0 {
		t.smallest = remnants[0].first
	}
}
