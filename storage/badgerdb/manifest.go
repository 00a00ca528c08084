package badgerdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/pb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/ringkv/ringkv/internal/codec"
)

// The manifest is [magic], then ([length u32 BE][CRC-32C u32 BE][changes])…. Its first record lists all tables, and is never torn.
const (
	manifestName  = badger.ManifestFilename
	manifestMagic = "Bdgr\x00\x00\x00\x08" // format 8 of Badger
	// recordHeadBytes is the size of the length and the checksum of a record.
	recordHeadBytes = 8
	// summaryField is the field of a change that has the table's summary. Badger ignores it, and drops it when it rewrites the manifest.
	summaryField = 1000
	// leastAppendedBytes is how much is appended to a small manifest before it is rewritten. A large one doubles first.
	leastAppendedBytes = 64 << 10
)

// listing is what the manifest says of a table. If the manifest has no summary, only the field compressed of that is set.
type listing struct {
	level int
	summary
}

// manifestWriter stores edits. Badger's own writer is not exported.
type manifestWriter struct {
	fs          fileSystem
	path        string
	size, limit int // records are appended while size is below limit
	// closed is set if the state file may say that the engine is closed. A torn record would then count as damage, so none is appended.
	closed bool
}

func newManifestWriter(fs fileSystem, dir string) *manifestWriter {
	return &manifestWriter{fs: fs, path: filepath.Join(dir, manifestName)}
}

// write stores an edit durably. next are the levels after it. A crash leaves the manifest with the edit or without.
func (w *manifestWriter) write(e edit, next *levels, in format) error {
	if w.size >= w.limit || w.closed {
		return w.rewrite(next, in)
	}
	var changes []*pb.ManifestChange
	for _, t := range e.remove {
		changes = append(changes, &pb.ManifestChange{Id: t.id, Op: pb.ManifestChange_DELETE})
	}
	for _, t := range e.add {
		changes = append(changes, creation(t, e.level, in))
	}
	record, err := appendRecord(nil, changes)
	if err != nil || len(changes) == 0 {
		return err
	}
	f, err := w.fs.Open(w.path)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(record, int64(w.size)); err == nil {
		err = f.Sync()
	}
	w.size += len(record)
	return errors.Join(err, f.Close())
}

// rewrite replaces the manifest by one with a single record. Older builds get no other: they take some torn records for damage.
func (w *manifestWriter) rewrite(l *levels, in format) error {
	changes := make([]*pb.ManifestChange, 0, l.len())
	for level, tables := range l.tables {
		for _, t := range tables {
			changes = append(changes, creation(t, level, in))
		}
	}
	b, err := appendRecord([]byte(manifestMagic), changes)
	if err != nil {
		return err
	}
	w.limit = 0 // after an error it is unknown which file a record would be appended to
	if err := replaceFile(w.fs, w.path, b); err != nil {
		return err
	}
	if in.upgraded {
		w.size, w.limit = len(b), len(b)+max(len(b), leastAppendedBytes)
	}
	return nil
}

func appendRecord(dst []byte, changes []*pb.ManifestChange) ([]byte, error) {
	b, err := proto.Marshal(&pb.ManifestChangeSet{Changes: changes})
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(b)))
	dst = binary.BigEndian.AppendUint32(dst, codec.Checksum(b))
	return append(dst, b...), err
}

func creation(t *tableFile, level int, in format) *pb.ManifestChange {
	c := &pb.ManifestChange{Id: t.id, Op: pb.ManifestChange_CREATE, Level: uint32(level)}
	if t.compressed {
		c.Compression = uint32(options.Snappy)
	}
	if in.upgraded && t.complete() {
		b := codec.AppendUvarints(nil, t.maxVersion, uint64(t.fileBytes), uint64(t.plainBytes), uint64(t.staleBytes), uint64(t.keys))
		b = codec.AppendBytes(codec.AppendBytes(b, t.smallest), t.biggest)
		if in.narrow && len(t.prefixes) > 0 {
			b = codec.AppendBytes(b, t.prefixes)
		}
		c.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, summaryField, protowire.BytesType), b))
	}
	return c
}

// decodeSummary returns false if the fields of a change that Badger does not know are not a summary.
func decodeSummary(fields []byte) (s summary, ok bool) {
	if len(fields) == 0 {
		return s, true
	}
	rest, ok := bytes.CutPrefix(fields, protowire.AppendTag(nil, summaryField, protowire.BytesType))
	b, n := protowire.ConsumeBytes(rest)
	d := codec.NewDecoder(b)
	s = summary{maxVersion: d.Uvarint(), fileBytes: int64(d.Uint32()), plainBytes: int64(d.Uint32()), staleBytes: int(d.Uint32())}
	s.keys, s.smallest, s.biggest = int(d.Uint32()), d.Bytes(), d.Bytes()
	if len(d.Rest) > 0 {
		s.prefixes = d.Bytes()
	}
	return s, ok && n == len(rest) && d.Finish() == nil && len(s.smallest) > timestampBytes && len(s.biggest) > timestampBytes
}

// manifest is what readManifest has found.
type manifest struct {
	listed map[uint64]listing // by the IDs of the tables
	intact []byte             // the file without a torn record at its end
}

// readManifest applies the records of the manifest. Badger's function for that takes only an os.File. st is the state of the directory.
func readManifest(fs fileSystem, dir string, st state) (manifest, error) {
	path := filepath.Join(dir, manifestName)
	b, err := fs.ReadFile(path)
	if err != nil {
		return manifest{}, err
	}
	if !bytes.HasPrefix(b, []byte(manifestMagic)) {
		return manifest{}, corrupt(path, 0, "not a manifest: unknown format")
	}
	listed, at := make(map[uint64]listing), len(manifestMagic)
	for at < len(b) {
		changes, ok := recordAt(b[at:])
		if !ok || len(changes) == 0 && at > len(manifestMagic) && st.upgraded { // zeros pass for an empty record
			break
		}
		if err := applyChanges(listed, changes, st.upgraded); errors.Is(err, errors.ErrUnsupported) {
			return manifest{}, fmt.Errorf("%s: %w: another program has rewritten the tables, and ringkv cannot read them. It has changed "+
				"nothing: keep the directory, and have that program write them again without compression and encryption", path, err)
		} else if err != nil {
			return manifest{}, &CorruptError{Path: path, Offset: int64(at), Reason: "not a manifest", Err: err}
		}
		at += recordHeadBytes + len(changes)
	}
	if reason := whyNotTorn(b, at, st); reason != "" {
		return manifest{}, corrupt(path, int64(at), "%s", reason)
	}
	return manifest{listed, b[:at]}, nil
}

func applyChanges(listed map[uint64]listing, changes []byte, upgraded bool) error {
	var set pb.ManifestChangeSet
	if err := proto.Unmarshal(changes, &set); err != nil {
		return err
	}
	if len(set.ProtoReflect().GetUnknown()) > 0 {
		return fmt.Errorf("%w: a record has unknown fields", errors.ErrUnsupported)
	}
	for _, c := range set.Changes {
		s, known := decodeSummary(c.ProtoReflect().GetUnknown())
		s.compressed = c.Compression != 0
		switch _, exists := listed[c.Id]; {
		case s.compressed && (!upgraded || c.Compression != uint32(options.Snappy)):
			return fmt.Errorf("%w: table %d is compressed", errors.ErrUnsupported, c.Id)
		case c.KeyId != 0, c.EncryptionAlgo != 0:
			return fmt.Errorf("%w: table %d is encrypted", errors.ErrUnsupported, c.Id)
		case !known:
			return fmt.Errorf("%w: table %d has unknown options", errors.ErrUnsupported, c.Id)
		case c.Op == pb.ManifestChange_DELETE:
			delete(listed, c.Id)
		case c.Op == pb.ManifestChange_CREATE && !exists && c.Level <= lastLevel:
			listed[c.Id] = listing{int(c.Level), s}
		default:
			return fmt.Errorf("invalid change of table %d", c.Id)
		}
	}
	return nil
}

// whyNotTorn returns why a crash cannot have left what follows the intact records of a manifest, or "".
//
// If a length exceeds the file, Badger assumes a torn record, cuts it off, and deletes the tables that the rest does not list. But the
// length itself may be damaged. So a record counts as torn only if no shorter length matches the checksum and no intact record follows.
// After the upgrade that one must end the file: a summary has keys of callers, which may look like a record.
func whyNotTorn(b []byte, at int, st state) string {
	switch {
	case at == len(b):
		return ""
	case at == len(manifestMagic):
		return "the list of all tables is damaged"
	case st.upgraded && st.phase == phaseClosed:
		return "bad record, although the engine was closed"
	case len(b)-at < recordHeadBytes:
		return ""
	}
	length, want, rest := int64(binary.BigEndian.Uint32(b[at:])), binary.BigEndian.Uint32(b[at+4:]), b[at+recordHeadBytes:]
	if !st.upgraded && (length <= int64(len(rest)) || length > int64(len(b))) { // Badger refuses these too
		return "wrong checksum or length of a record"
	}
	var sum uint32
	for n := range rest {
		if sum = codec.UpdateChecksum(sum, rest[n:n+1]); sum == want && !st.upgraded {
			return "damaged length of a record"
		}
		if changes, ok := recordAt(rest[n:]); ok && len(changes) > 0 && (!st.upgraded || n+recordHeadBytes+len(changes) == len(rest)) {
			return "bad record with intact ones after it"
		}
	}
	return ""
}

// recordAt returns the changes of the record with which b begins, or false if that is not intact.
func recordAt(b []byte) (changes []byte, ok bool) {
	if len(b) < recordHeadBytes || int64(binary.BigEndian.Uint32(b)) > int64(len(b)-recordHeadBytes) {
		return nil, false
	}
	changes = b[recordHeadBytes:][:binary.BigEndian.Uint32(b)]
	return changes, codec.Checksum(changes) == binary.BigEndian.Uint32(b[4:])
}
