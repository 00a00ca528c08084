package backups

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// ChangeLog has the recent changes of this node's replicas. changelog.Log documents the methods.
type ChangeLog interface {
	CheckNames(p ring.PartitionID, after uint64) error
	Names(p ring.PartitionID, after, upTo uint64, maxBytes int) (keys [][]byte, through uint64, err error)
}

const (
	logReadBytes = 256 << 10 // of the change log that are in memory at a time
	pieceBytes   = 1 << 20   // about the memory of a piece
	nameOverhead = 48        // of a key in a piece
)

// piece has the keys that the entries in (after, through] of a partition have changed. Surplus keys do no harm, because all values
// come from the view. A key may be in several pieces.
type piece struct {
	after, through uint64
	keys           []string // ascending
}

// readPiece returns the piece that follows an index. The last one also has the keys that the log does not name (A2).
func (p *viewPart) readPiece(log ChangeLog, after uint64) (*piece, error) {
	names, size, through := make(map[string]bool), 0, after
	add := func(key []byte) {
		if !names[string(key)] {
			names[string(key)], size = true, size+len(key)+nameOverhead
		}
	}
	for through < p.meta.Applied && size < pieceBytes {
		keys, next, err := log.Names(p.Partition, through, p.meta.Applied, logReadBytes)
		if err == nil && next <= through {
			err = errors.New("it ends before the view")
		}
		if err != nil {
			return nil, fmt.Errorf("read the change log: %w", err)
		}
		for _, key := range keys {
			add(key)
		}
		through = next
	}
	if through >= p.meta.Applied {
		for _, key := range p.settledKeys {
			add(key)
		}
		if err := p.eachDeferred(add); err != nil {
			return nil, err
		}
	}
	return &piece{after, through, slices.Sorted(maps.Keys(names))}, nil
}

// eachDeferred visits the keys whose expiry a lock defers. An earlier cut may have settled the lock and let them expire, while the live
// partition has kept them for another transaction.
func (p *viewPart) eachDeferred(visit func(key []byte)) error {
	start, end := layout.BucketRange(p.Partition, layout.BucketDeferred)
	return p.reader.Scan(start, end, true, func(k, _ []byte) (bool, error) {
		visit(k[layout.PrefixBytes:])
		return true, nil
	})
}

// readChanged adds changed keys to a block as the settled view has them. It moves from past them, and reports whether that is the end.
func (p *viewPart) readChanged(log ChangeLog, from *backupPosition, out *openBlock) (done bool, err error) {
	from.After = max(from.After, p.since.Applied)
	if p.piece == nil || p.piece.after != from.After {
		if p.piece, err = p.readPiece(log, from.After); err != nil {
			return false, err
		}
	}
	// A request that is repeated reads its piece again. If the log has only names left by then, the piece may end later, and have new keys
	// before from.Key.
	if from.Through != 0 && from.Through != p.piece.through {
		from.Key = nil
	}
	first, _ := slices.BinarySearch(p.piece.keys, string(from.Key))
	for _, name := range p.piece.keys[first:] {
		key := []byte(name)
		if out.full() {
			from.Key, from.Through = key, p.piece.through
			return false, nil
		}
		switch it, err := storage.Get(p.reader, p.Partition, key); {
		case errors.Is(err, engine.ErrNotFound):
			out.records = command.AppendDeletedKey(out.records, key)
		case err != nil:
			return false, err
		default:
			out.addItem(key, &it, p.Clock)
		}
	}
	from.After, from.Through, from.Key, p.piece = p.piece.through, 0, nil, nil
	return from.After >= p.meta.Applied, nil
}

// unchanged reports whether the partition is as it was at the earlier cut. Without transactions in doubt that cut has settled none.
func (p *viewPart) unchanged() bool {
	return p.since != nil && p.since.Applied == p.meta.Applied && p.Decided == p.meta.Applied
}
