package command

import (
	"bytes"
	"context"
	"slices"

	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	store "github.com/ringkv/ringkv/storage/command"
)

func stringCommands() []Spec {
	return []Spec{
		{Name: "get", Arity: 2, access: read, Run: get},
		{Name: "getdel", Arity: 2, access: update, Run: getDel},
		{Name: "mget", Arity: -2, Keys: AllArgs, access: read, Run: mget, Many: mgetMany},
		{Name: "getex", Arity: -2, accessOf: getExAccess, Run: getEx},
		{Name: "getrange", Arity: 4, access: read, Run: getRange},
		{Name: "append", Arity: 3, access: update, Run: appendTo},
		{Name: "incrbyfloat", Arity: 3, access: update, Run: incrByFloat},
		{Name: "strlen", Arity: 2, access: read, Run: strlen},
		{Name: "mset", Arity: -3, Keys: everyOtherArg, access: Writes, stores: always, Run: mset, Blind: blindMset},
		{Name: "msetnx", Arity: -3, Keys: everyOtherArg, access: change, Run: msetNX},
		assigning("set", -3, parseSet),
		assigning("getset", 3, parseGetSet),
		assigning("setnx", 3, parseSetNX),
		assigning("setex", 4, seconds.parseSetEx),
		assigning("psetex", 4, millis.parseSetEx),
		adding("incr", 2, 1), adding("incrby", 3, 1), adding("decr", 2, -1), adding("decrby", 3, -1),
	}
}

func isString(it keyspace.Item) bool { return typeName(it.ContentType) == stringName }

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

func getExAccess(args Args) Access {
	if len(args) > 2 {
		return update
	}
	return read
}

// parseGetEx returns the time of the options. With PERSIST the unit is zero.
func parseGetEx(options Args) (unit timeUnit, when []byte, ok bool) {
	for i := 0; i < len(options); i++ {
		switch u := unitOf(options[i]); {
		case i > 0 && u != unit:
			return unit, nil, false
		case u.millis != 0 && i+1 < len(options):
			i++
			unit, when = u, options[i]
		case !resp.Is(options[i], "persist"):
			return unit, nil, false
		}
	}
	return unit, when, true
}

func getEx(v *keyspace.View, args Args) resp.Value {
	unit, when, ok := parseGetEx(args[2:])
	if !ok {
		return ErrSyntax
	}
	reply := get(v, args)
	if reply.Kind != resp.KindBulk || len(args) == 2 {
		return reply
	}
	if unit.millis == 0 {
		persist(v, args)
		return reply
	}
	var a assignment
	a.expire(args, unit, when)
	switch {
	case a.invalid.IsError():
		return a.invalid
	case a.ttl == past:
		v.Delete(args[1])
	default:
		v.SetTTL(args[1], a.ttl)
	}
	return reply
}

// getRange returns a copy, as hget does.
func getRange(v *keyspace.View, args Args) resp.Value {
	first, last, ok := parseInts(args[2], args[3])
	if !ok {
		return ErrInteger
	}
	whole := get(v, args)
	switch n := int64(len(whole.Bytes)); {
	case whole.IsError():
		return whole
	case last < first && first < 0:
		return resp.Bulk(nil)
	default: // for Redis, an end before the string means its first byte
		return resp.Bulk(bytes.Clone(between(whole.Bytes, fromStart(first, n), max(fromStart(last, n), 0))))
	}
}

func appendTo(v *keyspace.View, args Args) resp.Value {
	it := v.Get(args[1])
	if !isString(it) {
		return errWrongType
	}
	value := slices.Concat(it.Value, args[2])
	v.PutCounter(args[1], value)
	return resp.Integer(int64(len(value)))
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

func mgetMany(ctx context.Context, db *keyspace.DB, args Args) (resp.Value, error) {
	return db.ReadMany(ctx, args[1:], true, func(v *keyspace.View) resp.Value { return mget(v, args) })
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

func msetNX(v *keyspace.View, args Args) resp.Value {
	switch {
	case len(args)%2 == 0:
		return ErrArity("msetnx")
	case slices.ContainsFunc(everyOtherArg.Of(args), v.Exists):
		return zero
	}
	mset(v, args)
	return resp.Integer(1)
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
		stores:   func(args Args) bool { return isPlain(parse(args)) },
	}
}

// isPlain reports whether neither the write nor its reply depends on the old value.
func isPlain(a assignment) bool { return !a.ifAbsent && !a.ifExists && !a.returnsOld }

func parseGetSet(args Args) assignment { return assignment{value: args[2], returnsOld: true} }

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
