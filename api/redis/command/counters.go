package command

import (
	"math"
	"math/big"
	"strconv"

	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	store "github.com/ringkv/ringkv/storage/command"
)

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

func incrByFloat(v *keyspace.View, args Args) resp.Value {
	it := v.Get(args[1])
	if !isString(it) {
		return errWrongType
	}
	n, by := new(big.Float), parseLong(args[2])
	if it.Exists {
		n = parseLong(it.Value)
	}
	if n == nil || by == nil {
		return errFloat
	}
	total := sumOfLongs(n, by)
	if !total.IsError() {
		v.PutCounter(args[1], total.Bytes)
	}
	return total
}
