package archive

import (
	"bytes"
	"context"
	"io"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/storage/command"
)

// flushEvery is how long a merged backup may have no new block. A node ends a restore that sends nothing for a minute, and many files
// in a row may have only outdated records.
const flushEvery = 5 * time.Second

// Moment is a state of the cluster that the archive can restore. Its File is the newest of those that it consists of.
type Moment struct {
	File
	Damaged []*FileError // that Check has found

	archive  *Archive
	index    int  // of the file that was selected
	byNumber bool // it was selected by its number
	chain    []File
	checked  bool             // Write need not call Check
	now      func() time.Time // see ShortenTTLs; nil if TTLs stay

	selects func(key []byte) bool // nil selects all keys
	marks   func(key []byte) bool // see MarkExpired; may be nil
}

// Moment selects a moment. It reads no file. Errors: ErrNoMoment.
func (a *Archive) Moment(w When) (*Moment, error) {
	i, err := a.find(w, "--at")
	if err != nil {
		return nil, err
	}
	m := a.moment(i)
	m.byNumber = w.number != nil
	return m, nil
}

func (a *Archive) moment(i int) *Moment {
	return &Moment{File: a.files[i], archive: a, index: i, chain: a.chain(i)}
}

// Stored returns the number of files that a merge reads, and their bytes.
func (m *Moment) Stored() (files int, bytes int64) {
	for _, f := range m.chain {
		bytes += f.Size
	}
	return len(m.chain), bytes
}

// SkipCheck makes Write read the files only once. It is for a caller that can discard the result, and call Check and Write after a *FileError.
func (m *Moment) SkipCheck() { m.checked = true }

// ShortenTTLs makes Write subtract the moment's age from the TTL of each key, and leave out the keys that have expired. now is the wall
// clock. Write reads it for each key, since a merge may take hours.
func (m *Moment) ShortenTTLs(now func() time.Time) { m.now = now }

// MarkExpired makes Write keep the expired keys for which marks is true, with a TTL of 1 ms. They still count as expired.
func (m *Moment) MarkExpired(marks func(key []byte) bool) { m.marks = marks }

// Select makes Write leave out the keys for which selects is false. They do not count as expired either.
func (m *Moment) Select(selects func(key []byte) bool) { m.selects = selects }

// age returns by how much TTLs are shortened. A clock that is behind the archiver's lengthens none.
func (m *Moment) age() command.Millis {
	if m.now == nil {
		return 0
	}
	return command.Millis(max(m.now().Sub(m.Time), 0).Milliseconds())
}

// Write writes the moment as a backup. With a prefix, that has only the keys which begin with it. After an error the backup lacks its
// manifest, so that no restore takes it. Write cannot go around a damaged file once it has begun, so it calls Check unless the caller has.
// Errors: those of Check, and of w.
func (m *Moment) Write(ctx context.Context, w io.Writer, prefix string, progress Progress) (Contents, error) {
	if !m.checked {
		if _, err := m.Check(ctx, nil); err != nil {
			return Contents{}, err
		}
	}
	var h backupfile.Header
	err := m.archive.read(ctx, m.File, nil, func(r *reader) error {
		h = backupfile.Header{ID: r.Header.ID, Cluster: r.Header.Cluster, Keys: r.Header.Keys, Bytes: r.Header.Bytes, Level: r.Header.Level}
		h.Indexes = r.Header.Indexes
		return nil
	})
	if err != nil {
		return Contents{}, withoutFile(ctx, err)
	}
	if h.Prefix = []byte(prefix); prefix != "" {
		h.Keys, h.Bytes, h.Indexes = 0, 0, nil
	}
	highest, err := m.archive.highestOf(ctx, m.archive.files[m.index+1:])
	if err != nil {
		return Contents{}, err
	}
	var raise uint64
	h.Created, raise = m.archive.versionBase(m.Time)
	out, err := newBackupWriter(w, h, m.age)
	if err != nil {
		return Contents{}, err
	}
	out.selects, out.marks = m.selects, m.marks
	out.written.Indexes = len(h.Indexes)
	manifest, _, err := m.archive.merge(ctx, m.chain, progress, sink{out.add, out.flushIfDue})
	if err == nil {
		err = out.flush()
	}
	if err != nil {
		return Contents{}, err
	}
	if prefix != "" {
		manifest.Tokens = nil
	}
	return out.written, out.Close(max(highest, manifest.HighestVersion)+raise, manifest.Tokens)
}

// versionBase returns Created for the backup of a moment, and by how much to raise its highest version. A restore raises versions by the
// microseconds since Created. With those before it, every moment counts from the archive's start.
func (a *Archive) versionBase(moment time.Time) (created time.Time, raise uint64) {
	sinceStart := max(moment.Sub(a.label.Started), 0)
	return a.label.Started.Add(sinceStart), uint64(sinceStart.Microseconds())
}

// highestOf returns the highest version of the newest intact file among those after a moment, 0 if there is none. Clients may still hold
// the fencing tokens of that time. Damage there must not prevent the restore of an earlier moment.
func (a *Archive) highestOf(ctx context.Context, later []File) (uint64, error) {
	for _, file := range slices.Backward(later) {
		manifest, err := a.readManifest(ctx, file.named())
		if err == nil {
			return manifest.HighestVersion, nil
		}
		if !isDueToFiles(err) {
			return 0, withoutFile(ctx, err)
		}
	}
	return 0, nil
}

// readManifest verifies a file.
func (a *Archive) readManifest(ctx context.Context, f File) (manifest *backupfile.Manifest, err error) {
	err = a.read(ctx, f, nil, func(r *reader) error {
		err := r.verify()
		manifest = r.Manifest
		return err
	})
	return manifest, err
}

// backupWriter collects records into blocks.
type backupWriter struct {
	*backupfile.Writer
	prefix  []byte
	selects func(key []byte) bool // may be nil
	marks   func(key []byte) bool // may be nil
	age     func() command.Millis
	zstd    *backupfile.Compressor
	records []byte
	block   backupfile.Records // counts records
	flushed time.Time
	written Contents
}

func newBackupWriter(w io.Writer, h backupfile.Header, age func() command.Millis) (*backupWriter, error) {
	zstd, err := backupfile.NewCompressor()
	if err != nil {
		return nil, err
	}
	file, err := backupfile.NewWriter(w, h)
	return &backupWriter{Writer: file, prefix: h.Prefix, age: age, zstd: zstd, flushed: time.Now()}, err
}

func (w *backupWriter) add(r *command.RestoredRecord) error {
	switch it := r.Item; {
	case it != nil && bytes.HasPrefix(it.Key, w.prefix) && (w.selects == nil || w.selects(it.Key)):
		w.addItem(it)
	case r.Deleted != nil: // only in the step of a standby
		w.records = command.AppendDeletedKey(w.records, r.Deleted)
	case it == nil && len(w.prefix) == 0:
		w.records = command.AppendRestoredResponse(w.records, r.Response)
		w.block.Responses++
	}
	if len(w.records) < backupfile.BlockBytes {
		return nil
	}
	return w.flush()
}

func (w *backupWriter) addItem(it *command.RestoredItem) {
	expired := false
	if it.TTL > 0 {
		age := w.age()
		expired = it.TTL <= age
		it.TTL -= min(age, it.TTL-1)
	}
	if expired {
		w.written.Expired++
	} else {
		w.written.add(it)
	}
	if expired && (w.marks == nil || !w.marks(it.Key)) {
		return
	}
	w.records = command.AppendRestoredItem(w.records, it)
	w.block.Keys++
	w.block.Bytes += uint64(len(it.Key) + len(it.Value))
}

func (w *backupWriter) flushIfDue() error {
	if time.Since(w.flushed) < flushEvery {
		return nil
	}
	return w.flush()
}

// flush writes a block, also an empty one.
func (w *backupWriter) flush() error {
	w.block.Compressed = w.zstd.Compress(w.records)
	err := w.Write(&w.block)
	w.records, w.block, w.flushed = w.records[:0], backupfile.Records{}, time.Now()
	return err
}
