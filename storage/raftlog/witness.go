package raftlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/codec"
)

const (
	witnessName = "SYNCED"
	// witnessBytes is the size of the file. It never changes, so a write needs no space, and an fsync no journal commit.
	witnessBytes = 4096
	slotBytes    = 20 // log ID, sequence number, CRC-32C
	// Slot 0 is written after each fsync of the log. Slots 1 and 2 are written in turn, before each fsync of the witness. So a power cut
	// cannot tear the slot that the last completed fsync has stored.
	slotCount = 3
	// maxWitnessLag is the number of fsyncs of the log after which the background sync of the witness begins at once.
	maxWitnessLag = 16
)

// witness is the file that says how far the log was synced. The records say that too, but a zeroed sector erases the last records
// together with that evidence. A number is written only after its record's fsync, so the witness is never ahead of an intact log. It is
// a lower bound: if it is old, damaged or missing, Open checks less, and raises no false alarm.
//
// The methods must be called from the log's goroutine. Only sync is called by the background goroutine too.
type witness struct {
	path  string
	file  File            // nil if there is no such file
	found [slotCount]slot // what the file held when it was opened; a damaged slot is zero
	logID uint64          // of the log that it is written for; valid if started

	started bool
	delay   time.Duration // Options.WitnessDelay
	timer   *time.Timer   // begins the next background sync; nil without the goroutine
	stop    chan struct{}
	running sync.WaitGroup

	written atomic.Uint64         // the number in slot 0
	lag     atomic.Int64          // writes of slot 0 since the last sync began
	failure atomic.Pointer[error] // of a sync; it is final

	turn   chan struct{} // holds a token during a sync, and guards the fields below
	synced uint64        // the number that the last sync has stored
	next   int           // the slot of the next sync
}

// slot says that a log had a record on disk.
type slot struct{ logID, seq uint64 }

func (s slot) encode() []byte {
	b := le.AppendUint64(le.AppendUint64(make([]byte, 0, slotBytes), s.logID), s.seq)
	return le.AppendUint32(b, codec.Checksum(b))
}

// parseSlot returns the zero slot if b does not start with an intact one.
func parseSlot(b []byte) slot {
	if le.Uint32(b[16:]) != codec.Checksum(b[:16]) {
		return slot{}
	}
	return slot{logID: le.Uint64(b), seq: le.Uint64(b[8:])}
}

// load reads the witness in dir, if there is one.
func (w *witness) load(files FS, dir string) error {
	w.path = filepath.Join(dir, witnessName)
	file, err := files.Open(w.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	w.file = file
	var b [slotCount * slotBytes]byte
	if _, err := file.ReadAt(b[:], 0); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("read %s: %w; the log also opens without this file, but cannot check its end then", w.path, err)
	}
	for i := range w.found {
		w.found[i] = parseSlot(b[i*slotBytes:])
	}
	return nil
}

// lastRecord returns the highest number that load has found for a log, or 0. ID 0 stands for any log.
func (w *witness) lastRecord(logID uint64) (seq uint64) {
	for _, s := range w.found {
		if logID == 0 || s.logID == logID {
			seq = max(seq, s.seq)
		}
	}
	return seq
}

// remove deletes the witness durably. A new log must not find that of its predecessor, which may have had the same ID.
func (w *witness) remove(files FS) error {
	if w.file == nil {
		return nil
	}
	err := w.file.Close()
	w.file, w.found = nil, [slotCount]slot{}
	if err != nil {
		return err
	}
	if err := files.Remove(w.path); err != nil {
		return err
	}
	return files.SyncDir(filepath.Dir(w.path))
}

// start makes the witness name record seq of a log durably. With a delay, it starts the background goroutine.
func (w *witness) start(files FS, logID, seq uint64, delay time.Duration) error {
	if err := w.allocate(files); err != nil {
		return fmt.Errorf("create %s: %w", w.path, err)
	}
	w.started, w.logID, w.delay, w.turn, w.next = true, logID, delay, make(chan struct{}, 1), 1
	if kept, other := w.found[1], w.found[2]; kept.logID == logID && (other.logID != logID || kept.seq > other.seq) {
		w.next = 2
	}
	if err := w.write(seq); err != nil {
		return err
	}
	if err := w.sync(); err != nil {
		return err
	}
	if err := files.SyncDir(filepath.Dir(w.path)); err != nil { // a killed process may have created the file
		return err
	}
	if delay > 0 {
		w.timer, w.stop = time.NewTimer(delay), make(chan struct{})
		w.running.Go(w.syncInBackground)
	}
	return nil
}

// allocate creates the file if it is missing, and fills it with zeros up to its size.
func (w *witness) allocate(files FS) error {
	if w.file == nil {
		file, err := files.Create(w.path)
		if err != nil {
			return err
		}
		w.file = file
	}
	size, err := w.file.Size()
	if err == nil && size < witnessBytes {
		_, err = w.file.WriteAt(make([]byte, witnessBytes-size), size)
	}
	return err
}

// write records that the log is synced up to record seq. That survives a crash of the process at once, and a power cut after a sync.
func (w *witness) write(seq uint64) error {
	if !w.started { // Open is still creating the log
		return nil
	}
	if err := w.writeSlot(0, seq); err != nil {
		return err
	}
	w.written.Store(seq)
	if w.timer != nil {
		switch w.lag.Add(1) {
		case 1:
			w.timer.Reset(w.delay)
		case maxWitnessLag:
			w.timer.Reset(0)
		}
	}
	return w.err()
}

func (w *witness) writeSlot(i int, seq uint64) error {
	if _, err := w.file.WriteAt(slot{w.logID, seq}.encode(), int64(i*slotBytes)); err != nil {
		return fmt.Errorf("write %s: %w", w.path, err)
	}
	return nil
}

// sync makes the last write durable.
func (w *witness) sync() error {
	w.turn <- struct{}{}
	defer func() { <-w.turn }()
	w.lag.Store(0) // before written is read: a write that this sync misses sets the timer again
	seq := w.written.Load()
	if err := w.err(); err != nil || seq == w.synced {
		return err
	}
	if err := w.store(seq); err != nil {
		w.failure.Store(&err)
		return err
	}
	w.synced, w.next = seq, slotCount-w.next
	return nil
}

func (w *witness) store(seq uint64) error {
	if err := w.writeSlot(w.next, seq); err != nil {
		return err
	}
	if err := w.file.Sync(); err != nil {
		return fmt.Errorf("sync %s: %w", w.path, err)
	}
	return nil
}

func (w *witness) syncInBackground() {
	for {
		select {
		case <-w.timer.C:
			_ = w.sync() // the next Write or Reclaim returns the failure
		case <-w.stop:
			return
		}
	}
}

// err returns the error of a failed sync, or nil.
func (w *witness) err() error {
	if failure := w.failure.Load(); failure != nil {
		return *failure
	}
	return nil
}

// close ends the background goroutine and closes the file.
func (w *witness) close() error {
	if w.timer != nil {
		close(w.stop)
		w.running.Wait()
		w.timer.Stop()
	}
	if w.file == nil {
		return nil
	}
	return w.file.Close()
}
