package keyspace

import (
	"strings"

	"github.com/ringkv/ringkv/api"
)

// Pattern is a pattern of KEYS and SCAN: * stands for any bytes, ? for one, [a-c] and [^a] for one of a class, and \ quotes a byte.
type Pattern string

// MatchAll matches every key.
const MatchAll Pattern = "*"

// maxPattern bounds the time of a match, which is proportional to the lengths of key and pattern.
const maxPattern = 4 * api.MaxKeyBytes

// NewPattern returns an *Error if the text is too long.
func NewPattern(text []byte) (Pattern, error) {
	if len(text) > maxPattern {
		return "", Refusal("a pattern may be at most %d bytes", maxPattern)
	}
	return Pattern(text), nil
}

// prefix returns what all matching keys begin with.
func (p Pattern) prefix() string {
	var prefix []byte
	for ; p != "" && !strings.Contains("*?[", string(p[:1])) && len(prefix) < api.MaxKeyBytes; p = p[1:] {
		if p[0] == '\\' && len(p) > 1 {
			p = p[1:]
		}
		prefix = append(prefix, p[0])
	}
	return string(prefix)
}

// Match reports whether key matches. After a mismatch only the last star takes one more byte: earlier ones need not.
func (p Pattern) Match(key []byte) bool {
	var afterStar Pattern
	var starKey []byte // the rest of the key behind what the last star takes; nil before the first star
	for len(key) > 0 {
		if p != "" && p[0] == '*' {
			p = p[1:]
			afterStar, starKey = p, key
			continue
		}
		if rest, ok := p.matchByte(key[0]); ok {
			p, key = rest, key[1:]
			continue
		}
		if starKey == nil {
			return false
		}
		starKey = starKey[1:]
		p, key = afterStar, starKey
	}
	return strings.Trim(string(p), "*") == ""
}

// matchByte matches the first element of p, which is no star.
func (p Pattern) matchByte(c byte) (rest Pattern, ok bool) {
	switch {
	case p == "":
		return p, false
	case p[0] == '?':
		return p[1:], true
	case p[0] == '[':
		return p[1:].matchClass(c)
	case p[0] == '\\' && len(p) > 1:
		return p[2:], p[1] == c
	}
	return p[1:], p[0] == c
}

// matchClass matches a class, whose opening bracket is before p. The end of the pattern closes it too.
func (p Pattern) matchClass(c byte) (rest Pattern, ok bool) {
	negated := p != "" && p[0] == '^'
	if negated {
		p = p[1:]
	}
	for p != "" {
		switch {
		case p[0] == '\\' && len(p) > 1:
			ok, p = ok || p[1] == c, p[2:]
		case p[0] == ']':
			return p[1:], ok != negated
		case len(p) > 2 && p[1] == '-':
			ok, p = ok || min(p[0], p[2]) <= c && c <= max(p[0], p[2]), p[3:]
		default:
			ok, p = ok || p[0] == c, p[1:]
		}
	}
	return p, ok != negated
}
