package script

import (
	"fmt"
	"math"
	"regexp"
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

func checkString(l *lua.LState, arg int) string {
	if !lua.LVCanConvToString(l.Get(arg)) {
		l.TypeError(arg, lua.LTString)
	}
	return describe(l.Get(arg))
}

func stringFunctions() map[string]function {
	return map[string]function{
		"byte":    (*run).stringByte,
		"char":    (*run).stringChar,
		"find":    (*run).stringFind,
		"format":  (*run).stringFormat,
		"len":     func(_ *run, l *lua.LState) int { return push(l, lua.LNumber(len(checkString(l, 1)))) },
		"lower":   editBytes(func(b []byte) { shiftLetters(b, 'A', 'a') }),
		"rep":     (*run).stringRep,
		"reverse": editBytes(slices.Reverse[[]byte]),
		"sub": func(r *run, l *lua.LState) int {
			r.allocate(stringCost) // it shares the bytes
			return push(l, lua.LString(substring(checkString(l, 1), checkInt(l, 2), optInt(l, 3, -1))))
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
	return func(r *run, l *lua.LState) int {
		b := []byte(r.newString(checkString(l, 1)))
		edit(b)
		return push(l, lua.LString(b))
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

func (r *run) stringByte(l *lua.LState) int {
	first := optInt(l, 2, 1)
	s := substring(checkString(l, 1), first, optInt(l, 3, first))
	if len(s) > maxResults {
		r.raise("string slice too long")
	}
	for i := range len(s) {
		l.Push(lua.LNumber(s[i]))
	}
	return len(s)
}

func (r *run) stringChar(l *lua.LState) int {
	b := make([]byte, l.GetTop())
	for i := range b {
		c := checkInt(l, i+1)
		if c < 0 || c > 255 {
			l.ArgError(i+1, "invalid value")
		}
		b[i] = byte(c)
	}
	return push(l, r.newString(string(b)))
}

func (r *run) stringFind(l *lua.LState) int {
	s, wanted := checkString(l, 1), checkString(l, 2)
	if !l.ToBool(4) && strings.ContainsAny(wanted, "^$*+?.([%-") {
		r.refuse("ringkv has no patterns in Lua; string.find(s, text, 1, true) finds plain text")
	}
	start := min(max(position(s, optInt(l, 3, 1))-1, 0), len(s))
	i := strings.Index(s[start:], wanted)
	if i < 0 {
		return push(l, lua.LNil)
	}
	return push(l, lua.LNumber(start+i+1), lua.LNumber(start+i+len(wanted)))
}

func (r *run) stringRep(l *lua.LState) int {
	s, count := checkString(l, 1), max(checkInt(l, 2), 0)
	r.allocate(stringCost + int(min(int64(len(s))*int64(count), MaxAllocated)))
	return push(l, lua.LString(strings.Repeat(s, count)))
}

// conversion matches the flags, the width, the precision and the verb behind a percent sign.
var conversion = regexp.MustCompile(`^([-+ #0]{0,5})(\d{0,2})(\.\d{0,2})?([cdiouxXeEfgGqs])`)

func (r *run) stringFormat(l *lua.LState) int {
	var parts []string
	for format, arg := checkString(l, 1), 2; ; {
		r.work(1)
		r.allocate(slotCost)
		plain, rest, found := strings.Cut(format, "%")
		if parts = append(parts, plain); !found {
			return push(l, r.join(parts, ""))
		}
		if strings.HasPrefix(rest, "%") {
			parts, format = append(parts, "%"), rest[1:]
			continue
		}
		m := conversion.FindStringSubmatch(rest[:min(len(rest), 16)])
		if m == nil {
			r.raise("invalid option '%%%.1s' to 'format'", rest)
		}
		parts = append(parts, r.convert(l, arg, m[1], m[2], m[3], m[4]))
		format, arg = rest[len(m[0]):], arg+1
	}
}

var quoter = strings.NewReplacer(`"`, `\"`, `\`, `\\`, "\n", "\\\n", "\r", `\r`, "\x00", `\000`)

// convert formats one argument as C's printf does.
func (r *run) convert(l *lua.LState, arg int, flags, width, precision, verb string) string {
	var value any
	switch verb {
	case "q":
		r.allocate(4 * len(checkString(l, arg)))
		return `"` + quoter.Replace(checkString(l, arg)) + `"`
	case "s":
		return pad(checkString(l, arg), flags, width, precision)
	case "c":
		return pad(string([]byte{byte(checkInt(l, arg))}), flags, width, "")
	case "d", "i":
		verb, value = "d", toInt64(checkNumber(l, arg))
	case "o", "u", "x", "X":
		verb, value = strings.Replace(verb, "u", "d", 1), uint64(toInt64(checkNumber(l, arg)))
	default:
		n := checkNumber(l, arg)
		if math.IsInf(n, 0) || math.IsNaN(n) {
			return pad(formatNumber(n, shortDigits), flags, width, "")
		}
		if value = n; precision == "" {
			precision = ".6"
		}
	}
	return string(r.newString(fmt.Sprintf("%"+flags+width+precision+verb, value)))
}

// pad cuts a string to a precision, and pads it to a width. Unlike Go's fmt it counts bytes.
func pad(s, flags, width, precision string) string {
	if precision != "" {
		n, _ := parseNumber("0" + precision[1:])
		s = s[:min(len(s), int(n))]
	}
	n, _ := parseNumber("0" + width)
	padding := strings.Repeat(" ", max(int(n)-len(s), 0))
	if strings.Contains(flags, "-") {
		return s + padding
	}
	return padding + s
}
