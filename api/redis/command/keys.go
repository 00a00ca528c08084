package command

import (
	"bytes"
	"context"

	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	store "github.com/ringkv/ringkv/storage/command"
)

func keyCommands() []Spec {
	return []Spec{
		{Name: "del", Arity: -2, Keys: AllArgs, access: change, Run: del, Blind: blindDel, Many: delMany},
		{Name: "unlink", Arity: -2, Keys: AllArgs, access: change, Run: del, Blind: blindDel, Many: delMany},
		{Name: "exists", Arity: -2, Keys: AllArgs, access: read, Run: exists, Many: existsMany},
		{Name: "rename", Arity: 3, Keys: AllArgs, access: update, LaterKeys: change, Run: rename},
		{Name: "renamenx", Arity: 3, Keys: AllArgs, access: update, LaterKeys: change, Run: renameNX},
		{Name: "type", Arity: 2, access: read, Run: typeOf},
		{Name: "persist", Arity: 2, access: change, Run: persist},
		{Name: "ttl", Arity: 2, access: read, Run: seconds.timeToLive},
		{Name: "pttl", Arity: 2, access: read, Run: millis.timeToLive},
		seconds.expiring("expire"), millis.expiring("pexpire"), unixSeconds.expiring("expireat"), unixMillis.expiring("pexpireat"),
	}
}

func del(v *keyspace.View, args Args) resp.Value {
	deleted := zero
	for _, key := range args[1:] {
		if v.Exists(key) {
			v.Delete(key)
			deleted.Int++
		}
	}
	return deleted
}

func blindDel(args Args) (keyspace.Blind, bool) { return keyspace.Deletion(args[1:]), true }

func delMany(ctx context.Context, db *keyspace.DB, args Args) (resp.Value, error) {
	deleted, err := db.DeleteMany(ctx, args[1:])
	return resp.Integer(deleted), err
}

func exists(v *keyspace.View, args Args) resp.Value {
	found := zero
	for _, key := range args[1:] {
		found.Int += resp.Bool(v.Exists(key)).Int
	}
	return found
}

func existsMany(ctx context.Context, db *keyspace.DB, args Args) (resp.Value, error) {
	return db.ReadMany(ctx, args[1:], false, func(v *keyspace.View) resp.Value { return exists(v, args) })
}

func typeOf(v *keyspace.View, args Args) resp.Value {
	if it := v.Describe(args[1]); it.Exists {
		return resp.Simple(typeName(it.ContentType))
	}
	return resp.Simple("none")
}

func rename(v *keyspace.View, args Args) resp.Value {
	from, to := args[1], args[2]
	it := v.Get(from)
	if !it.Exists {
		return resp.Error("ERR no such key")
	}
	if !bytes.Equal(from, to) {
		ttl := min(v.TimeLeft(from), keyspace.MaxTTL)
		v.Delete(from)
		v.Put(to, it.Value, it.ContentType, ttl)
	}
	return OK
}

func renameNX(v *keyspace.View, args Args) resp.Value {
	if v.Exists(args[1]) && v.Exists(args[2]) {
		return zero
	}
	if reply := rename(v, args); reply.IsError() {
		return reply
	}
	return resp.Integer(1)
}

func persist(v *keyspace.View, args Args) resp.Value {
	expires := v.Describe(args[1]).TTL != keyspace.Forever
	if expires {
		v.SetTTL(args[1], keyspace.Forever)
	}
	return resp.Bool(expires)
}

func (u timeUnit) timeToLive(v *keyspace.View, args Args) resp.Value {
	switch it := v.Describe(args[1]); {
	case !it.Exists:
		return resp.Integer(-2)
	case it.TTL == keyspace.Forever:
		return resp.Integer(-1)
	default:
		return resp.Integer((int64(v.TimeLeft(args[1])) + u.millis/2) / u.millis)
	}
}

// expiring returns EXPIRE or one of its variants.
func (u timeUnit) expiring(name string) Spec {
	return Spec{Name: name, Arity: -3, Run: u.expire, Blind: u.blindExpire, accessOf: func(args Args) Access {
		if len(args) > 3 { // options compare with the old TTL
			return update
		}
		return change
	}}
}

// expireOptions are the conditions of EXPIRE.
type expireOptions struct{ ifNone, ifSome, ifLater, ifEarlier bool }

// parse returns an error reply if the options are invalid.
func (o *expireOptions) parse(options Args) resp.Value {
	for _, option := range options {
		switch {
		case resp.Is(option, "nx"):
			o.ifNone = true
		case resp.Is(option, "xx"):
			o.ifSome = true
		case resp.Is(option, "gt"):
			o.ifLater = true
		case resp.Is(option, "lt"):
			o.ifEarlier = true
		default:
			return resp.Errorf("ERR Unsupported option %.128s", option)
		}
	}
	switch {
	case o.ifNone && (o.ifSome || o.ifLater || o.ifEarlier):
		return resp.Error("ERR NX and XX, GT or LT options at the same time are not compatible")
	case o.ifLater && o.ifEarlier:
		return resp.Error("ERR GT and LT options at the same time are not compatible")
	}
	return OK
}

func (o *expireOptions) allow(old, ttl keyspace.TTL) bool {
	if old == keyspace.Forever {
		return !o.ifSome && !o.ifLater
	}
	return !o.ifNone && (!o.ifLater || ttl > old) && (!o.ifEarlier || ttl < old)
}

func (u timeUnit) expire(v *keyspace.View, args Args) resp.Value {
	var options expireOptions
	if reply := options.parse(args[3:]); reply.IsError() {
		return reply
	}
	n, ok := resp.ParseInt(args[2])
	if !ok {
		return ErrInteger
	}
	ttl, ok := u.ttl(n)
	if !ok {
		return errExpireTime(args)
	}
	it := v.Describe(args[1])
	if options.ifLater || options.ifEarlier {
		it.TTL = v.TimeLeft(args[1])
	}
	switch {
	case !it.Exists, !options.allow(it.TTL, ttl):
		return zero
	case ttl == past:
		v.Delete(args[1])
	default:
		v.SetTTL(args[1], ttl)
	}
	return resp.Integer(1)
}

func (u timeUnit) blindExpire(args Args) (keyspace.Blind, bool) {
	n, isNumber := resp.ParseInt(args[2])
	switch ttl, ok := u.ttl(n); {
	case len(args) > 3, !isNumber, !ok:
		return keyspace.Blind{}, false
	case ttl == past:
		return blindDel(args[:2])
	default:
		return keyspace.Blind{Ops: []store.TxnOp{keyspace.TouchOp(args[1], ttl)}, Reply: replyOne, Cancelled: &zero}, true
	}
}
