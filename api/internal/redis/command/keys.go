package command

import (
	"github.com/ringkv/ringkv/api/internal/redis/keyspace"
	"github.com/ringkv/ringkv/api/internal/redis/resp"
	store "github.com/ringkv/ringkv/storage/command"
)

func keyCommands() []Spec {
	return []Spec{
		{Name: "del", Arity: -2, keys: allArgs, access: change, Run: del, Blind: blindDel},
		{Name: "unlink", Arity: -2, keys: allArgs, access: change, Run: del, Blind: blindDel},
		{Name: "exists", Arity: -2, keys: allArgs, access: read, Run: exists},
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

func blindDel(args Args) (keyspace.Blind, bool) {
	w := keyspace.Blind{Reply: replyDeleted}
	for _, key := range args[1:] {
		w.Ops = append(w.Ops, store.TxnOp{Kind: store.OpStat, Key: key}, keyspace.DeleteOp(key))
	}
	return w, true
}

func replyDeleted(results []store.OpResult) resp.Value {
	deleted := zero
	for i := 0; i < len(results); i += 2 {
		deleted.Int += resp.Bool(results[i].Exists).Int
	}
	return deleted
}

func exists(v *keyspace.View, args Args) resp.Value {
	found := zero
	for _, key := range args[1:] {
		found.Int += resp.Bool(v.Exists(key)).Int
	}
	return found
}

func typeOf(v *keyspace.View, args Args) resp.Value {
	switch it := v.Describe(args[1]); {
	case !it.Exists:
		return resp.Simple("none")
	case it.ContentType == hashType:
		return resp.Simple("hash")
	case it.ContentType == setType:
		return resp.Simple("set")
	}
	return resp.Simple("string")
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
