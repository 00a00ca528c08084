package command

import (
	"math"
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/api/internal/redis/keyspace"
	"github.com/ringkv/ringkv/api/internal/redis/resp"
	store "github.com/ringkv/ringkv/storage/command"
)

func stringCommands() []Spec {
	return []Spec{
		{Name: "get", Arity: 2, access: read, Run: get},
		{Name: "getdel", Arity: 2, access: update, Run: getDel},
		{Name: "mget", Arity: -2, keys: allArgs, access: read, Run: mget},
		{Name: "strlen", Arity: 2, access: read, Run: strlen},
		{Name: "mset", Arity: -3, keys: everyOtherArg, access: Writes, Run: mset, Blind: blindMset},
		assigning("set", -3, parseSet),
		assigning("setnx", 3, parseSetNX),
		assigning("setex", 4, seconds.parseSetEx),
		assigning("psetex", 4, millis.parseSetEx),
		adding("incr", 2, 1), adding("incrby", 3, 1), adding("decr", 2, -1), adding("decrby", 3, -1),
	}
}

func isString(it keyspace.Item) bool { return it.ContentType != hashType && it.ContentType != setType }

func get(v *keyspace.View, args Args) resp.Value {
	switch it := v.Get(args[1]); {
	case !it.Exists:
		return null
	case !isString(it):
		return errWrongType
	default:
		return resp.Bulk(it.Value)
	}
}

func getDel(v *keyspace.View, args Args) resp.Value {
	reply := get(v, args)
	if reply.Kind == resp.KindBulk {
		v.Delete(args[1])
	}
	return reply
}

func mget(v *keyspace.View, args Args) resp.Value {
	if !v.Reserve(len(args)) {
		return null
	}
	v.Load(args[1:])
	values := make([]resp.Value, len(args)-1)
	for i, key := range args[1:] {
		if it := v.Get(key); it.Exists && isString(it) {
			values[i] = resp.Bulk(it.Value)
		}
	}
	return resp.Array(values...)
}

func strlen(v *keyspace.View, args Args) resp.Value {
	reply := get(v, args)
	if reply.IsError() {
		return reply
	}
	return resp.Integer(int64(len(reply.Bytes)))
}

func mset(v *keyspace.View, args Args) resp.Value {
	if len(args)%2 == 0 {
		return ErrArity("mset")
	}
	for pair := range slices.Chunk(args[1:], 2) {
		v.Put(pair[0], pair[1], "", keyspace.Forever)
	}
	return OK
}

func blindMset(args Args) (keyspace.Blind, bool) {
	w := keyspace.Blind{Reply: replyOK}
	if len(args)%2 == 0 {
		return w, false
	}
	for pair := range slices.Chunk(args[1:], 2) {
		w.Ops = append(w.Ops, keyspace.PutOp(pair[0], pair[1], keyspace.Forever))
	}
	return w, true
}

func replyOK([]store.OpResult) resp.Value  { return OK }
func replyOne([]store.OpResult) resp.Value { return resp.Integer(1) }

// assignment is SET or one of its variants.
type assignment struct {
	value              []byte
	ttl                keyspace.TTL // may be past
	ifAbsent, ifExists bool
	returnsOld         bool
	counts             bool       // the reply is 1 or 0
	invalid            resp.Value // an error if the arguments are invalid
}

func assigning(name string, arity int, parse func(Args) assignment) Spec {
	return Spec{
		Name: name, Arity: arity,
		Run:      func(v *keyspace.View, args Args) resp.Value { a := parse(args); return a.run(v, args[1]) },
		Blind:    func(args Args) (keyspace.Blind, bool) { a := parse(args); return a.blind(args[1]) },
		accessOf: func(args Args) Access { a := parse(args); return a.access() },
	}
}

func parseSetNX(args Args) assignment {
	return assignment{value: args[2], ifAbsent: true, counts: true}
}

func (u timeUnit) parseSetEx(args Args) assignment {
	a := assignment{value: args[3]}
	a.expire(args, u, args[2])
	return a
}

func parseSet(args Args) assignment {
	a := assignment{value: args[2]}
	var unit timeUnit
	var when []byte
	for i := 3; i < len(args); i++ {
		switch option, u := args[i], unitOf(args[i]); {
		case resp.Is(option, "nx") && !a.ifExists:
			a.ifAbsent = true
		case resp.Is(option, "xx") && !a.ifAbsent:
			a.ifExists = true
		case resp.Is(option, "get"):
			a.returnsOld = true
		case resp.Is(option, "keepttl") && unit.millis == 0:
			a.ttl = keyspace.KeepTTL
		case u.millis != 0 && (unit.millis == 0 || unit == u) && a.ttl != keyspace.KeepTTL && i+1 < len(args):
			i++
			unit, when = u, args[i]
		default:
			return assignment{invalid: ErrSyntax}
		}
	}
	if unit.millis != 0 {
		a.expire(args, unit, when)
	}
	return a
}

// unitOf returns the unit that an option of SET names, the zero unit for another option.
func unitOf(option []byte) timeUnit {
	switch {
	case resp.Is(option, "ex"):
		return seconds
	case resp.Is(option, "px"):
		return millis
	case resp.Is(option, "exat"):
		return unixSeconds
	case resp.Is(option, "pxat"):
		return unixMillis
	}
	return timeUnit{}
}

func (a *assignment) expire(args Args, unit timeUnit, when []byte) {
	n, ok := resp.ParseInt(when)
	if !ok {
		a.invalid = ErrInteger
		return
	}
	if a.ttl, ok = unit.ttl(n); !ok || n <= 0 {
		a.invalid = errExpireTime(args)
	}
}

func (a *assignment) access() Access {
	switch {
	case a.returnsOld:
		return update
	case a.ifAbsent, a.ifExists, a.ttl == keyspace.KeepTTL:
		return change
	}
	return Writes
}

func (a *assignment) run(v *keyspace.View, key []byte) resp.Value {
	done, skipped := OK, null
	switch {
	case a.invalid.IsError():
		return a.invalid
	case a.counts:
		done, skipped = resp.Integer(1), zero
	case a.returnsOld:
		if done = get(v, Args{nil, key}); done.IsError() {
			return done
		}
		skipped = done
	}
	switch {
	case a.ifAbsent && v.Exists(key), a.ifExists && !v.Exists(key):
		return skipped
	case a.ttl == past:
		v.Delete(key)
	default:
		v.Put(key, a.value, "", a.ttl)
	}
	return done
}

func (a *assignment) blind(key []byte) (keyspace.Blind, bool) {
	if a.invalid.IsError() || a.returnsOld || a.ttl == past {
		return keyspace.Blind{}, false
	}
	w := keyspace.Blind{Ops: []store.TxnOp{keyspace.PutOp(key, a.value, a.ttl)}, Reply: replyOK, Cancelled: &null}
	if a.counts {
		w.Reply, w.Cancelled = replyOne, &zero
	}
	switch {
	case a.ifAbsent:
		w.If = []store.TxnCondition{{Test: store.TestAbsent, Key: key}}
	case a.ifExists:
		w.If = []store.TxnCondition{{Test: store.TestExists, Key: key}}
	}
	return w, true
}

// adding returns INCR or one of its variants, which adds or subtracts by sign.
func adding(name string, arity int, sign int64) Spec {
	return Spec{
		Name: name, Arity: arity, access: update,
		Run: func(v *keyspace.View, args Args) resp.Value {
			by := parseAmount(args, sign)
			if by.IsError() {
				return by
			}
			return add(v, args[1], by.Int)
		},
		Blind: func(args Args) (keyspace.Blind, bool) {
			by := parseAmount(args, sign)
			return keyspace.Blind{Ops: []store.TxnOp{{Kind: store.OpAdd, Key: args[1], By: by.Int}}, Reply: replySum}, !by.IsError()
		},
	}
}

// parseAmount returns what to add, or an error.
func parseAmount(args Args, sign int64) resp.Value {
	if len(args) == 2 {
		return resp.Integer(sign)
	}
	switch n, ok := resp.ParseInt(args[2]); {
	case !ok:
		return ErrInteger
	case n == math.MinInt64 && sign < 0:
		return resp.Error("ERR decrement would overflow")
	default:
		return resp.Integer(sign * n)
	}
}

func add(v *keyspace.View, key []byte, by int64) resp.Value {
	it := v.Get(key)
	if !isString(it) {
		return errWrongType
	}
	n, ok := resp.ParseInt(it.Value)
	if !ok && it.Exists && string(it.Value) != "-0" { // which the blind form accepts
		return ErrInteger
	}
	if n, ok = sum(n, by); !ok {
		return errOverflow
	}
	v.PutCounter(key, strconv.AppendInt(nil, n, 10))
	return resp.Integer(n)
}

func replySum(results []store.OpResult) resp.Value {
	n, _ := resp.ParseInt(results[0].Value)
	return resp.Integer(n)
}
