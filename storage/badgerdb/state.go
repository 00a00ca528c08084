package badgerdb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// stateName is the file that names the last commit known to be durable. A damaged or missing commit up to that one is
// corruption. Later commits may be missing after a crash.
const (
	stateName  = "STATE"
	stateMagic = "RKVBDG01"
	stateBytes = len(stateMagic) + 1 + 8 + 4
)

// phase says what the commit number in the state file means.
type phase uint8

// These numbers are on disk and must never change.
const (
	phaseOpen   phase = 1 // all commits up to the number are durable; there may be later ones
	phaseClosed phase = 2 // the engine was closed; the number is that of the last commit
	phaseLarge  phase = 3 // as phaseOpen, and the file LARGE is being written; builds that do not know it refuse the directory
)

// These flags are added to the phase. To builds that lack one it is an unknown phase, so they refuse the directory before they change anything.
const (
	upgradedFlag = 0x10
	narrowFlag   = 0x20
)

// format says what the files may contain. A field that is set stays so.
type format struct {
	upgraded bool // see Engine.Raise
	narrow   bool // summaries have prefixes, and losses have origins
}

func (f format) with(other format) format {
	return format{upgraded: f.upgraded || other.upgraded, narrow: f.narrow || other.narrow}
}

// state is the content of the state file: [magic][phase u8][commit u64 BE][CRC-32C u32 BE].
type state struct {
	phase  phase
	commit uint64
	format
}

func (s state) encode() []byte {
	b := append([]byte(stateMagic), byte(s.phase)|codec.BoolByte(s.upgraded)*upgradedFlag|codec.BoolByte(s.narrow)*narrowFlag)
	b = binary.BigEndian.AppendUint64(b, s.commit)
	return binary.BigEndian.AppendUint32(b, codec.Checksum(b))
}

// stateFile is the open state file. It is overwritten in place: it fits one disk sector, which a power loss leaves old or new.
// It is synced about once a second, and replacing the file would need a journal commit of the file system each time.
type stateFile struct {
	file raftlog.File
	mu   sync.Mutex // guards last, and is held during a write
	last state
}

// openStateFile opens the state file, which it creates if needed, and writes s durably.
func openStateFile(fs fileSystem, dir string, s state) (*stateFile, error) {
	path := filepath.Join(dir, stateName)
	f, err := fs.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		if err := replaceFile(fs, path, s.encode()); err != nil {
			return nil, err
		}
		f, err = fs.Open(path)
	}
	if err != nil {
		return nil, err
	}
	sf := &stateFile{file: f}
	if err := sf.write(s); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return sf, nil
}

// write writes s durably. The directory keeps its format.
func (f *stateFile) write(s state) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	s.format = s.with(f.last.format)
	f.last = s
	return f.writeLast()
}

// upgrade marks the directory with a format, durably.
func (f *stateFile) upgrade(to format) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last.format = f.last.with(to)
	return f.writeLast()
}

func (f *stateFile) writeLast() error {
	if _, err := f.file.WriteAt(f.last.encode(), 0); err != nil {
		return fmt.Errorf("write %s: %w", stateName, err)
	}
	return f.file.Sync()
}

func (f *stateFile) close() error {
	f.mu.Lock() // Scrub may be syncing the file
	defer f.mu.Unlock()
	return f.file.Close()
}

// readState returns false if there is no state file.
func readState(fs fileSystem, dir string) (state, bool, error) {
	path := filepath.Join(dir, stateName)
	b, err := fs.ReadFile(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return state{}, false, nil
	case err != nil:
		return state{}, false, err
	}
	if len(b) != stateBytes || codec.Checksum(b[:stateBytes-4]) != binary.BigEndian.Uint32(b[stateBytes-4:]) {
		return state{}, false, corrupt(path, 0, "wrong checksum")
	}
	flags := b[len(stateMagic)]
	s := state{phase: phase(flags &^ (upgradedFlag | narrowFlag)), commit: binary.BigEndian.Uint64(b[len(stateMagic)+1:])}
	s.format = format{upgraded: flags&upgradedFlag != 0, narrow: flags&narrowFlag != 0}
	if s.phase < phaseOpen || s.phase > phaseLarge {
		return state{}, false, corrupt(path, 0, "unknown phase %d", s.phase)
	}
	return s, true, nil
}
