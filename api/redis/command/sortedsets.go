package command

import (
	"bytes"
	"cmp"
	"iter"
	"math"
	"slices"

	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/keyformat"
)

func sortedSetCommands() []Spec {
	return []Spec{
		{Name: "zadd", Arity: -4, access: update, stores: isPlainZadd, Run: scoring{}.run},
		{Name: "zincrby", Arity: 4, access: update, Run: scoring{adds: true}.run},
		{Name: "zrem", Arity: -3, access: update, Run: onCollection(sortedSetType, remove)},
		{Name: "zscore", Arity: 3, access: read, Run: onCollection(sortedSetType, zscore)},
		{Name: "zcard", Arity: 2, access: read, Run: onCollection(sortedSetType, count)},
		{Name: "zrank", Arity: 3, access: read, Run: onCollection(sortedSetType, zrank)},
		{Name: "zcount", Arity: 4, access: read, Run: selecting(selection{by: byScore}, countSelected)},
		{Name: "zrange", Arity: -4, access: read, Run: selecting(selection{general: true}, listSelected)},
		{Name: "zrevrange", Arity: -4, access: read, Run: selecting(selection{reversed: true}, listSelected)},
		{Name: "zrangebyscore", Arity: -4, access: read, Run: selecting(selection{by: byScore}, listSelected)},
		{Name: "zremrangebyscore", Arity: 4, access: update, Run: selecting(selection{by: byScore}, removeSelected)},
		{Name: "zremrangebyrank", Arity: 4, access: update, Run: selecting(selection{}, removeSelected)},
		{Name: "zunionstore", Arity: -4, Keys: countedArgs, access: change, LaterKeys: read, Run: combining((*combination).unite)},
		{Name: "zinterstore", Arity: -4, Keys: countedArgs, access: change, LaterKeys: read, Run: combining((*combination).intersect)},
	}
}

// member is an element of a sorted set.
type member struct {
	name  []byte
	score float64
}

func (m member) compare(other member) int {
	if m.score != other.score {
		return cmp.Compare(m.score, other.score)
	}
	return bytes.Compare(m.name, other.name)
}

// members returns the members in the order of their names. The caller may change c meanwhile.
func (c *collection) members() iter.Seq[member] {
	return func(yield func(member) bool) {
		for e := range c.all() {
			if !yield(member{e.name, c.scoreIn(e.value)}) {
				return
			}
		}
	}
}

// scoreIn returns the score in the value of an element. All members of a set have the score 1.
func (c *collection) scoreIn(value []byte) float64 {
	if c.contentType == setType {
		return 1
	}
	score, _ := parseScore(value) // parse has checked it
	return score
}

func (c *collection) score(name []byte) (float64, bool) {
	value, found := c.find(name)
	if !found {
		return 0, false
	}
	return c.scoreIn(value), true
}

func (c *collection) setScore(name []byte, score float64) {
	c.set(name, edit{value: keyformat.AppendScore(nil, score), exists: true})
}

func replyScore(score float64) resp.Value { return resp.Double(keyformat.AppendScore(nil, score)) }

func zscore(_ *keyspace.View, c *collection, args Args) resp.Value {
	if score, found := c.score(args[2]); found {
		return replyScore(score)
	}
	return null
}

func zrank(_ *keyspace.View, c *collection, args Args) resp.Value {
	score, found := c.score(args[2])
	if !found {
		return null
	}
	rank := zero
	for m := range c.members() {
		if m.compare(member{args[2], score}) < 0 {
			rank.Int++
		}
	}
	return rank
}

// scoring is ZADD or ZINCRBY.
type scoring struct {
	ifAbsent, ifExists bool
	ifHigher, ifLower  bool
	countsChanged      bool // the reply counts the changed members too
	adds               bool // to the old score; the reply is the sum

	pairs Args // scores and members in turn
}

func (s scoring) run(v *keyspace.View, args Args) resp.Value {
	s = s.withOptions(args[2:])
	switch {
	case len(s.pairs) == 0, len(s.pairs)%2 != 0:
		return ErrSyntax
	case s.ifAbsent && s.ifExists:
		return resp.Error("ERR XX and NX options at the same time are not compatible")
	case s.ifAbsent && (s.ifHigher || s.ifLower), s.ifHigher && s.ifLower:
		return resp.Error("ERR GT, LT, and/or NX options at the same time are not compatible")
	case s.adds && len(s.pairs) > 2:
		return resp.Error("ERR INCR option supports a single increment-element pair")
	case !v.Reserve(len(args)):
		return null
	}
	for pair := range slices.Chunk(s.pairs, 2) {
		if _, ok := parseScore(pair[0]); !ok || !v.Running() {
			return errFloat
		}
	}
	return onCollection(sortedSetType, s.apply)(v, args)
}

func (s scoring) withOptions(args Args) scoring {
	for s.pairs = args; len(s.pairs) > 0; s.pairs = s.pairs[1:] {
		switch option := s.pairs[0]; {
		case resp.Is(option, "nx"):
			s.ifAbsent = true
		case resp.Is(option, "xx"):
			s.ifExists = true
		case resp.Is(option, "gt"):
			s.ifHigher = true
		case resp.Is(option, "lt"):
			s.ifLower = true
		case resp.Is(option, "ch"):
			s.countsChanged = true
		case resp.Is(option, "incr"):
			s.adds = true
		default:
			return s
		}
	}
	return s
}

func isPlainZadd(args Args) bool {
	s := scoring{}.withOptions(args[2:])
	return !s.ifAbsent && !s.ifExists && !s.ifHigher && !s.ifLower && !s.adds
}

func (s scoring) skips(exists bool, old, score float64) bool {
	if !exists {
		return s.ifExists
	}
	return s.ifAbsent || s.ifHigher && score <= old || s.ifLower && score >= old
}

func (s scoring) apply(v *keyspace.View, c *collection, args Args) resp.Value {
	before, changed, total := c.length, 0, null
	for pair := range slices.Chunk(s.pairs, 2) {
		score, _ := parseScore(pair[0])
		old, exists := c.score(pair[1])
		if s.adds {
			score += old
		}
		switch {
		case !v.Running():
			return null
		case s.skips(exists, old, score):
			continue
		case math.IsNaN(score): // only with adds, so nothing has changed yet
			return resp.Error("ERR resulting score is not a number (NaN)")
		case s.adds:
			total = replyScore(score)
		}
		if !exists || score != old {
			c.setScore(pair[1], score)
			changed++
		}
	}
	if changed > 0 {
		c.store(v, args[1])
	}
	switch {
	case s.adds:
		return total
	case s.countsChanged:
		return resp.Integer(int64(changed))
	}
	return resp.Integer(int64(c.length - before))
}
