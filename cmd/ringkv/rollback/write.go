package rollback

import (
	"cmp"
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

const (
	// parallel is how many requests are on their way at a time.
	parallel = 16
	// A batch is sent once it has batchBytes, or its partition's share of waitingBytes. Each operation counts opBytes beside its key and
	// value, which also keeps a batch below api.MaxTxnItems.
	batchBytes   = 128 << 10
	waitingBytes = 64 << 20
	opBytes      = 256
	// retryFor is for how long a write is retried. The SDK gives up after a few attempts, which the restart of a node outlasts.
	retryFor   = time.Minute
	retryPause = 200 * time.Millisecond
)

// newTxn begins every write of a rollback.
func (p *Plan) newTxn(opts ...client.TxnOption) *client.Txn {
	return client.NewTxn(opts...).IfVersion(p.definitionKey(), p.version)
}

// commit may apply t twice, which changes nothing: a run writes no key with two values under one version of the definition.
func (p *Plan) commit(ctx context.Context, t *client.Txn) (*client.TxnResult, error) {
	for until := time.Now().Add(retryFor); ; {
		result, err := p.c.Transact(ctx, t)
		if errors.Is(err, client.ErrConditionFailed) {
			return nil, ErrOverridden
		}
		answer, answered := errors.AsType[*api.Problem](err)
		temporary := errors.Is(err, api.ErrUnavailable) || errors.Is(err, api.ErrUnknownOutcome) || answered && answer.Retryable
		if !temporary || time.Now().After(until) || !routine.Sleep(ctx, retryPause) {
			return result, err
		}
	}
}

// writer sends puts and deletes in no order, in batches for one partition each.
type writer struct {
	ring    *ring.Ring
	batches []batch // by partition
	begin   func() *client.Txn
	send    func(*client.Txn) error // returns the error of an earlier batch
}

type batch struct {
	txn   *client.Txn // nil if it is empty
	bytes int
}

// write returns once all that fill has given to the writer is committed.
func (p *Plan) write(ctx context.Context, opts []client.TxnOption, fill func(*writer) error) error {
	layout, err := p.c.Ring(ctx)
	if err != nil {
		return err
	}
	w := &writer{batches: make([]batch, len(layout.Partitions)), begin: func() *client.Txn { return p.newTxn(opts...) }}
	if w.ring, err = ring.New(len(w.batches)); err != nil {
		return err
	}
	sending, ctx := errgroup.WithContext(ctx)
	sending.SetLimit(parallel)
	w.send = func(t *client.Txn) error {
		sending.Go(func() error {
			_, err := p.commit(ctx, t)
			return err
		})
		return ctx.Err()
	}
	err = fill(w)
	for _, b := range w.batches {
		if err == nil && b.txn != nil {
			err = w.send(b.txn)
		}
	}
	return cmp.Or(sending.Wait(), err)
}

func (w *writer) put(it client.Item) error {
	life := client.TTL(min(it.TTL, api.MaxTTL))
	return w.add(it.Key, len(it.Value), func(t *client.Txn) { t.PutAs(it.Key, it.ContentType, it.Value, life) })
}

func (w *writer) delete(key string) error {
	return w.add(key, 0, func(t *client.Txn) { t.Delete(key) })
}

func (w *writer) add(key string, valueBytes int, op func(*client.Txn)) error {
	b := &w.batches[w.ring.Partition([]byte(key))]
	if b.txn == nil {
		b.txn = w.begin()
	}
	op(b.txn)
	b.bytes += len(key) + valueBytes + opBytes
	if b.bytes < min(batchBytes, waitingBytes/len(w.batches)) {
		return nil
	}
	full := b.txn
	*b = batch{}
	return w.send(full)
}

// writePositions also deletes the positions in journals that are gone, and then the stored problems, which no worker can store any more.
func (p *Plan) writePositions(ctx context.Context, journals []*journal) error {
	managed := []client.TxnOption{client.Managed()}
	err := p.write(ctx, managed, func(w *writer) error {
		written := make(map[string]bool, len(journals))
		for _, j := range journals {
			written[j.name] = true
			position := client.Item{Key: p.Positions + j.name, ContentType: keyformat.TypePosition, Value: []byte(j.position.String())}
			if err := w.put(position); err != nil {
				return err
			}
		}
		return p.listFolder(ctx, p.Positions, func(name string, it client.Item) error {
			if _, _, ok := parsePosition(it.Value); !ok || written[name] {
				return nil
			}
			return w.delete(it.Key)
		})
	})
	if err != nil {
		return err
	}
	return p.write(ctx, nil, func(w *writer) error {
		return p.listFolder(ctx, p.Positions+problemsFolder, func(_ string, it client.Item) error { return w.delete(it.Key) })
	})
}
