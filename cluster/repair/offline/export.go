package offline

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// exporter writes the contents of replicas to a backup.
type exporter struct {
	w           *backupfile.Writer
	zstd        *backupfile.Compressor
	keys, bytes uint64
	omitted     int     // idempotency keys without a response
	doubts      []doubt // about items that could not be read
}

func (x *exporter) write(records []byte, r backupfile.Records) error {
	if len(records) == 0 {
		return nil
	}
	x.keys, x.bytes = x.keys+r.Keys, x.bytes+r.Bytes
	r.Compressed = x.zstd.Compress(records)
	return x.w.Write(&r)
}

// partition writes the keys and idempotency keys of a replica.
func (x *exporter) partition(ctx context.Context, m *member) (err error) {
	view := m.node.Engine.View()
	defer view.Close()
	clock, leftOut := m.meta().Clock, doubt{partition: m.id}
	readable := readableItems{view, m.id, func(key []byte) { leftOut.keys = append(leftOut.keys, engine.OnlyKey(bytes.Clone(key))) }}
	for from, more := []byte(nil), true; more; more = from != nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		next, err := x.items(view, m.id, clock, from)
		if errors.Is(err, engine.ErrCorrupt) {
			next, err = x.items(readable, m.id, clock, from)
		}
		if from = next; err != nil {
			return err
		}
	}
	if len(leftOut.keys) > 0 {
		x.doubts = append(x.doubts, leftOut)
	}
	for from, more := []byte(nil), true; more; more = from != nil {
		if from, err = x.responses(view, m.id, clock, from); err != nil {
			return err
		}
	}
	return nil
}

func (x *exporter) items(view engine.View, id ring.PartitionID, clock command.Millis, from []byte) (next []byte, err error) {
	items, next, err := storage.Scan(view, id, storage.ScanOptions{Start: from, MaxBytes: backupfile.BlockBytes})
	if err != nil {
		return nil, err
	}
	var (
		records []byte
		block   backupfile.Records
	)
	for i := range items {
		it := &items[i]
		records = command.AppendRestoredItem(records, &command.RestoredItem{
			Key: it.Key, Value: it.Value, ContentType: it.ContentType, Version: it.Version, TTL: left(it.ExpiresAt, clock),
		})
		block.Keys++
		block.Bytes += uint64(len(it.Key) + len(it.Value))
	}
	return next, x.write(records, block)
}

func (x *exporter) responses(view engine.View, id ring.PartitionID, clock command.Millis, from []byte) (next []byte, err error) {
	found, next, err := storage.ScanResponses(view, id, from, backupfile.BlockBytes)
	if last := len(found) - 1; errors.Is(err, engine.ErrCorrupt) && last >= 0 { // chunks of the last response are lost
		found[last].Response, next, err = nil, append(found[last].Hash[:], 0), nil
	}
	if errors.Is(err, engine.ErrCorrupt) {
		x.doubts = append(x.doubts, doubt{partition: id, responses: true})
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var (
		records []byte
		block   backupfile.Records
	)
	for i := range found {
		if len(found[i].Response) == 0 {
			x.omitted++
			continue
		}
		found[i].TTL = left(found[i].TTL, clock)
		records = command.AppendRestoredResponse(records, &found[i])
		block.Responses++
	}
	return next, x.write(records, block)
}

// left returns the rest of a TTL, at least 1, and 0 for no expiry.
func left(expiresAt, clock command.Millis) command.Millis {
	switch {
	case expiresAt == 0:
		return 0
	case expiresAt <= clock:
		return 1
	}
	return expiresAt - clock
}

// tokensOf returns the access tokens. It leaves out those whose revocation may be lost, and all of them if the replica is outdated.
func tokensOf(m *member, outdated bool) (tokens []backupfile.Token, leftOut int, err error) {
	view := m.node.Engine.View()
	defer view.Close()
	outdated = outdated || m.part == nil
	for from := []byte(meta.TokenPrefix); from != nil; {
		items, next, err := storage.Scan(view, ring.MetaPartition, storage.ScanOptions{Start: from, Limit: 1000})
		if err != nil {
			return nil, 0, err
		}
		for i := range items {
			hash, ok := strings.CutPrefix(string(items[i].Key), meta.TokenPrefix)
			if !ok {
				return tokens, leftOut, nil
			}
			if outdated || !m.sure(layout.AppendItemKey(nil, m.id, items[i].Key)) {
				leftOut++
				continue
			}
			ttl := left(items[i].ExpiresAt, m.meta().Clock)
			tokens = append(tokens, backupfile.Token{Hash: hash, Rights: json.RawMessage(items[i].Value), TTL: int64(ttl)})
		}
		from = next
	}
	return tokens, leftOut, nil
}

// indexesOf returns the definitions of the indexes, or nil if they are unknown. sure is false if a newer version of them may be lost.
func indexesOf(m *member) (_ []fieldindex.Definition, sure bool) {
	view := m.node.Engine.View()
	defer view.Close()
	key := []byte(fieldindex.MetaKey)
	sure = m.part != nil && m.sure(layout.AppendItemKey(nil, m.id, key))
	var set fieldindex.Set
	item, err := storage.Get(view, ring.MetaPartition, key)
	switch {
	case err == nil:
		set, err = fieldindex.DecodeSet(item.Value, uint64(item.Version))
	case errors.Is(err, engine.ErrNotFound) && sure:
		err = nil
	}
	if err != nil {
		return nil, false
	}
	return set.Definitions(), sure
}

// stateOf returns members and placement.
func stateOf(m *member) (*meta.State, error) {
	view := m.node.Engine.View()
	defer view.Close()
	item, err := storage.Get(view, ring.MetaPartition, []byte(meta.Key))
	if err != nil {
		return nil, err
	}
	return meta.Decode(item.Value)
}
