package command

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
)

// boundKind is what the two bounds of a selection mean.
type boundKind uint8

const (
	byRank boundKind = iota
	byScore
	byName
)

// selection is a range of a sorted set, as ZRANGE and similar commands name it.
type selection struct {
	general    bool // options may set by and reversed
	by         boundKind
	reversed   bool
	withScores bool

	first, last   int64 // with byRank; negative ones count from the end
	low, high     bound // otherwise
	offset, limit int64 // among the members between low and high; a negative limit means all
}

// bound is one end of a range of scores or of names.
type bound struct {
	compare  func(member) int // negative for a member below the bound
	excluded bool
}

// selecting returns a command that completes s by its arguments, and calls run with it.
func selecting(s selection, run func(v *keyspace.View, c *collection, key []byte, s *selection) resp.Value) func(*keyspace.View, Args) resp.Value {
	return func(v *keyspace.View, args Args) resp.Value {
		parsed := s
		if reply := parsed.parseOptions(args[4:]); reply.IsError() {
			return reply
		}
		if reply := parsed.parseBounds(args[2], args[3]); reply.IsError() {
			return reply
		}
		c := collectionAt(v, args[1], sortedSetType)
		if c == nil {
			return errWrongType
		}
		return run(v, c, args[1], &parsed)
	}
}

// parseOptions returns an error reply if the options are invalid.
func (s *selection) parseOptions(options Args) resp.Value {
	for s.limit = -1; len(options) > 0; options = options[1:] {
		switch option := options[0]; {
		case resp.Is(option, "withscores"):
			s.withScores = true
		case resp.Is(option, "limit") && len(options) > 2:
			var ok bool
			if s.offset, s.limit, ok = parseInts(options[1], options[2]); !ok {
				return ErrInteger
			}
			options = options[2:]
		case !s.general:
			return ErrSyntax
		case resp.Is(option, "rev") && !s.reversed:
			s.reversed = true
		case resp.Is(option, "byscore") && s.by == byRank:
			s.by = byScore
		case resp.Is(option, "bylex") && s.by == byRank:
			s.by = byName
		default:
			return ErrSyntax
		}
	}
	return OK
}

// parseBounds returns an error reply if the bounds are invalid, or do not suit the options.
func (s *selection) parseBounds(from, to []byte) resp.Value {
	parse, invalid := parseScoreBound, "ERR min or max is not a float"
	switch {
	case s.by == byRank && s.limit != -1:
		return resp.Error("ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
	case s.by == byRank:
		var ok bool
		if s.first, s.last, ok = parseInts(from, to); !ok {
			return ErrInteger
		}
		return OK
	case s.by == byName && s.withScores:
		return resp.Error("ERR syntax error, WITHSCORES not supported in combination with BYLEX")
	case s.by == byName:
		parse, invalid = parseNameBound, "ERR min or max not valid string range item"
	}
	if s.reversed {
		from, to = to, from
	}
	s.low, s.high = parse(from), parse(to)
	if s.low.compare == nil || s.high.compare == nil {
		return resp.Error(invalid)
	}
	return OK
}

// parseScoreBound returns the zero bound if text is none. Redis is more lenient here than with scores: an empty text is 0.
func parseScoreBound(text []byte) bound {
	text, excluded := bytes.CutPrefix(text, []byte("("))
	score, err := resp.ParseFloat(string(bytes.TrimLeft(text, resp.Spaces)))
	if errors.Is(err, strconv.ErrSyntax) && len(text) > 0 || math.IsNaN(score) {
		return bound{}
	}
	return bound{func(m member) int { return cmp.Compare(m.score, score) }, excluded}
}

// parseNameBound returns the zero bound if text is none.
func parseNameBound(text []byte) bound {
	switch {
	case string(text) == "-":
		return bound{compare: func(member) int { return 1 }}
	case string(text) == "+":
		return bound{compare: func(member) int { return -1 }}
	case len(text) > 0 && (text[0] == '(' || text[0] == '['):
		return bound{func(m member) int { return bytes.Compare(m.name, text[1:]) }, text[0] == '('}
	}
	return bound{}
}

// within reports whether m is between low and high.
func (s *selection) within(m member) bool {
	if s.by == byRank {
		return true
	}
	low, high := s.low.compare(m), s.high.compare(m)
	return (low > 0 || low == 0 && !s.low.excluded) && (high < 0 || high == 0 && !s.high.excluded)
}

// of returns the selected members in order. Their names share the bytes of c.
func (s *selection) of(v *keyspace.View, c *collection) (members []member) {
	if !v.Reserve(c.length) {
		return nil
	}
	defer v.Drop() // the reply does not keep that memory
	for m := range c.members() {
		if s.within(m) {
			members = append(members, m)
		}
	}
	slices.SortFunc(members, member.compare)
	if s.reversed {
		slices.Reverse(members)
	}
	n := int64(len(members))
	switch {
	case s.by == byRank:
		return between(members, fromStart(s.first, n), fromStart(s.last, n))
	case s.offset < 0, s.offset >= n:
		return nil
	case s.limit < 0:
		return members[s.offset:]
	}
	return between(members[s.offset:], 0, s.limit-1)
}

// listSelected returns copies, as hget does.
func listSelected(v *keyspace.View, c *collection, _ []byte, s *selection) resp.Value {
	members := s.of(v, c)
	if !v.Reserve(3 * len(members)) { // with members
		return null
	}
	values := make([]resp.Value, 0, 2*len(members))
	for _, m := range members {
		values = append(values, resp.Bulk(bytes.Clone(m.name)))
		if s.withScores {
			values = append(values, replyScore(m.score))
		}
	}
	if s.withScores {
		return resp.Pairs(values...)
	}
	return resp.Array(values...)
}

func countSelected(_ *keyspace.View, c *collection, _ []byte, s *selection) resp.Value {
	n := zero
	for m := range c.members() {
		if s.within(m) {
			n.Int++
		}
	}
	return n
}

func removeSelected(v *keyspace.View, c *collection, key []byte, s *selection) resp.Value {
	members := s.of(v, c)
	for _, m := range members {
		c.set(m.name, edit{})
	}
	if len(members) > 0 {
		c.store(v, key)
	}
	return resp.Integer(int64(len(members)))
}
