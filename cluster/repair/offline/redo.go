package offline

import (
	"bytes"
	"context"
	"errors"
	"strings"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// plainWrite is the last put or delete of a key without a condition. Its result does not depend on the state, unless the key is protected.
type plainWrite struct {
	index    uint64
	followed bool // by an entry that may have changed the key
}

// redo repeats the plain writes of the log up to an index: those that the replica has not applied, and those of keys in doubt. The items
// that it changes get a version that is not below their true one.
func (p *patcher) redo(ctx context.Context, upTo uint64, version command.Version) error {
	writes, err := p.plainWrites(ctx, upTo)
	if err != nil {
		return err
	}
	v := p.node.Engine.View()
	defer v.Close()
	err = p.eachEntry(ctx, 0, func(e *raftlog.Entry) error {
		if e.Type != entryNormal || e.Index > upTo {
			return nil
		}
		c, ok := decodeValid(e.Data)
		if p.part == nil {
			p.stored.Clock = max(p.stored.Clock, c.Clock)
		}
		if w := writes[string(c.Key)]; ok && w.index == e.Index {
			return p.redoWrite(v, &c, w.followed, version)
		}
		return nil
	})
	return errors.Join(err, p.commitBatch())
}

func decodeValid(data []byte) (c command.Command, ok bool) {
	if len(data) == 0 {
		return c, false
	}
	c, err := command.Decode(data)
	if err != nil || !c.Valid() {
		return command.Command{}, false
	}
	return c, true
}

// plainWrites returns the writes that redo repeats, by their keys.
func (p *patcher) plainWrites(ctx context.Context, upTo uint64) (map[string]plainWrite, error) {
	writes, applied := make(map[string]plainWrite), p.meta().Applied
	follow := func(space command.LockSpace, name []byte, exclusive bool) {
		if w, ok := writes[string(name)]; ok && exclusive && space == command.ItemSpace {
			writes[string(name)] = plainWrite{w.index, true}
		}
		if !exclusive || space != command.RangeSpace {
			return
		}
		for key, w := range writes {
			writes[key] = plainWrite{w.index, w.followed || strings.HasPrefix(key, string(name))}
		}
	}
	return writes, p.eachEntry(ctx, 0, func(e *raftlog.Entry) error {
		if e.Type != entryNormal || e.Index > upTo {
			return nil
		}
		switch c, ok := decodeValid(e.Data); {
		case !ok:
		case c.Kind == command.KindRestore && !c.Restore.Step.AsksState(): // it may load or delete any key
			clear(writes)
		case c.Kind != command.KindPut && c.Kind != command.KindDelete, !unconditional(&c.Cond):
			_, _ = command.Inspect(e.Data, follow) // it is valid
		case e.Index > applied || !p.sure(layout.AppendItemKey(nil, p.id, c.Key)):
			writes[string(c.Key)] = plainWrite{index: e.Index}
		}
		return nil
	})
}

func unconditional(c *command.Condition) bool {
	return c.IfMatch == nil && c.IfNoneMatch == nil && !c.IfMatchAny && !c.IfNoneMatchAny
}

// redoWrite repeats a plain write. If it was followed by another, it is only better than nothing.
func (p *patcher) redoWrite(r engine.Reader, c *command.Command, followed bool, version command.Version) error {
	key := layout.AppendItemKey(nil, p.id, c.Key)
	old := itemAt(r, key)
	switch {
	case followed && (old.Exists() || p.sure(key)), old.Version >= version, c.Refusal(old.Protection) != 0:
		return nil
	case c.Kind == command.KindDelete:
		return p.delete(key)
	}
	item := layout.Item{Version: version, ContentType: []byte(c.ContentType)}
	switch {
	case c.KeepTTL:
		item.ExpiresAt, item.Punctual = old.ExpiresAt, old.Punctual
	case c.TTL != 0:
		item.ExpiresAt = c.Clock + c.TTL
	}
	sameTTL := old.ExpiresAt >= item.ExpiresAt && (old.ExpiresAt == 0) == (item.ExpiresAt == 0) // the partition's clock may have been ahead
	if value, err := old.Value(r, p.id, c.Key); err == nil && old.Exists() && sameTTL && bytes.Equal(value, c.Value) &&
		bytes.Equal(old.ContentType, item.ContentType) {
		return nil // it keeps its version
	}
	return p.setItem(key, item, c.Value)
}
