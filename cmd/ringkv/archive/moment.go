package archive

import (
	"bytes"
	"context"
	"io"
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
	checked  bool // Write need not call Check

	selects func(key []byte) bool // nil selects all keys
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

// Select makes Write leave out the keys for which selects is false.
func (m *Moment) Select(selects func(key []byte) bool) { m.selects = selects }

// Write writes the moment as a backup. With a prefix, that has only the keys which begin with it. It lacks the access tokens that
// the archive's newest file lacks. After an error the backup lacks its manifest, so that no restore takes it.
//
// Write cannot go around a damaged file once it has begun, so it calls Check unless the caller has.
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
	// After Check, an earlier file may stand in for the one that was selected. That one then counts among the later files.
	later, err := m.archive.hindsightOf(ctx, m.archive.files[m.archive.indexOf(m.Name)+1:])
	if err != nil {
		return Contents{}, err
	}
	h.Created = m.Time
	out, err := newBackupWriter(w, h)
	if err != nil {
		return Contents{}, err
	}
	out.selects = m.selects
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
	tokens := later.tokens(manifest)
	out.written.RevokedTokens = len(manifest.Tokens) - len(tokens)
	out.written.TokensInDoubt = len(tokens) > 0 && later.damaged > 0
	return out.written, out.Close(m.archive.raise(later.highest(manifest), m.Time), tokens)
}

// raise returns the highest version for the backup of a moment. A restore that does not begin at the clock's microseconds raises versions
// by those since Created. With those before it, every moment counts from the archive's start.
//
// The versions of a restored cluster have begun at the clock. Raising those could put them ahead of it, and the next restore of an
// older backup would then begin lower.
func (a *Archive) raise(highest uint64, moment time.Time) uint64 {
	if clock := uint64(max(moment.UnixMicro(), 0)); clock/2 < highest && highest < clock {
		return highest
	}
	return highest + uint64(max(moment.Sub(a.label.Started), 0).Microseconds())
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
	zstd    *backupfile.Compressor
	records []byte
	block   backupfile.Records // counts records
	flushed time.Time
	written Contents
}

func newBackupWriter(w io.Writer, h backupfile.Header) (*backupWriter, error) {
	zstd, err := backupfile.NewCompressor()
	if err != nil {
		return nil, err
	}
	file, err := backupfile.NewWriter(w, h)
	return &backupWriter{Writer: file, prefix: h.Prefix, zstd: zstd, flushed: time.Now()}, err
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
	w.written.add(it)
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
