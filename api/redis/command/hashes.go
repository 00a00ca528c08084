package command

import (
	"bytes"
	"math/big"
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
)

func hashCommands() []Spec {
	return []Spec{
		{Name: "hset", Arity: -4, access: update, stores: always, Run: hset},
		{Name: "hmset", Arity: -4, access: update, stores: always, Run: hmset},
		{Name: "hincrby", Arity: 4, access: update, Run: hincrby},
		{Name: "hincrbyfloat", Arity: 4, access: update, Run: hincrbyfloat},
		{Name: "hsetnx", Arity: 4, access: update, Run: onCollection(hashType, hsetnx)},
		{Name: "hdel", Arity: -3, access: update, Run: onCollection(hashType, remove)},
		{Name: "hget", Arity: 3, access: read, Run: onCollection(hashType, hget)},
		{Name: "hmget", Arity: -3, access: read, Run: onCollection(hashType, hmget)},
		{Name: "hgetall", Arity: 2, access: read, Run: onCollection(hashType, hgetall)},
		{Name: "hkeys", Arity: 2, access: read, Run: listing(func(e element) []byte { return e.name })},
		{Name: "hvals", Arity: 2, access: read, Run: listing(func(e element) []byte { return e.value })},
		{Name: "hscan", Arity: -3, access: read, Run: scanning(hashType)},
		{Name: "hexists", Arity: 3, access: read, Run: onCollection(hashType, contains)},
		{Name: "hlen", Arity: 2, access: read, Run: onCollection(hashType, count)},
	}
}

func hset(v *keyspace.View, args Args) resp.Value {
	if len(args)%2 != 0 {
		return ErrArity(nameOf(args))
	}
	return onCollection(hashType, setFields)(v, args)
}

func hmset(v *keyspace.View, args Args) resp.Value {
	if reply := hset(v, args); reply.IsError() {
		return reply
	}
	return OK
}

func setFields(v *keyspace.View, c *collection, args Args) resp.Value {
	if !v.Reserve(len(args)) {
		return null
	}
	before := c.length
	for pair := range slices.Chunk(args[2:], 2) {
		c.set(pair[0], edit{value: pair[1], exists: true})
	}
	c.store(v, args[1])
	return resp.Integer(int64(c.length - before))
}

func hsetnx(v *keyspace.View, c *collection, args Args) resp.Value {
	if _, found := c.find(args[2]); found {
		return zero
	}
	return setFields(v, c, args)
}

func hincrby(v *keyspace.View, args Args) resp.Value {
	by, ok := resp.ParseInt(args[3])
	if !ok {
		return ErrInteger
	}
	return onCollection(hashType, func(v *keyspace.View, c *collection, args Args) resp.Value {
		n, ok := int64(0), true
		if old, found := c.find(args[2]); found {
			n, ok = resp.ParseInt(old)
		}
		if !ok {
			return resp.Error("ERR hash value is not an integer")
		}
		if n, ok = sum(n, by); !ok {
			return errOverflow
		}
		c.set(args[2], edit{value: strconv.AppendInt(nil, n, 10), exists: true})
		c.store(v, args[1])
		return resp.Integer(n)
	})(v, args)
}

func hincrbyfloat(v *keyspace.View, args Args) resp.Value {
	by := parseLong(args[3])
	switch {
	case by == nil:
		return errFloat
	case by.IsInf():
		return resp.Error("ERR value is NaN or Infinity")
	}
	c := collectionAt(v, args[1], hashType)
	if c == nil {
		return errWrongType
	}
	n := new(big.Float)
	if old, found := c.find(args[2]); found {
		n = parseLong(old)
	}
	if n == nil {
		return resp.Error("ERR hash value is not a float")
	}
	total := sumOfLongs(n, by)
	if !total.IsError() {
		c.set(args[2], edit{value: total.Bytes, exists: true})
		c.store(v, args[1])
	}
	return total
}

// hget and hmget return copies. In a transaction, each reply could otherwise keep another state of the whole hash alive.
func hget(_ *keyspace.View, c *collection, args Args) resp.Value {
	if value, found := c.find(args[2]); found {
		return resp.Bulk(bytes.Clone(value))
	}
	return null
}

// hmget copies a field once, however often it is asked for.
func hmget(v *keyspace.View, c *collection, args Args) resp.Value {
	names := args[2:]
	if !v.Reserve(2 * len(names)) {
		return null
	}
	values, copies := make([]resp.Value, len(names)), make(map[string]resp.Value)
	for i, name := range names {
		if copied, ok := copies[string(name)]; ok {
			values[i] = copied
		} else if value, found := c.find(name); found {
			values[i] = resp.Bulk(bytes.Clone(value))
			copies[string(name)] = values[i]
		}
	}
	return resp.Array(values...)
}

func hgetall(v *keyspace.View, c *collection, _ Args) resp.Value {
	if !v.Reserve(2 * c.length) {
		return null
	}
	pairs := make([]resp.Value, 0, 2*c.length)
	for e := range c.all() {
		pairs = append(pairs, resp.Bulk(e.name), resp.Bulk(e.value))
	}
	return resp.Map(pairs...)
}

// listing returns HKEYS or HVALS. They return copies, as hget does.
func listing(part func(element) []byte) func(*keyspace.View, Args) resp.Value {
	return onCollection(hashType, func(v *keyspace.View, c *collection, _ Args) resp.Value {
		if !v.Reserve(c.length) {
			return null
		}
		parts := make([]resp.Value, 0, c.length)
		for e := range c.all() {
			parts = append(parts, resp.Bulk(bytes.Clone(part(e))))
		}
		return resp.Array(parts...)
	})
}
