package script

import (
	"errors"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// The significant digits of a number that becomes a string.
const (
	shortDigits = 14 // in Lua
	exactDigits = 17 // as an argument of a command
)

const spaces = " \t\n\v\f\r"

// formatNumber is C's "%.*g".
func formatNumber(n float64, digits int) string {
	switch {
	case math.IsNaN(n):
		return "nan"
	case math.IsInf(n, 1):
		return "inf"
	case math.IsInf(n, -1):
		return "-inf"
	}
	return strconv.FormatFloat(n, 'g', digits, 64)
}

// parseNumber is C's strtod, for a whole string.
func parseNumber(s string) (n float64, ok bool) {
	s = strings.Trim(s, spaces)
	if strings.ContainsAny(s, "xX") && !strings.ContainsAny(s, "pP") {
		s += "p0" // Go wants an exponent
	}
	n, err := strconv.ParseFloat(s, 64)
	return n, (err == nil || errors.Is(err, strconv.ErrRange)) && !strings.Contains(s, "_")
}

func toNumber(v lua.LValue) (n float64, ok bool) {
	if s, ok := v.(lua.LString); ok {
		return parseNumber(string(s))
	}
	number, ok := v.(lua.LNumber)
	return float64(number), ok
}

// toInt64 drops the fraction. What does not fit becomes the lowest integer, as in Redis on x86.
func toInt64(n float64) int64 {
	if n >= -(1<<63) && n < 1<<63 {
		return int64(n)
	}
	return math.MinInt64
}

func checkNumber(l *lua.LState, arg int) float64 {
	n, ok := toNumber(l.Get(arg))
	if !ok {
		l.TypeError(arg, lua.LTNumber)
	}
	return n
}

// checkInt returns an argument that is a position or a count. It is cut to a size at which the sum of two cannot overflow.
func checkInt(l *lua.LState, arg int) int {
	const limit = 1<<30 - 1
	return int(max(-limit, min(toInt64(math.Min(checkNumber(l, arg), limit)), limit)))
}

func optInt(l *lua.LState, arg, absent int) int {
	if l.Get(arg) == lua.LNil {
		return absent
	}
	return checkInt(l, arg)
}

func (*run) toNumber(l *lua.LState) int {
	if base := optInt(l, 2, 10); base != 10 {
		if base < 2 || base > 36 {
			l.ArgError(2, "base out of range")
		}
		digits := strings.Trim(checkString(l, 1), spaces)
		if base == 16 {
			digits = strings.TrimPrefix(strings.TrimPrefix(digits, "0x"), "0X")
		}
		if n, err := strconv.ParseUint(digits, base, 64); err == nil || errors.Is(err, strconv.ErrRange) {
			return push(l, lua.LNumber(n))
		}
	} else if n, ok := toNumber(l.CheckAny(1)); ok {
		return push(l, lua.LNumber(n))
	}
	return push(l, lua.LNil)
}

// stringArithmetic returns the metamethods of strings. Without them gopher-lua would take "010" for 8, and "1_0" for 10.
func stringArithmetic() map[string]function {
	functions := make(map[string]function)
	for event, op := range map[string]func(a, b float64) float64{
		"__add": func(a, b float64) float64 { return a + b },
		"__sub": func(a, b float64) float64 { return a - b },
		"__mul": func(a, b float64) float64 { return a * b },
		"__div": func(a, b float64) float64 { return a / b },
		"__mod": func(a, b float64) float64 { return a - float64(math.Floor(a/b)*b) },
		"__pow": math.Pow,
		"__unm": func(a, _ float64) float64 { return -a },
	} {
		functions[event] = func(r *run, l *lua.LState) int {
			a, isA := toNumber(l.Get(1))
			b, isB := toNumber(l.Get(-1))
			if isA && isB {
				return push(l, lua.LNumber(op(a, b)))
			}
			return push(l, r.applyMeta(event, "perform arithmetic on", l.Get(1), l.Get(-1)))
		}
	}
	return functions
}

// mathFunctions returns those of gopher-lua, with arguments that are parsed here, and with random numbers that belong to the run.
func mathFunctions(builtin *lua.LTable) map[string]function {
	functions := make(map[string]function)
	builtin.ForEach(func(name, v lua.LValue) {
		if fn, ok := v.(*lua.LFunction); ok {
			functions[name.String()] = func(_ *run, l *lua.LState) int {
				for i := 1; i <= l.GetTop(); i++ {
					l.Replace(i, lua.LNumber(checkNumber(l, i)))
				}
				return fn.GFunction(l)
			}
		}
	})
	functions["mod"], functions["random"] = functions["fmod"], (*run).mathRandom
	functions["randomseed"] = func(r *run, l *lua.LState) int {
		r.random = rand.New(rand.NewPCG(math.Float64bits(checkNumber(l, 1)), 0))
		return 0
	}
	return functions
}

func (r *run) mathRandom(l *lua.LState) int {
	if r.random == nil {
		r.random = rand.New(rand.NewPCG(rand.Uint64(), 0))
	}
	n, low := r.random.Float64(), 1.0
	if l.GetTop() == 0 {
		return push(l, lua.LNumber(n))
	}
	if l.GetTop() > 1 {
		low = math.Trunc(checkNumber(l, 1))
	}
	high := math.Trunc(checkNumber(l, l.GetTop()))
	if low > high {
		l.ArgError(l.GetTop(), "interval is empty")
	}
	return push(l, lua.LNumber(low+math.Floor(n*(high-low+1))))
}
