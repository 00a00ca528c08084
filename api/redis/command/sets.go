package command

import (
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
)

func setCommands() []Spec {
	return []Spec{
		{Name: "sadd", Arity: -3, access: update, stores: always, Run: onCollection(setType, sadd)},
		{Name: "srem", Arity: -3, access: update, Run: onCollection(setType, remove)},
		{Name: "smembers", Arity: 2, access: read, Run: onCollection(setType, smembers)},
		{Name: "sismember", Arity: 3, access: read, Run: onCollection(setType, contains)},
		{Name: "smismember", Arity: -3, access: read, Run: onCollection(setType, smismember)},
		{Name: "sscan", Arity: -3, access: read, Run: scanning(setType)},
		{Name: "scard", Arity: 2, access: read, Run: onCollection(setType, count)},
	}
}

func sadd(v *keyspace.View, c *collection, args Args) resp.Value {
	return setExistence(v, c, args, true)
}

func smismember(v *keyspace.View, c *collection, args Args) resp.Value {
	if !v.Reserve(len(args)) {
		return null
	}
	replies := make([]resp.Value, len(args[2:]))
	for i, name := range args[2:] {
		_, found := c.find(name)
		replies[i] = resp.Bool(found)
	}
	return resp.Array(replies...)
}

func smembers(v *keyspace.View, c *collection, _ Args) resp.Value {
	if !v.Reserve(c.length) {
		return null
	}
	members := make([]resp.Value, 0, c.length)
	for e := range c.all() {
		members = append(members, resp.Bulk(e.name))
	}
	return resp.Set(members...)
}
