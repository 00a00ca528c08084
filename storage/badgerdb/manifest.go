package badgerdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"google.golang.org/protobuf/proto"

	"github.com/ringkv/ringkv/internal/codec"
)

const (
	manifestName  = badger.ManifestFilename
	manifestMagic = "Bdgr\x00\x00\x00\x08" // format 8 of Badger
	// recordHeadBytes is the size of the length and the checksum of a record.
	recordHeadBytes = 8
)

// writeManifest replaces the manifest by one with a single record, which lists all tables. A crash leaves the old or the new one.
func writeManifest(fs fileSystem, dir string, l *levels) error {
	var set pb.ManifestChangeSet
	for level, tables := range l.tables {
		for _, t := range tables {
			set.Changes = append(set.Changes, &pb.ManifestChange{Id: t.id, Op: pb.ManifestChange_CREATE, Level: uint32(level)})
		}
	}
	changes, err := proto.Marshal(&set)
	if err != nil {
		return err
	}
	b := binary.BigEndian.AppendUint32([]byte(manifestMagic), uint32(len(changes)))
	b = binary.BigEndian.AppendUint32(b, codec.Checksum(changes))
	return replaceFile(fs, filepath.Join(dir, manifestName), append(b, changes...))
}

// readManifest returns the levels of the tables in the manifest, by their IDs.
func readManifest(fs fileSystem, dir string) (map[uint64]int, error) {
	path := filepath.Join(dir, manifestName)
	b, err := fs.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if err := checkManifest(path, b); err != nil {
		return nil, err
	}
	listed, err := replayManifest(b)
	if errors.Is(err, errors.ErrUnsupported) {
		return nil, fmt.Errorf("%s: %w: another program has rewritten the tables, and ringkv cannot read them. It has changed nothing: "+
			"keep the directory, and have that program write them again without compression and encryption", path, err)
	}
	if err != nil {
		return nil, &CorruptError{Path: path, Reason: "not a manifest", Err: err}
	}
	return listed, nil
}

// replayManifest applies the records of a manifest, except for a torn one at its end. Badger's own function for that takes only an
// os.File. Like that one, it refuses a record that is longer than the whole file.
func replayManifest(b []byte) (map[uint64]int, error) {
	rest, ok := bytes.CutPrefix(b, []byte(manifestMagic))
	if !ok {
		return nil, errors.New("unknown format")
	}
	listed := make(map[uint64]int)
	for len(rest) >= recordHeadBytes {
		n := int64(binary.BigEndian.Uint32(rest))
		if n > int64(len(b)) {
			return nil, errors.New("a record is longer than the file")
		}
		if n > int64(len(rest)-recordHeadBytes) {
			break
		}
		changes := rest[recordHeadBytes:][:n]
		if codec.Checksum(changes) != binary.BigEndian.Uint32(rest[4:]) {
			return nil, errors.New("wrong checksum")
		}
		if err := applyChanges(listed, changes); err != nil {
			return nil, err
		}
		rest = rest[recordHeadBytes+n:]
	}
	return listed, nil
}

func applyChanges(listed map[uint64]int, changes []byte) error {
	var set pb.ManifestChangeSet
	if err := proto.Unmarshal(changes, &set); err != nil {
		return err
	}
	if len(set.ProtoReflect().GetUnknown()) > 0 {
		return fmt.Errorf("%w: a record has unknown fields", errors.ErrUnsupported)
	}
	for _, c := range set.Changes {
		switch _, exists := listed[c.Id]; {
		case c.Compression != 0:
			return fmt.Errorf("%w: table %d is compressed", errors.ErrUnsupported, c.Id)
		case c.KeyId != 0, c.EncryptionAlgo != 0:
			return fmt.Errorf("%w: table %d is encrypted", errors.ErrUnsupported, c.Id)
		case len(c.ProtoReflect().GetUnknown()) > 0:
			return fmt.Errorf("%w: table %d has unknown options", errors.ErrUnsupported, c.Id)
		case c.Op == pb.ManifestChange_DELETE:
			delete(listed, c.Id)
		case c.Op == pb.ManifestChange_CREATE && !exists && c.Level <= lastLevel:
			listed[c.Id] = int(c.Level)
		default:
			return fmt.Errorf("invalid change of table %d", c.Id)
		}
	}
	return nil
}

// checkManifest checks the end of a manifest: [magic 8 bytes], then ([length u32 BE][CRC-32C u32 BE][changes])….
//
// If a length exceeds the file, Badger assumes a torn record, cuts it off, and deletes the tables that the rest does not list.
// But the length itself may be damaged. So the record counts as torn only if no shorter length matches the checksum and no
// intact record follows. replayManifest checks the other records.
func checkManifest(path string, b []byte) error {
	const head = 8
	at := head
	for at+head <= len(b) {
		n := int(binary.BigEndian.Uint32(b[at:]))
		if n < 0 || n > len(b)-at-head { // an int may have 32 bits
			break
		}
		at += head + n
	}
	if at+head > len(b) {
		return nil
	}
	rest := b[at+head:]
	want := binary.BigEndian.Uint32(b[at+4:])
	for n := range rest {
		if codec.Checksum(rest[:n+1]) == want {
			return corrupt(path, int64(at), "damaged length of a record")
		}
		if recordAt(rest[n:]) {
			return corrupt(path, int64(at), "bad record with intact ones after it")
		}
	}
	return nil
}

// recordAt reports whether b begins with an intact manifest record.
func recordAt(b []byte) bool {
	if len(b) <= 8 {
		return false
	}
	n := int(binary.BigEndian.Uint32(b))
	return n > 0 && n <= len(b)-8 && codec.Checksum(b[8:8+n]) == binary.BigEndian.Uint32(b[4:])
}
