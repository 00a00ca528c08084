package catalog

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// A cursor is below 2^53, so that JavaScript and Lua can hold it. Its upper bits name a node. The others are random, so that a cursor from
// before a restart names no position.
const (
	cursorBits = 53
	randomBits = 36
	cursorLife = 10 * time.Minute
)

// ErrNoCursor is returned for a cursor that has expired, whose node is gone, or that never existed.
var ErrNoCursor = errors.New("invalid cursor: it has expired, or its node has stopped; begin again with 0")

type position struct {
	key  []byte
	used time.Time
}

func (p position) expired() bool { return time.Since(p.used) > cursorLife }

func nodeBits(node ring.NodeID) uint64 { return uint64(node) % (1 << (cursorBits - randomBits)) }

// NewCursor returns a cursor for the position of a scan. It is not 0.
func (c *Catalog) NewCursor(key []byte) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fresh.trim(position.expired)
	c.used.trim(position.expired)
	for {
		cursor := nodeBits(c.peers.ID())<<randomBits | rand.Uint64N(1<<randomBits)
		if cursor != 0 && c.fresh.byKey[cursor] == nil && c.used.byKey[cursor] == nil {
			c.fresh.put(cursor, position{bytes.Clone(key), time.Now()}, len(key))
			return cursor
		}
	}
}

// Position returns the position of a cursor of any node. Errors: ErrNoCursor, and those of Peers.AskPort.
func (c *Catalog) Position(ctx context.Context, cursor uint64) ([]byte, error) {
	if key, ok := c.position(cursor); ok {
		return key, nil
	}
	others := c.peers.OtherPorts()
	i := slices.IndexFunc(others, func(node ring.NodeID) bool { return nodeBits(node) == cursor>>randomBits })
	if i < 0 {
		return nil, ErrNoCursor
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	switch answer, err := c.peers.AskPort(ctx, others[i], binary.BigEndian.AppendUint64([]byte{askPosition}, cursor)); {
	case err != nil:
		return nil, err
	case len(answer) == 0:
		return nil, ErrNoCursor
	default:
		return answer[1:], nil
	}
}

// position keeps the cursor, since a client may send its command again.
func (c *Catalog) position(cursor uint64) ([]byte, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.fresh.get(cursor)
	if !ok {
		p, ok = c.used.get(cursor)
	}
	if c.fresh.remove(cursor); !ok || p.expired() {
		return nil, false
	}
	c.used.put(cursor, position{p.key, time.Now()}, len(p.key))
	return p.key, true
}

func (c *Catalog) answerPosition(cursor []byte) []byte {
	if len(cursor) != 8 {
		return nil
	}
	return answerWith(c.position(binary.BigEndian.Uint64(cursor)))
}
