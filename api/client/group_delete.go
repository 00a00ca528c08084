package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/batches"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// DeleteGroup deletes a consumer group: its positions, its problems, its definition and its report. Retention then no longer keeps entries
// for it. Its journals and its effects stay. positions is Group.Positions, for which the token needs read and write. After an error, call
// it again. Without a definition, it deletes a position that a stalled worker has committed after an earlier call.
//
// Errors: *Error; ErrConditionFailed while workers run; ErrNotFound; ErrUpgradePending.
func (c *Client) DeleteGroup(ctx context.Context, positions string) (err error) {
	const op = "delete group"
	ctx, o := c.observe(ctx, op, positions)
	defer o.end(&err)
	if err := c.deleteGroup(ctx, &Group{Positions: positions}); err != nil {
		return failedAs(op, positions, err)
	}
	return nil
}

func (c *Client) deleteGroup(ctx context.Context, g *Group) error {
	if err := checkFolder("the prefix of the positions", g.Positions); err != nil {
		return err
	}
	d, err := c.beginDelete(ctx, g)
	if err != nil {
		return err
	}
	deleted, err := c.deletePositions(ctx, g, d)
	if err != nil {
		return err
	}
	if d.version == 0 && deleted == 0 {
		return d.whyNotActive(g.Positions)
	}
	last := NewTxn(Managed(), ExactlyOnce()).IfVersion(g.definitionKey(), d.version)
	if _, err := c.Transact(ctx, last.Delete(g.Positions+keyformat.GroupEnded).Delete(g.definitionKey())); err != nil {
		return err
	}
	if err := c.change(ctx, "delete group", http.MethodDelete, c.groupTarget(g.Positions), nil); !errors.Is(err, ErrNotFound) {
		return err
	}
	return nil
}

// beginDelete returns the definition in the state deleting; zero if there is none. Workers that start later only wait, so they do not
// keep a delete from being repeated.
func (c *Client) beginDelete(ctx context.Context, g *Group) (definition, error) {
	for {
		item, err := c.getOrAbsent(ctx, g.definitionKey())
		if err != nil || item.Version == 0 {
			return definition{}, err
		}
		if _, exists, _ := keyformat.GroupAt(g.definitionKey(), item.ContentType, item.Value); !exists {
			return definition{}, new(definition).whyNotActive(g.Positions)
		}
		d := definition{version: item.Version}
		d.Definition, _ = keyformat.ParseDefinition(item.ContentType, item.Value) // a damaged group can be deleted too
		if d.State == keyformat.Deleting {
			return d, nil
		}
		workers, err := c.Workers(ctx, *g)
		if err != nil {
			return d, err
		}
		if workers > 0 {
			return d, fmt.Errorf("%w: the group has workers: stop them first. One that was killed counts for about 10s", ErrConditionFailed)
		}
		d.State, d.From = keyformat.Deleting, ""
		if err := c.storeDefinition(ctx, g, d); err != nil {
			return d, err
		}
	}
}

// deletePositions deletes the positions and the problems. It leaves other keys below g.Positions, which may belong to anybody. Each batch
// requires the definition's version, so a stalled call cannot damage a later group with the same name.
func (c *Client) deletePositions(ctx context.Context, g *Group, d definition) (deleted int, _ error) {
	b, err := c.newBulk(ctx, "delete group")
	if err != nil {
		return 0, err
	}
	locate := func(key string) (int, int) { return b.locate(key, nil) }
	send := func(keys []string) error {
		t := NewTxn(Managed()).IfVersion(g.definitionKey(), d.version)
		for _, key := range keys {
			t.Delete(key)
		}
		return b.commit(ctx, t)
	}
	err = batches.Send(b.ring.Partitions(), locate, send, func(add func(string) error) error {
		for _, folder := range [...]string{g.Positions, g.Positions + problemsFolder} {
			for item, err := range c.List(ctx, ListOptions{Prefix: folder, Delimiter: "/", PageSize: api.MaxListLimit}) {
				_, notOld := ParseJournalPosition(string(item.Value))
				looksOwn := notOld == nil || folder != g.Positions && json.Valid(item.Value)
				if item.ContentType == keyformat.TypePosition || looksOwn && d.version != 0 {
					deleted++
					err = add(item.Key)
				}
				if err != nil {
					return err
				}
			}
		}
		return nil
	})
	return deleted, err
}
