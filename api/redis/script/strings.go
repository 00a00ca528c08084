package script

import (
	"math/rand/v2"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// describe is Lua's tostring without metamethods.
func describe(v lua.LValue) string {
	if n, ok := v.(lua.LNumber); ok {
		return formatNumber(float64(n), shortDigits)
	}
	return v.String()
}

// cString cuts s at its first zero byte, as Lua does wherever it passes a string to C's library.
func cString(s string) string {
	s, _, _ = strings.Cut(s, "\x00")
	return s
}

func stringFunctions() map[string]function {
	return map[string]function{
		"byte":    (*run).stringByte,
		"char":    (*run).stringChar,
		"find":    (*run).stringFind,
		"format":  (*run).stringFormat,
		"len":     func(r *run, l *frame) int { return r.push(lua.LNumber(len(checkString(l, 1)))) },
		"lower":   editBytes(func(b []byte) { shiftLetters(b, 'A', 'a') }),
		"rep":     (*run).stringRep,
		"reverse": editBytes(slices.Reverse[[]byte]),
		"sub": func(r *run, l *frame) int {
			r.allocate(stringCost) // it shares the bytes
			return r.push(lua.LString(substring(checkString(l, 1), checkInt(l, 2), optInt(l, 3, -1))))
		},
		"upper": editBytes(func(b []byte) { shiftLetters(b, 'a', 'A') }),
	}
}

// substring takes the positions of Lua: from 1, inclusive, and from the end if they are negative.
func substring(s string, first, last int) string {
	first, last = max(position(s, first), 1), min(position(s, last), len(s))
	if first > last {
		return ""
	}
	return s[first-1 : last]
}

func position(s string, i int) int {
	if i < 0 {
		return len(s) + i + 1
	}
	return i
}

// editBytes returns a function that edits a copy of its argument.
func editBytes(edit func([]byte)) function {
	return func(r *run, l *frame) int {
		b := []byte(r.newString(checkString(l, 1)))
		edit(b)
		return r.push(lua.LString(b))
	}
}

// shiftLetters changes the case of ASCII letters. The other bytes need not be UTF-8.
func shiftLetters(b []byte, from, to byte) {
	for i, c := range b {
		if c-from < 26 {
			b[i] = c - from + to
		}
	}
}

func (r *run) stringByte(l *frame) int {
	s, first := checkString(l, 1), optInt(l, 2, 1)
	s = substring(s, first, optInt(l, 3, first))
	if len(s) > maxResults {
		l.fail("stack overflow (string slice too long)")
	}
	for i := range len(s) {
		r.push(lua.LNumber(s[i]))
	}
	return len(s)
}

func (r *run) stringChar(l *frame) int {
	b := make([]byte, l.args)
	for i := range b {
		c := checkInt(l, i+1)
		if c < 0 || c > 255 {
			l.failArg(i+1, "invalid value")
		}
		b[i] = byte(c)
	}
	return r.push(r.newString(string(b)))
}

func (r *run) stringFind(l *frame) int {
	s, wanted := checkString(l, 1), checkString(l, 2)
	if lua.LVIsFalse(l.arg(4)) && strings.ContainsAny(cString(wanted), "^$*+?.([%-") {
		r.refuse("ringkv has no patterns in Lua; string.find(s, text, 1, true) finds plain text")
	}
	start := min(max(position(s, optInt(l, 3, 1))-1, 0), len(s))
	i := index(s[start:], wanted)
	if i < 0 {
		return r.push(lua.LNil)
	}
	return r.push(lua.LNumber(start+i+1), lua.LNumber(start+i+len(wanted)))
}

// index is strings.Index in linear time. That can take the product of both lengths, and no deadline interrupts it. So a long text is
// found by Rabin-Karp, with a base that no script knows.
func index(s, wanted string) int {
	const short, prime = 64, 1<<31 - 1
	n := len(wanted)
	start := strings.Index(s, wanted[:min(n, short)])
	if start < 0 || strings.HasPrefix(s[start:], wanted) {
		return start
	}
	base := 2 + rand.Uint64N(prime-2)
	var want, window uint64
	weight := uint64(1) // of the byte that leaves the window
	for i := range n {
		want = (want*base + uint64(wanted[i])) % prime
		weight = weight * base % prime
	}
	for i := start; i < len(s); i++ {
		window = window*base + uint64(s[i])
		if i-n >= start {
			window += (prime - weight) * uint64(s[i-n])
		}
		window %= prime
		if window == want && strings.HasSuffix(s[:i+1], wanted) {
			return i + 1 - n
		}
	}
	return -1
}

func (r *run) stringRep(l *frame) int {
	s, count := checkString(l, 1), max(checkInt(l, 2), 0)
	r.allocate(stringCost + int(min(int64(len(s))*int64(count), MaxAllocated)))
	return r.push(lua.LString(strings.Repeat(s, count)))
}
