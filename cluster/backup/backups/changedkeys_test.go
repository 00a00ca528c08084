package backups

import (
	"bytes"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/layout"
)

// stepLog has the keys of each entry, from 1. It reads so many entries at once.
type stepLog struct {
	entries [][]string
	step    uint64
}

// CheckNames implements ChangeLog.
func (*stepLog) CheckNames(ring.PartitionID, uint64) error { return nil }

// Names implements ChangeLog.
func (l *stepLog) Names(_ ring.PartitionID, after, upTo uint64, _ int) (keys [][]byte, through uint64, err error) {
	through = min(after+l.step, upTo)
	for _, entry := range l.entries[after:through] {
		for _, key := range entry {
			keys = append(keys, []byte(key))
		}
	}
	return keys, through, nil
}

// A block is asked for again, after the log has lost the values. Its piece then ends later, and has a key before the block's first one.
func TestRepeatedBlockOfChangesMissesNoKey(t *testing.T) {
	large := "z" + strings.Repeat(".", pieceBytes) // ends a piece
	log := &stepLog{entries: [][]string{{"k1", "k2", "k3", large}, {"changed later"}}, step: 1}
	part := viewPart{meta: layout.Meta{Applied: 2}, reader: viewOfKeys(t), since: new(backupfile.PartitionPosition)}
	read := func(from backupPosition) (next backupPosition, records []byte, done bool) {
		var out openBlock
		done, err := part.readChanged(log, &from, &out)
		if err != nil {
			t.Fatal(err)
		}
		return from, out.records, done
	}
	from, all, _ := read(backupPosition{})
	if string(from.Key) != "k3" {
		t.Fatalf("the first block ends before %q", from.Key)
	}
	read(from) // its answer is lost
	log.step = 2
	read(from) // this one too
	for done := false; !done; {
		var records []byte
		from, records, done = read(from)
		all = append(all, records...)
	}
	for _, key := range []string{"k1", "k2", "k3", large, "changed later"} {
		if !bytes.Contains(all, []byte(key)) {
			t.Errorf("%.20s is missing", key)
		}
	}
}
