package command

import (
	"cmp"
	"math"
	"slices"

	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
)

// combination is ZUNIONSTORE or ZINTERSTORE.
type combination struct {
	sources   []source
	aggregate func(total, score float64) float64
	result    collection
	reserved  int // for result, in the unit of View.Reserve
}

// source is a set or a sorted set, with the factor for its scores.
type source struct {
	*collection

	weight float64
}

// combining returns a command that stores the result of compute.
func combining(compute func(*combination, *keyspace.View)) func(*keyspace.View, Args) resp.Value {
	return func(v *keyspace.View, args Args) resp.Value {
		c := &combination{aggregate: addScores, result: collection{contentType: sortedSetType}}
		if reply := c.parse(v, args); reply.IsError() {
			return reply
		}
		// This is the order of Redis. Sums of floats depend on it.
		slices.SortStableFunc(c.sources, func(a, b source) int { return cmp.Compare(a.length, b.length) })
		defer v.Drop() // the reply does not keep that memory
		compute(c, v)
		switch {
		case v.Err() != nil:
		case c.result.length > 0:
			v.Put(args[1], c.result.Encode(), sortedSetType, keyspace.Forever)
		case v.Exists(args[1]):
			v.Delete(args[1])
		}
		return resp.Integer(int64(c.result.length))
	}
}

// parse reads the sources. It returns an error reply if one of them or an argument is invalid.
func (c *combination) parse(v *keyspace.View, args Args) resp.Value {
	n, ok := resp.ParseInt(args[2])
	switch {
	case !ok:
		return ErrInteger
	case n < 1:
		return resp.Errorf("ERR at least 1 input key is needed for '%s' command", nameOf(args))
	case n > int64(len(args[3:])):
		return ErrSyntax
	}
	for _, key := range args[3 : 3+n] {
		found := cmp.Or(collectionAt(v, key, sortedSetType), collectionAt(v, key, setType))
		if found == nil || !v.Running() {
			return errWrongType
		}
		c.sources = append(c.sources, source{found, 1})
	}
	return c.parseOptions(args[3+n:])
}

func (c *combination) parseOptions(options Args) resp.Value {
	for len(options) > 0 {
		switch {
		case resp.Is(options[0], "weights") && len(options) > len(c.sources):
			for i := range c.sources {
				weight, ok := parseScore(options[1+i])
				if !ok {
					return resp.Error("ERR weight value is not a float")
				}
				c.sources[i].weight = weight
			}
			options = options[1+len(c.sources):]
		case resp.Is(options[0], "aggregate") && len(options) > 1 && aggregateOf(options[1]) != nil:
			c.aggregate = aggregateOf(options[1])
			options = options[2:]
		default:
			return ErrSyntax
		}
	}
	return OK
}

// aggregateOf returns nil for an unknown name. A score is NaN if an infinite one has the weight 0.
func aggregateOf(name []byte) func(total, score float64) float64 {
	switch {
	case resp.Is(name, "sum"):
		return addScores
	case resp.Is(name, "min"):
		return func(total, score float64) float64 { return min(total, unlessNaN(score, total)) }
	case resp.Is(name, "max"):
		return func(total, score float64) float64 { return max(total, unlessNaN(score, total)) }
	}
	return nil
}

func addScores(total, score float64) float64 { return unlessNaN(total+score, 0) }

func unlessNaN(n, otherwise float64) float64 {
	if math.IsNaN(n) {
		return otherwise
	}
	return n
}

// setScore changes the result, within the limits of a value and of memory.
func (c *combination) setScore(v *keyspace.View, name []byte, score float64) {
	const bytesPerUnit = 16 // so it reserves four times the size: for the old bytes, the edits, and their merge
	c.result.setScore(name, score)
	v.CheckValue(c.result.size)
	if more := c.result.size/bytesPerUnit - c.reserved; more > 0 {
		c.reserved += more
		v.Reserve(more)
	}
}

func (c *combination) unite(v *keyspace.View) {
	for _, s := range c.sources {
		for m := range s.members() {
			if !v.Running() {
				return
			}
			score := unlessNaN(m.score*s.weight, 0)
			if total, found := c.result.score(m.name); found {
				score = c.aggregate(total, score)
			}
			c.setScore(v, m.name, score)
		}
	}
}

func (c *combination) intersect(v *keyspace.View) {
	for m := range c.sources[0].members() {
		if !v.Running() {
			return
		}
		if total, found := c.scoreInAll(m); found {
			c.setScore(v, m.name, total)
		}
	}
}

// scoreInAll returns the total score for a member of the first source, and false if another source lacks it.
func (c *combination) scoreInAll(m member) (float64, bool) {
	total := unlessNaN(m.score*c.sources[0].weight, 0)
	for _, s := range c.sources[1:] {
		score, found := s.score(m.name)
		if !found {
			return 0, false
		}
		total = c.aggregate(total, score*s.weight)
	}
	return total, true
}
