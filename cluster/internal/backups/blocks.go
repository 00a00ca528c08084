package backups

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/cluster/backup"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// reader returns the view of a partition in which the settled transactions have committed.
func (v *backupView) reader(l *worker.Led, settled []backup.Settled) (engine.Reader, error) {
	if r := v.settled[l.Partition]; r != nil {
		return r, nil
	}
	r, err := backup.Apply(v.view, l.Partition, l.Clock, settled)
	if err == nil {
		v.settled[l.Partition] = r
	}
	return r, err
}

// read returns a block of records, and where the next one begins.
func (b *Views) read(ctx context.Context, v *backupView, r *Request) ([]byte, error) {
	from := &r.From
	i := slices.IndexFunc(v.led, func(l worker.Led) bool { return l.Partition == from.Partition })
	if i < 0 {
		return nil, errNoView
	}
	led := &v.led[i]
	reader, err := v.reader(led, r.Settled)
	if err != nil {
		return nil, err
	}
	out := backupBlock{}
	var records []byte
	if from.Responses {
		records, err = b.readResponses(ctx, reader, led, from, &out)
	} else {
		records, err = readItems(reader, led, from, &out)
		if err == nil {
			err = v.count(reader, from, &out)
		}
	}
	if err == nil && len(records) > 0 {
		out.Compressed = v.zstd.Compress(records)
	}
	return out.append(nil), err
}

// forwardOnly makes a view of what Apply returned. A backup never scans in reverse.
type forwardOnly struct{ engine.Reader }

// ScanReverse implements engine.View.
func (forwardOnly) ScanReverse(_, _ []byte, _ func(key, value []byte) (bool, error)) error {
	return errors.ErrUnsupported
}

// Close implements engine.View. The view below is closed by its owner.
func (forwardOnly) Close() {}

func readItems(r engine.Reader, led *worker.Led, from *backupPosition, out *backupBlock) (records []byte, err error) {
	items, next, err := storage.Scan(forwardOnly{r}, led.Partition, storage.ScanOptions{Start: from.Key, End: from.End, MaxBytes: backupfile.BlockBytes})
	for _, it := range items {
		item := command.RestoredItem{Key: it.Key, Value: it.Value, ContentType: it.ContentType, Version: it.Version}
		if it.ExpiresAt > 0 {
			item.TTL = timeLeft(it.ExpiresAt, led.Clock)
		}
		records = command.AppendRestoredItem(records, &item)
		out.Keys++
		out.Bytes += uint64(len(it.Key) + len(it.Value))
	}
	out.next = next
	return records, err
}

// keyCount counts the keys of a partition that a backup has read.
type keyCount struct {
	next        []byte // where the next block must begin to be counted
	keys, bytes uint64
	complete    bool
}

// count counts a block, unless it was read before. If the blocks so far cover the whole partition, it compares them with the partition's
// own counts: a scan that misses keys must not become a valid backup. A repeated read gets the same verdict. Nothing counts the keys of a
// prefix.
func (v *backupView) count(r engine.Reader, from *backupPosition, block *backupBlock) error {
	c := v.counted[from.Partition]
	if from.End == nil && !c.complete && bytes.Equal(from.Key, c.next) {
		c = keyCount{block.next, c.keys + block.Keys, c.bytes + block.Bytes, block.next == nil}
		v.counted[from.Partition] = c
	}
	if !c.complete {
		return nil
	}
	m, err := layout.ReadMeta(r, from.Partition)
	if err != nil {
		return err
	}
	if keys, size := m.Live(); keys != c.keys || size != c.bytes {
		return engine.Corruptf("partition %d: read %d keys of %d bytes, the bookkeeping says %d of %d", from.Partition, c.keys, c.bytes, keys, size)
	}
	return nil
}

// readResponses reads idempotency keys. If the response of a transaction was not stored yet, the live cluster has it soon.
func (b *Views) readResponses(ctx context.Context, r engine.Reader, led *worker.Led, from *backupPosition, out *backupBlock) (records []byte, err error) {
	found, next, err := storage.ScanResponses(r, led.Partition, from.Hash, backupfile.BlockBytes)
	for i := range found {
		f := &found[i]
		if len(f.Response) == 0 {
			if f.Response, err = b.awaitResponse(ctx, led.Partition, &f.IdempotencyKey); err != nil {
				return nil, err
			}
		}
		f.TTL = timeLeft(f.TTL, led.Clock)
		records = command.AppendRestoredResponse(records, f)
		out.Responses++
	}
	out.next = next
	return records, err
}

func timeLeft(expiresAt, clock command.Millis) command.Millis {
	if expiresAt <= clock {
		return 1
	}
	return expiresAt - clock
}

func (b *Views) awaitResponse(ctx context.Context, p ring.PartitionID, key *command.IdempotencyKey) ([]byte, error) {
	for {
		response, err := b.cfg.Txns.StoredAnswer(ctx, p, key)
		if err != nil || len(response) > 0 {
			return response, err
		}
		if !routine.Sleep(ctx, router.MaxPause) {
			return nil, context.Cause(ctx)
		}
	}
}

// backupBlock is the answer to stepRead.
type backupBlock struct {
	backupfile.Records
	next []byte // nil: none
}

func (k *backupBlock) append(dst []byte) []byte {
	dst = codec.AppendUvarints(dst, k.Keys, k.Bytes, k.Responses)
	return append(codec.AppendBytes(dst, k.next), k.Compressed...)
}

func decodeBackupBlock(b []byte) (k backupBlock, err error) {
	d := codec.NewDecoder(b)
	k.Keys, k.Bytes, k.Responses = d.Uvarint(), d.Uvarint(), d.Uvarint()
	if next := d.Bytes(); len(next) > 0 {
		k.next = next
	}
	k.Compressed = d.Rest
	if d.Err != nil {
		return k, router.ErrMalformed
	}
	return k, nil
}
