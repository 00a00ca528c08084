package badgerdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/disk"
	"github.com/ringkv/ringkv/storage/engine"
)

// Commits returns the number of the last commit.
func (e *Engine) Commits() uint64 { return e.lastCommit }

// Freeze keeps the manifest and its tables as they are, until the returned function is called.
func (e *Engine) Freeze() (thaw func()) {
	e.tree.installing.Lock()
	return e.tree.installing.Unlock
}

// upgradeAndCompress upgrades the engine, and has it compress however little data it has.
func (e *Engine) upgradeAndCompress() error {
	e.compactor.merging.Lock()
	defer e.compactor.merging.Unlock()
	e.tree.compressFrom = 0
	return e.Raise(feature.Newest)
}

// contents returns the bytes of a table's file.
func (t *tableFile) contents() []byte {
	b, err := t.store.fs.ReadFile(t.path)
	if err != nil {
		panic(err)
	}
	return bytes.Clone(b)
}

// smallPolicy fills several levels with some 100 KB.
func smallPolicy() policy {
	return policy{tableBytes: 2 << 10, levelZeroTables: 4, levelZeroBytes: 16 << 10, baseLevelBytes: 8 << 10}
}

// OpenSmall opens an engine that compacts after a few KB.
func OpenSmall(dir string) (*Engine, error) {
	return open(Config{Dir: dir}, newOSFS(), smallPolicy(), disk.FreeBytes)
}

// OldEngine writes a directory as the first release did: through a badger.DB, with its logs.
type OldEngine struct {
	dir   string
	db    *badger.DB
	state *stateFile
	last  uint64
}

// OpenOld opens a directory as the first release did.
func OpenOld(dir string) (*OldEngine, error) {
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, lockName), nil, 0o600)); err != nil {
		return nil, err
	}
	found, err := checkAndRepair(newOSFS(), Config{Dir: dir})
	if err != nil {
		return nil, err
	}
	e := &OldEngine{dir: dir, last: found.lastCommit}
	if e.state, err = openStateFile(newOSFS(), dir, state{phase: phaseOpen, commit: e.last}); err != nil {
		return nil, err
	}
	e.db, err = badger.Open(badgerOptions(dir, slog.Default()))
	return e, err
}

func (e *OldEngine) Commits() uint64 { return e.last }

func (e *OldEngine) WriteAll(writes []engine.Write) error {
	e.last++
	return e.db.Update(func(txn *badger.Txn) (err error) {
		for _, w := range append(writes, engine.Write{Key: []byte(commitKey), Value: binary.BigEndian.AppendUint64(nil, e.last)}) {
			if w.Deleted {
				err = errors.Join(err, txn.Delete(w.Key))
			} else {
				err = errors.Join(err, txn.Set(w.Key, appendWithChecksum(nil, w.Key, w.Value)))
			}
		}
		return err
	})
}

// Sync only writes the state file: the tests copy the logs from the page cache.
func (e *OldEngine) Sync() error { return e.state.write(state{phase: phaseOpen, commit: e.last}) }

// BeginLarge stores a large batch and sets phaseLarge, as some older builds did before its first commit.
func (e *OldEngine) BeginLarge(writes []engine.Write) error {
	b := []byte(largeMagic)
	for _, w := range writes {
		b = codec.AppendBytes(codec.AppendBytes(append(b, codec.BoolByte(w.Deleted)), w.Key), w.Value)
	}
	err := os.WriteFile(filepath.Join(e.dir, largeName), binary.BigEndian.AppendUint32(b, codec.Checksum(b)), 0o600)
	return errors.Join(err, e.state.write(state{phase: phaseLarge, commit: e.last}))
}

func (e *OldEngine) Close() error {
	return errors.Join(e.state.write(state{phase: phaseClosed, commit: e.last}), e.db.Close(), e.state.close())
}
