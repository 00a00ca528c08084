package lostkeys

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// merged is the base's state, with the records that it has lost and another replica can read. It implements storage.Remains.
type merged struct {
	ctx     context.Context // of one rebuilding
	base    *replicaView
	sources []source
	lost    []engine.KeyRange // by all
}

// source returns a page of another replica's records in a range.
type source func(engine.KeyRange) (page, error)

func (m *merged) Lost(r engine.KeyRange) bool { return slices.ContainsFunc(m.lost, r.Overlaps) }

func (m *merged) Get(key []byte) ([]byte, error) {
	if bytes.Equal(key, layout.MetaKey(m.base.p, layout.MetaRecord)) {
		return layout.AppendMeta(nil, &m.base.Meta), nil
	}
	value, err := m.base.get(key)
	if !errors.Is(err, engine.ErrCorrupt) {
		return value, err
	}
	only := engine.OnlyKey(key)
	for _, read := range m.sources {
		pg, err := read(only)
		if err != nil {
			return nil, err
		}
		if len(pg.Records) > 0 {
			return pg.Records[0].Value, nil
		}
	}
	if engine.InAny(m.base.lost, key) && !m.Lost(only) {
		return nil, engine.ErrNotFound
	}
	return nil, err
}

// Scan visits the base's records first, and then those of the others.
func (m *merged) Scan(start, end []byte, _ bool, fn func(key, value []byte) (bool, error)) (err error) {
	keys, more := engine.KeyRange{Start: start, End: end}, true
	err = m.base.scan(keys, func(key, value []byte, unreadable bool) (_ bool, err error) {
		switch {
		case m.ctx.Err() != nil:
			return false, context.Cause(m.ctx)
		case unreadable && engine.InAny(m.base.lost, key):
			return true, nil
		case unreadable:
			if value, err = m.Get(key); errors.Is(err, engine.ErrCorrupt) {
				return true, nil
			} else if err != nil {
				return false, err
			}
		}
		more, err = fn(key, value)
		return more, err
	})
	for _, hole := range engine.Intersect(m.base.lost, keys) {
		if err == nil && more {
			more, err = m.fill(hole, fn)
		}
	}
	return err
}

// fill visits once each record in a hole that another replica gives. It leaves out those of which the base knows the newest version.
func (m *merged) fill(hole engine.KeyRange, fn func(key, value []byte) (bool, error)) (more bool, err error) {
	cursors := make([]cursor, len(m.sources))
	for i, read := range m.sources {
		cursors[i] = cursor{read: read, rest: hole, page: page{More: true}}
	}
	for {
		next, err := takeFirst(cursors)
		if next == nil {
			return err == nil, err
		}
		switch _, err := m.base.get(next.Key); {
		case errors.Is(err, engine.ErrCorrupt):
			if more, err := fn(next.Key, next.Value); err != nil || !more {
				return false, err
			}
		case err != nil && !errors.Is(err, engine.ErrNotFound):
			return false, err
		}
	}
}

// cursor reads a range of a source page by page.
type cursor struct {
	read source
	rest engine.KeyRange // after the page
	page page
}

// takeFirst removes the first record from all cursors that have it, and returns it. It returns nil at the end, and with an error.
func takeFirst(cursors []cursor) (first *record, err error) {
	for i := range cursors {
		c := &cursors[i]
		if len(c.page.Records) == 0 && c.page.More {
			if c.page, err = c.read(c.rest); err != nil {
				return nil, err
			}
			if n := len(c.page.Records); n > 0 {
				c.rest.Start = engine.OnlyKey(c.page.Records[n-1].Key).End
			}
		}
		if len(c.page.Records) > 0 && (first == nil || bytes.Compare(c.page.Records[0].Key, first.Key) < 0) {
			first = &c.page.Records[0]
		}
	}
	for i := range cursors {
		if pg := &cursors[i].page; len(pg.Records) > 0 && bytes.Equal(pg.Records[0].Key, first.Key) {
			pg.Records = pg.Records[1:]
		}
	}
	return first, nil
}
