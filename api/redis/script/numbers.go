package script

import (
	"errors"
	"math"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/ringkv/ringkv/api/redis/resp"
)

// The significant digits of a number that becomes a string.
const (
	shortDigits = 14 // in Lua
	exactDigits = 17 // as an argument of a command
)

// formatNumber is C's "%.*g".
func formatNumber(n float64, digits int) string {
	switch {
	case math.IsNaN(n) && math.Signbit(n):
		return "-nan"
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
	s = strings.Trim(cString(s), resp.Spaces)
	if strings.EqualFold(s, "-nan") {
		return math.Copysign(math.NaN(), -1), true
	}
	n, err := resp.ParseFloat(s)
	return n, err == nil || errors.Is(err, strconv.ErrRange)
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

func (r *run) toNumber(l *frame) int {
	var n float64
	var ok bool
	if base := optInt(l, 2, 10); base == 10 {
		n, ok = toNumber(checkAny(l, 1))
	} else {
		digits := checkString(l, 1)
		if base < 2 || base > 36 {
			l.failArg(2, "base out of range")
		}
		n, ok = parseUnsigned(digits, base)
	}
	if !ok {
		return r.push(lua.LNil)
	}
	return r.push(lua.LNumber(n))
}

// parseUnsigned is C's strtoul, for a whole string. A negative number wraps around.
func parseUnsigned(s string, base int) (float64, bool) {
	s, negative := strings.CutPrefix(strings.Trim(cString(s), resp.Spaces), "-")
	if !negative {
		s = strings.TrimPrefix(s, "+")
	}
	if base == 16 && len(s) > 2 && strings.EqualFold(s[:2], "0x") {
		s = s[2:]
	}
	for i := range len(s) { // ParseUint stops looking at an overflow
		if _, err := strconv.ParseUint(s[i:i+1], base, 64); err != nil {
			return 0, false
		}
	}
	n, err := strconv.ParseUint(s, base, 64)
	if negative && err == nil {
		n = -n
	}
	return float64(n), s != ""
}
