package badgerdb

import (
	"encoding/binary"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/feature"
)

func writerOperations() []operation {
	commit := func(tr *trial) { tr.write(20, 26, 'c') }
	return []operation{{
		name:    "commit",
		prepare: commit, // the first one after Open rewrites the manifest
		run:     func(tr *trial) error { return tr.WriteAll(append(writesOf(5, 12, 'c'), writesOf(24, 28, absent)...)) },
		effect:  func(p picture) picture { return p.with(5, 12, 'c').with(24, 28, absent) },
	}, {
		name: "Upgrade", run: func(tr *trial) error {
			if err := tr.Raise(feature.LargeEngines); err != nil {
				return err
			}
			return tr.WriteAll(writesOf(5, 12, 'u'))
		},
		effect: func(p picture) picture { return p.with(5, 12, 'u') },
	}, {
		name: "Sync", prepare: commit, run: func(tr *trial) error { return tr.Sync() }, syncs: true,
	}, {
		name: "Close", prepare: commit, run: (*trial).close, syncs: true,
	}, {
		name: "refresh", prepare: commit, run: func(tr *trial) error { return tr.tree.refresh() },
	}, {
		name: "merge", prepare: commit, run: func(tr *trial) error { return tr.Compact() }, // in several steps
	}, {
		name: "Vacuum", prepare: (*trial).hideVersions, run: (*trial).vacuum, erases: "bxy",
	}, {
		name: "move", run: (*trial).moveDown,
		prepare: func(tr *trial) {
			tr.write(0, lossKeys-1, 'c')
			tr.write(lossKeys-1, lossKeys, absent)
			tr.must(tr.Compact())
			tr.write(lossKeys-1, lossKeys, 'm')
			tr.must(tr.Compact())
			tables := tr.tables()
			last := tables[len(tables)-1:] // has one key, so that its level is too small to start a merge by itself
			tr.must(tr.tree.install(edit{remove: last, add: last, level: lastLevel - 1}))
		},
	}, {
		name: "sweep", run: func(tr *trial) error { return tr.sweep() },
		prepare: func(tr *trial) { // the values go first, then the deletions
			tr.write(4, 14, 'c')
			tr.write(6, 14, absent)
		},
	}}
}

// hideVersions leaves the values b and x on the last level, and y on level 0. None is live. Those of x are hidden within their table.
func (tr *trial) hideVersions() {
	tr.write(26, 29, 'x')
	old := tr.View()
	tr.write(26, 28, absent)
	tr.write(28, 29, 'c')
	tr.write(2, 4, 'c')
	tr.must(tr.Compact())
	old.Close()
	tr.write(4, 7, 'y')
	tr.write(4, 7, absent)
}

func (tr *trial) vacuum() error { return tr.Vacuum(tr.t.Context(), ignoreProgress) }

// moveDown is a Compact that must write no table.
func (tr *trial) moveDown() error {
	last := tr.tree.lastID.Load()
	err := tr.Compact()
	if err == nil && (tr.tree.lastID.Load() != last || usedLevels(tr.t, tr.Engine) != 1) {
		tr.t.Fatalf("%s: the table is not moved", tr.story)
	}
	return err
}

// manifestRewrite is a commit that replaces a manifest with appended records.
func manifestRewrite() operation {
	return operation{
		name: "commit that rewrites the manifest",
		prepare: func(tr *trial) {
			tr.write(20, 26, 'c')
			tr.write(22, 24, absent)
			tr.tree.manifest.limit = tr.tree.manifest.size
		},
		run:    func(tr *trial) error { return tr.WriteAll(writesOf(5, 12, 'c')) },
		effect: func(p picture) picture { return p.with(5, 12, 'c') },
	}
}

func lossOperations() []operation {
	record := func(tr *trial) error { return tr.RecordLost(keyRange(4, 8)) }
	forget := func(tr *trial) error { return tr.ForgetLost(keyRange(4, 8)) }
	recorded := func(p picture) picture { return p.lose(4, 8) }
	forgotten := func(p picture) picture { return p.with(4, 7, 'b').with(7, 8, absent).withLoss(4, 8, false) }
	return []operation{
		{name: "RecordLost", run: record, effect: recorded},
		{name: "second RecordLost", prepare: func(tr *trial) { tr.recordLost(20, 25) }, run: record, effect: recorded},
		{name: "RecordLost that is given up", run: record, undo: forget, effect: recorded},
		{name: "ForgetLost of a part", prepare: func(tr *trial) { tr.recordLost(2, 12) }, run: forget, effect: forgotten},
		{name: "ForgetLost of all", prepare: func(tr *trial) { tr.recordLost(4, 8) }, run: forget, effect: forgotten},
		{name: "ForgetLost that is given up", prepare: func(tr *trial) { tr.recordLost(4, 8) }, run: forget, undo: record, effect: forgotten},
		{name: "Salvage", prepare: (*trial).damage, run: func(tr *trial) error { return tr.Salvage() }},
		{name: "Salvage of a sector", prepare: (*trial).loseSector, run: func(tr *trial) error { return tr.Salvage() }},
		{name: "Raise", prepare: func(tr *trial) { tr.recordLost(4, 8) }, run: func(tr *trial) error { return tr.Raise(feature.Newest) }},
		{name: "Salvage that copies the table", prepare: (*trial).damageWithoutLinks, run: func(tr *trial) error { return tr.Salvage() }},
	}
}

func openOperations() []operation {
	closed := func(tr *trial) { tr.must(tr.close()) }
	return []operation{{
		name: "Open", prepare: closed, run: (*trial).open,
	}, {
		name: "Open of a new directory", run: (*trial).open,
		prepare: func(tr *trial) {
			closed(tr)
			tr.disk, tr.allowed = newDisk(nil), []picture{picture{}.with(0, lossKeys, absent)}
		},
	}, {
		name: "Open after a crash", run: (*trial).open,
		prepare: func(tr *trial) {
			tr.write(20, 26, 'c')
			crashed := tr.disk.killed()
			closed(tr)
			tr.disk = crashed
			for _, name := range []string{"000099.sst", manifestName + ".tmp", "DISCARD"} {
				tr.must(writeFile(tr.disk, name, []byte("left over")))
			}
		},
	}, {
		name: "Open that salvages", run: (*trial).open,
		prepare: func(tr *trial) {
			tr.damage()
			closed(tr)
		},
	}, {
		name: "Open that salvages a sector", run: (*trial).open,
		prepare: func(tr *trial) {
			tr.loseSector()
			closed(tr)
		},
	}, {
		name: "Open that salvages twice", run: (*trial).open,
		prepare: func(tr *trial) {
			tr.write(0, 2, 'c')
			tr.write(2, 4, 'c')
			for _, table := range tr.tables()[:2] {
				tr.change(table, func(b []byte) { b[table.index.at] ^= 1 })
			}
			tr.damaged = true
			closed(tr)
		},
	}, {
		name: "Open that finishes a large batch", run: (*trial).open,
		prepare: func(tr *trial) {
			b, begun := []byte(largeMagic), state{phase: phaseLarge, commit: tr.lastCommit}
			for _, w := range writesOf(5, 12, 'l') {
				b = codec.AppendBytes(codec.AppendBytes(append(b, codec.BoolByte(false)), w.Key), w.Value)
			}
			closed(tr)
			tr.must(replaceFile(tr.disk, largeName, binary.BigEndian.AppendUint32(b, codec.Checksum(b))))
			tr.must(replaceFile(tr.disk, stateName, begun.encode()))
			tr.allowed = []picture{tr.allowed[0].with(5, 12, 'l')}
		},
	}}
}
