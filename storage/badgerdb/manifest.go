package badgerdb

import (
	"encoding/binary"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"google.golang.org/protobuf/proto"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/storage/datasync"
)

const (
	manifestName  = badger.ManifestFilename
	manifestMagic = "Bdgr\x00\x00\x00\x08" // format 8 of Badger
)

// writeManifest replaces the manifest by one with a single record, which lists all tables. A crash leaves the old or the new one.
func writeManifest(dir string, l *levels) error {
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
	return datasync.ReplaceFile(filepath.Join(dir, manifestName), append(b, changes...))
}

// readManifest returns the levels of the tables in the manifest, by their IDs.
func readManifest(dir string) (map[uint64]int, error) {
	path := filepath.Join(dir, manifestName)
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if err := checkManifest(path, b); err != nil {
		return nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	m, _, err := badger.ReplayManifestFile(f, 0, badger.DefaultOptions(""))
	if err != nil || len(m.Levels) > lastLevel+1 {
		return nil, &CorruptError{Path: path, Reason: "not a manifest", Err: err}
	}
	listed := make(map[uint64]int, len(m.Tables))
	for id, t := range m.Tables {
		listed[id] = int(t.Level)
	}
	return listed, nil
}

// checkManifest checks the end of a manifest: [magic 8 bytes], then ([length u32 BE][CRC-32C u32 BE][changes])….
//
// If a length exceeds the file, Badger assumes a torn record, cuts it off, and deletes the tables that the rest does not list.
// But the length itself may be damaged. So the record counts as torn only if no shorter length matches the checksum and no
// intact record follows. Badger checks the other records.
func checkManifest(path string, b []byte) error {
	const head = 8
	at := head
	for at+head <= len(b) {
		n := int(binary.BigEndian.Uint32(b[at:]))
		if n > len(b)-at-head {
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
