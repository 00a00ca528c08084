package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/backup"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/internal/keys"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

const (
	// holdLimit is how long a node may hold its proposals for a backup.
	holdLimit = 250 * time.Millisecond
	// maxViewIdle is how long the view of a backup stays open without a request. The coordinator gives up earlier.
	maxViewIdle = 90 * time.Second
)

// backupStep is what a coordinator asks for.
type backupStep string

const (
	stepHold    backupStep = "hold"   // first round → []worker.Led
	stepView    backupStep = "view"   // second round, for Led
	stepInDoubt backupStep = "doubt"  // → []viewedPartition
	stepStatus  backupStep = "status" // of Txns → []command.TxnStatus
	stepRead    backupStep = "read"   // a block from From on → backupBlock
	stepClose   backupStep = "close"
)

// backupRequest is a coordinator's request to a node, as JSON.
type backupRequest struct {
	ID      uint64
	Step    backupStep
	Led     []worker.Led     `json:",omitempty"`
	Txns    []participantTxn `json:",omitempty"`
	From    backupPosition
	Settled []backup.Settled `json:",omitempty"` // in the partition to read
}

type participantTxn struct {
	Partition ring.PartitionID
	Txn       command.TxnID
}

// viewedPartition describes a partition in a view.
type viewedPartition struct {
	Partition   ring.PartitionID
	Keys, Bytes uint64
	Revision    command.Version
	InDoubt     []*command.InDoubtTxn
}

// backupPosition is where a block begins: at a key of a partition, or, behind all keys, at an idempotency key.
type backupPosition struct {
	Partition ring.PartitionID
	Key, End  []byte // End: nil for no bound
	Responses bool
	Hash      []byte
}

// backupViews are the views that this node has opened for backups.
type backupViews struct {
	*localNode
	executor *executor.Executor
	txns     *keys.Txns
	usage    func() worker.DiskUsage
	corrupt  func(p ring.PartitionID, err error)

	mu   sync.Mutex // guards open
	open map[uint64]*backupView
}

// backupView is the view of one backup.
type backupView struct {
	led     []worker.Led
	used    chan struct{} // receives a token at every use
	closing context.CancelCauseFunc

	mu      sync.Mutex // guards what follows; held while the view is read
	view    engine.View
	zstd    *backupfile.Compressor
	err     error // why the view is closed
	settled map[ring.PartitionID]engine.Reader
	counted keyCount
}

var errNoView = errors.New("the node has no view for this backup any more")

func encodeJSON[T any](p ring.PartitionID, v T) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err) // the types of this file have no such values
	}
	return append(router.AppendPartition(make([]byte, 0, 2+len(b)), p), b...)
}

func decodeJSON[T any](b []byte) (v T, err error) {
	if json.Unmarshal(b, &v) != nil {
		err = router.ErrMalformed
	}
	return v, err
}

// handle executes a step on this node.
func (b *backupViews) handle(ctx context.Context, _ ring.PartitionID, r backupRequest) ([]byte, error) {
	if !b.isMember() {
		return nil, ErrNotMember
	}
	switch r.Step {
	case stepHold:
		return b.hold(ctx, r.ID)
	case stepView:
		return nil, b.openView(ctx, r.ID, r.Led)
	case stepClose:
		b.close(r.ID)
		return nil, nil
	}
	b.mu.Lock()
	v := b.open[r.ID]
	b.mu.Unlock()
	if v == nil {
		return nil, errNoView
	}
	v.touch()
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.err != nil {
		return nil, v.err
	}
	switch r.Step {
	case stepInDoubt:
		return v.describe()
	case stepStatus:
		return v.status(r.Txns)
	case stepRead:
		block, err := b.read(ctx, v, &r)
		if errors.Is(err, engine.ErrCorrupt) {
			b.corrupt(r.From.Partition, err)
		}
		return block, err
	}
	return nil, router.ErrMalformed
}

func (b *backupViews) hold(ctx context.Context, id uint64) ([]byte, error) {
	led, err := executor.Ask(ctx, b.executor, func(w *worker.Worker) []worker.Led {
		if led, ok := w.Hold(id, holdLimit); ok {
			return append([]worker.Led{}, led...)
		}
		return nil
	})
	if err == nil && led == nil {
		err = fmt.Errorf("%w: another backup begins", ErrOverloaded)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(led)
}

// openView confirms the leaderships, and opens a view that ends the hold.
func (b *backupViews) openView(ctx context.Context, id uint64, led []worker.Led) error {
	g, readCtx := errgroup.WithContext(ctx)
	for _, l := range led {
		g.Go(func() error { return b.executor.ConfirmTerm(readCtx, l.Partition, l.Term) })
	}
	err := g.Wait()
	zstd, zstdErr := backupfile.NewCompressor()
	err = errors.Join(err, zstdErr)
	v := &backupView{led: led, used: make(chan struct{}, 1), settled: make(map[ring.PartitionID]engine.Reader), zstd: zstd}
	opened := make(chan engine.View, 1)
	if !b.executor.Do(func(w *worker.Worker) {
		if err != nil || ctx.Err() != nil {
			w.Release(id)
			opened <- nil
			return
		}
		opened <- w.ViewHeld(id, led)
	}) {
		return ErrClosed
	}
	select {
	case v.view = <-opened:
	case <-b.ctx.Done(): // the worker may have ended before it opened the view
		select {
		case v.view = <-opened:
		case <-time.After(time.Second):
		}
	}
	if v.view == nil {
		return errors.Join(err, errNoView)
	}
	viewCtx, cancel := context.WithCancelCause(b.ctx)
	v.closing = cancel
	b.mu.Lock()
	if b.open == nil {
		b.open = make(map[uint64]*backupView)
	}
	b.open[id] = v
	b.mu.Unlock()
	b.tasks.Go(func() { b.watch(viewCtx, id, v) })
	return nil
}

// watch closes a view at its end, if nobody reads it, or if the disk fills up: the engine cannot reclaim what a view shows.
func (b *backupViews) watch(ctx context.Context, id uint64, v *backupView) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	why := errNoView
	for used := time.Now(); ctx.Err() == nil && errors.Is(why, errNoView); {
		select {
		case <-ctx.Done():
		case <-v.used:
			used = time.Now()
		case <-ticker.C:
			switch {
			case time.Since(used) > maxViewIdle:
				why = errors.New("the backup was not read for too long")
			case b.usage() >= worker.Tight:
				why = fmt.Errorf("%w: node %s gave up the backup, because a backup keeps old data on the disk", ErrDiskFull, b.cfg.Name)
			}
		}
	}
	v.mu.Lock()
	v.err = why
	v.view.Close()
	v.mu.Unlock()
	if ctx.Err() == nil { // says why for a while
		select {
		case <-ctx.Done():
		case <-time.After(time.Minute):
		}
	}
	b.mu.Lock()
	delete(b.open, id)
	b.mu.Unlock()
}

func (b *backupViews) close(id uint64) {
	b.mu.Lock()
	v := b.open[id]
	b.mu.Unlock()
	if v != nil {
		v.closing(errNoView)
	}
	b.executor.Do(func(w *worker.Worker) { w.Release(id) })
}

func (v *backupView) touch() {
	select {
	case v.used <- struct{}{}:
	default:
	}
}

// describe refuses a view with a part of a restored backup: a backup of it would be valid, and lack keys.
func (v *backupView) describe() ([]byte, error) {
	out := make([]viewedPartition, len(v.led))
	for i, l := range v.led {
		m, err := layout.ReadMeta(v.view, l.Partition)
		if err != nil {
			return nil, err
		}
		if m.Restore.Loading {
			return nil, ErrRestoring
		}
		o := viewedPartition{Partition: l.Partition, Revision: m.Revision}
		o.Keys, o.Bytes = m.Live()
		if o.InDoubt, err = backup.InDoubt(v.view, l.Partition); err != nil {
			return nil, err
		}
		out[i] = o
	}
	return json.Marshal(out)
}

func (v *backupView) status(txns []participantTxn) ([]byte, error) {
	out := make([]command.TxnStatus, len(txns))
	for i, t := range txns {
		var err error
		if out[i], err = storage.ReadTxn(v.view, t.Partition, t.Txn); err != nil {
			return nil, err
		}
	}
	return json.Marshal(out)
}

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
func (b *backupViews) read(ctx context.Context, v *backupView, r *backupRequest) ([]byte, error) {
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
			err = v.counted.add(reader, from, &out)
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

// keyCount counts the keys of the partition that a backup reads from a node. It reads one after the other.
type keyCount struct {
	partition   ring.PartitionID
	next        []byte // where the next block must begin to be counted
	keys, bytes uint64
}

// add counts a block. If the blocks so far cover the whole partition, it compares them with the partition's own counts: a scan that
// misses keys must not become a valid backup. Nothing counts the keys of a prefix.
func (c *keyCount) add(r engine.Reader, from *backupPosition, block *backupBlock) error {
	if len(from.Key) == 0 {
		*c = keyCount{partition: from.Partition}
	}
	if from.End != nil || from.Partition != c.partition || !bytes.Equal(from.Key, c.next) {
		return nil
	}
	c.next, c.keys, c.bytes = block.next, c.keys+block.Keys, c.bytes+block.Bytes
	if c.next != nil {
		return nil
	}
	m, err := layout.ReadMeta(r, c.partition)
	if err != nil {
		return err
	}
	if keys, size := m.Live(); keys != c.keys || size != c.bytes {
		return engine.Corruptf("partition %d: read %d keys of %d bytes, the bookkeeping says %d of %d", c.partition, c.keys, c.bytes, keys, size)
	}
	return nil
}

// readResponses reads idempotency keys. If the response of a transaction was not stored yet, the live cluster has it soon.
func (b *backupViews) readResponses(ctx context.Context, r engine.Reader, led *worker.Led, from *backupPosition, out *backupBlock) (records []byte, err error) {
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

func (b *backupViews) awaitResponse(ctx context.Context, p ring.PartitionID, key *command.IdempotencyKey) ([]byte, error) {
	for {
		response, err := b.txns.StoredAnswer(ctx, p, key)
		if err != nil || len(response) > 0 {
			return response, err
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(router.MaxPause):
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
