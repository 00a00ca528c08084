package backups

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// openBlock is a block while its records are read.
type openBlock struct {
	backupBlock
	records    []byte
	unanswered []unanswered
}

// unanswered is an idempotency key whose response the view does not have.
type unanswered struct {
	partition ring.PartitionID
	command.RestoredResponse
}

// room returns how many more bytes the block takes. It is at least 1, because 0 means no limit to a scan.
func (o *openBlock) room() int { return max(backupfile.BlockBytes-len(o.records), 1) }

func (o *openBlock) full() bool { return len(o.records) >= backupfile.BlockBytes }

func (o *openBlock) addItem(key []byte, it *storage.Item, clock command.Millis) {
	item := command.RestoredItem{Key: key, Value: it.Value, ContentType: it.ContentType, Version: it.Version}
	if it.ExpiresAt > 0 {
		item.TTL = timeLeft(it.ExpiresAt, clock)
	}
	o.records = command.AppendRestoredItem(o.records, &item)
	o.Keys++
	o.Bytes += uint64(len(key) + len(it.Value))
}

// readBlock executes stepBlock: it fills a block from as many partitions as that takes (A6).
func (b *Views) readBlock(ctx context.Context, v *backupView, from backupPosition, last ring.PartitionID) ([]byte, error) {
	i, ok := v.index(from.Partition)
	if !ok || v.parts[i].reader == nil {
		return nil, errNoView
	}
	var out openBlock
	for {
		done, err := b.readPart(v, &v.parts[i], &from, &out)
		if err != nil {
			return nil, b.noteDamage(from.Partition, err)
		}
		if done {
			if i++; i == len(v.parts) || v.parts[i].Partition > last {
				return b.closeBlock(ctx, v, &out)
			}
			from = backupPosition{Partition: v.parts[i].Partition}
		}
		if !done || out.full() {
			if out.next, err = json.Marshal(&from); err != nil {
				return nil, err
			}
			return b.closeBlock(ctx, v, &out)
		}
	}
}

// readRun executes stepRun. Long values make blocks larger, so it also stops at the bytes of as many usual ones.
func (b *Views) readRun(ctx context.Context, v *backupView, r Request) (run []byte, err error) {
	for range r.Blocks {
		answer, err := b.readBlock(ctx, v, r.From, r.Last)
		if err != nil {
			return nil, err
		}
		run = codec.AppendBytes(run, answer)
		block, err := decodeBackupBlock(answer)
		if err != nil || block.next == nil || len(run) >= r.Blocks*backupfile.BlockBytes {
			return run, err
		}
		if r.From, err = router.DecodeJSON[backupPosition](block.next); err != nil {
			return nil, err
		}
	}
	return run, nil
}

// readPart adds records of one partition to a block. It moves from past them, and reports whether that is the end of the partition.
func (b *Views) readPart(v *backupView, part *viewPart, from *backupPosition, out *openBlock) (done bool, err error) {
	switch {
	case part.unchanged():
		return true, nil
	case from.Responses:
	case part.since != nil:
		from.Responses, err = part.readChanged(b.cfg.Changes, from, out)
	default:
		if from.Key == nil {
			from.Key, from.End = v.prefix, storage.PastFolder(v.prefix, false)
		}
		from.Key, err = part.readItems(from, out)
		from.Responses = from.Key == nil
	}
	if err != nil || !from.Responses || len(v.prefix) > 0 {
		return from.Responses, err
	}
	from.Hash, err = part.readResponses(from.Hash, out)
	return from.Hash == nil, err
}

// closeBlock completes a block and encodes it. If the response of a transaction was not stored yet, the live cluster has it soon.
func (b *Views) closeBlock(ctx context.Context, v *backupView, out *openBlock) ([]byte, error) {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxLiveReads)
	for i := range out.unanswered {
		g.Go(func() error { return b.awaitResponse(ctx, &out.unanswered[i]) })
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	for i := range out.unanswered {
		out.records = command.AppendRestoredResponse(out.records, &out.unanswered[i].RestoredResponse)
	}
	if len(out.records) > 0 {
		out.Compressed = v.zstd.Compress(out.records)
	}
	return out.append(nil), nil
}

// forwardOnly makes a view of what Apply returned. A backup never scans in reverse.
type forwardOnly struct{ engine.Reader }

// ScanReverse implements engine.View.
func (forwardOnly) ScanReverse(_, _ []byte, _ func(key, value []byte) (bool, error)) error {
	return errors.ErrUnsupported
}

// Close implements engine.View. The view below is closed by its owner.
func (forwardOnly) Close() {}

// readItems adds keys to a block, and returns the next one, nil at the end.
func (p *viewPart) readItems(from *backupPosition, out *openBlock) (next []byte, err error) {
	items, next, err := storage.Scan(forwardOnly{p.reader}, p.Partition, storage.ScanOptions{Start: from.Key, End: from.End, MaxBytes: out.room()})
	if err != nil {
		return nil, err
	}
	before := out.Bytes
	for i := range items {
		out.addItem(items[i].Key, &items[i], p.Clock)
	}
	return next, p.count(from, next, uint64(len(items)), out.Bytes-before)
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
func (p *viewPart) count(from *backupPosition, next []byte, keys, size uint64) error {
	c := &p.counted
	if from.End == nil && !c.complete && bytes.Equal(from.Key, c.next) {
		*c = keyCount{next, c.keys + keys, c.bytes + size, next == nil}
	}
	if !c.complete {
		return nil
	}
	m, err := layout.ReadMeta(p.reader, p.Partition)
	if err != nil {
		return err
	}
	if keys, size := m.Live(); keys != c.keys || size != c.bytes {
		return engine.Corruptf("partition %d: read %d keys of %d bytes, the bookkeeping says %d of %d", from.Partition, c.keys, c.bytes, keys, size)
	}
	return nil
}

// readResponses adds idempotency keys to a block: all, or those since the earlier cut (A3). It returns where the next ones begin, nil at
// the end.
func (p *viewPart) readResponses(from []byte, out *openBlock) (next []byte, err error) {
	var found []command.RestoredResponse
	if p.since == nil {
		found, next, err = storage.ScanResponses(p.reader, p.Partition, from, out.room())
	} else {
		found, next, err = storage.ScanResponsesSince(p.reader, p.Partition, p.since.AppliedClock, from, out.room())
	}
	for i := range found {
		f := &found[i]
		if f.TTL = timeLeft(f.TTL, p.Clock); len(f.Response) == 0 {
			out.unanswered = append(out.unanswered, unanswered{p.Partition, *f})
		} else {
			out.records = command.AppendRestoredResponse(out.records, f)
		}
		out.Responses++
	}
	return next, err
}

func timeLeft(expiresAt, clock command.Millis) command.Millis {
	if expiresAt <= clock {
		return 1
	}
	return expiresAt - clock
}

func (b *Views) awaitResponse(ctx context.Context, u *unanswered) (err error) {
	for wait := firstPoll; ; wait = nextPoll(wait) {
		if u.Response, err = b.cfg.Txns.StoredAnswer(ctx, u.partition, &u.IdempotencyKey); err != nil || len(u.Response) > 0 {
			return err
		}
		if !routine.Sleep(ctx, wait) {
			return context.Cause(ctx)
		}
	}
}

// backupBlock is the answer to stepRead and stepBlock.
type backupBlock struct {
	backupfile.Records
	next []byte // nil: none. A key or a hash after stepRead, a backupPosition as JSON after stepBlock
}

func (k *backupBlock) append(dst []byte) []byte {
	dst = codec.AppendUvarints(dst, k.Keys, k.Bytes, k.Responses)
	return append(codec.AppendBytes(dst, k.next), k.Compressed...)
}

// decodeBlocks returns the blocks in the answer to a step, at least one.
func decodeBlocks(step backupStep, answer []byte) (blocks []backupBlock, err error) {
	if step != stepRun {
		block, err := decodeBackupBlock(answer)
		return []backupBlock{block}, err
	}
	for d := codec.NewDecoder(answer); len(blocks) == 0 || len(d.Rest) > 0; {
		block, err := decodeBackupBlock(d.Bytes()) // empty after an error, which is malformed too
		if err != nil {
			return nil, err
		}
		blocks = append(blocks, block)
	}
	return blocks, nil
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
