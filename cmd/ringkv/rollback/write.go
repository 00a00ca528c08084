package rollback

import (
	"context"
	"errors"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/clientrestore"
	"github.com/ringkv/ringkv/internal/batches"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/ring"
)

// newTxn begins every write of a rollback.
func (p *Plan) newTxn(opts ...client.TxnOption) *client.Txn {
	return client.NewTxn(opts...).IfVersion(p.definitionKey(), p.version)
}

// commit may apply t twice, which changes nothing: a run writes no key with two values under one version of the definition.
func (p *Plan) commit(ctx context.Context, t *client.Txn) (*client.TxnResult, error) {
	result, err := clientrestore.Retry(ctx, func() (*client.TxnResult, error) { return p.c.Transact(ctx, t) })
	if errors.Is(err, client.ErrConditionFailed) {
		return nil, ErrOverridden
	}
	return result, err
}

// change is the put of an item, or the delete of its key.
type change struct {
	client.Item
	deletes bool
}

// write returns once all changes that fill adds are committed.
func (p *Plan) write(ctx context.Context, opts []client.TxnOption, fill func(add func(change) error) error) error {
	layout, err := p.c.Ring(ctx)
	if err != nil {
		return err
	}
	r, err := ring.New(len(layout.Partitions))
	if err != nil {
		return err
	}
	send := func(batch []change) error {
		t := p.newTxn(opts...)
		for _, c := range batch {
			if c.deletes {
				t.Delete(c.Key)
			} else {
				t.PutAs(c.Key, c.ContentType, c.Value, client.TTL(min(c.TTL, api.MaxTTL)))
			}
		}
		_, err := p.commit(ctx, t)
		return err
	}
	locate := func(c change) (int, int) { return int(r.Partition([]byte(c.Key))), len(c.Key) + len(c.Value) }
	return batches.Send(r.Partitions(), locate, send, fill)
}

// writePositions also deletes the positions in journals that are gone, and then the stored problems, which no worker can store any more.
func (p *Plan) writePositions(ctx context.Context, journals []*journal) error {
	managed := []client.TxnOption{client.Managed()}
	err := p.write(ctx, managed, func(add func(change) error) error {
		written := make(map[string]bool, len(journals))
		for _, j := range journals {
			written[j.name] = true
			position := client.Item{Key: p.Positions + j.name, ContentType: keyformat.TypePosition, Value: []byte(j.position.String())}
			if err := add(change{Item: position}); err != nil {
				return err
			}
		}
		return p.listFolder(ctx, p.Positions, func(name string, it client.Item) error {
			if _, _, ok := parsePosition(it.Value); !ok || written[name] {
				return nil
			}
			return add(change{Item: it, deletes: true})
		})
	})
	if err != nil {
		return err
	}
	return p.write(ctx, nil, func(add func(change) error) error {
		problems := p.Positions + keyformat.GroupProblems
		return p.listFolder(ctx, problems, func(_ string, it client.Item) error { return add(change{Item: it, deletes: true}) })
	})
}
