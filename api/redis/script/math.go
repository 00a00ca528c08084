package script

import (
	"math"
	"math/rand/v2"

	lua "github.com/yuin/gopher-lua"
)

const radiansPerDegree = math.Pi / 180

func mathFunctions() map[string]function {
	functions := map[string]function{
		"frexp": func(r *run, l *frame) int {
			fraction, exponent := math.Frexp(checkNumber(l, 1))
			return r.push(lua.LNumber(fraction), lua.LNumber(exponent))
		},
		"ldexp": func(r *run, l *frame) int {
			exponent := checkInt(l, 2)
			return r.push(lua.LNumber(math.Ldexp(checkNumber(l, 1), exponent)))
		},
		"max":    extreme(func(a, b float64) bool { return a > b }),
		"min":    extreme(func(a, b float64) bool { return a < b }),
		"modf":   (*run).mathModf,
		"random": (*run).mathRandom,
		"randomseed": func(r *run, l *frame) int {
			r.random = new(uint64(toInt64(checkNumber(l, 1)))<<16 | 0x330E)
			return 0
		},
	}
	for name, fn := range map[string]func(float64) float64{
		"abs": math.Abs, "acos": math.Acos, "asin": math.Asin, "atan": math.Atan, "ceil": math.Ceil, "cos": math.Cos, "cosh": math.Cosh,
		"exp": math.Exp, "floor": math.Floor, "log": math.Log, "log10": log10, "sin": math.Sin, "sinh": math.Sinh, "sqrt": math.Sqrt,
		"tan": math.Tan, "tanh": math.Tanh,
		"deg": func(x float64) float64 { return x / radiansPerDegree },
		"rad": func(x float64) float64 { return x * radiansPerDegree },
	} {
		functions[name] = func(r *run, l *frame) int { return r.push(lua.LNumber(fn(checkNumber(l, 1)))) }
	}
	for name, fn := range map[string]func(x, y float64) float64{"atan2": math.Atan2, "fmod": math.Mod, "mod": math.Mod, "pow": power} {
		functions[name] = func(r *run, l *frame) int {
			y := checkNumber(l, 2)
			return r.push(lua.LNumber(fn(checkNumber(l, 1), y)))
		}
	}
	return functions
}

func extreme(beats func(a, b float64) bool) function {
	return func(r *run, l *frame) int {
		best := checkNumber(l, 1)
		for i := 2; i <= l.args; i++ {
			if n := checkNumber(l, i); beats(n, best) {
				best = n
			}
		}
		return r.push(lua.LNumber(best))
	}
}

func (r *run) mathModf(l *frame) int {
	whole, fraction := math.Modf(checkNumber(l, 1))
	if math.IsInf(whole, 0) {
		fraction = math.Copysign(0, whole)
	}
	return r.push(lua.LNumber(whole), lua.LNumber(fraction))
}

// log10 is exact for powers of ten, unlike that of Go. Scripts count digits with it.
func log10(x float64) float64 {
	n := math.Log10(x)
	if whole := math.Round(n); power(10, whole) == x {
		return whole
	}
	return n
}

// power is C's pow. Go's rounds after each multiplication, so 1.05^30 would differ in its last digits, and 8^(1/3) be below 2.
// power computes with twice the precision and rounds once. Each bit of the exponent stands for a square, or behind the point a root.
func power(x, y float64) float64 {
	rough := math.Pow(x, y)
	moderate := func(n float64) bool { return math.Abs(n) > 1e-290 && math.Abs(n) < 1e290 }
	if !moderate(x) || !moderate(y) || !moderate(rough) || math.Abs(y) > math.MaxInt32 {
		return rough
	}
	result, factor := wideFloat{1, 0}, wideFloat{x, 0}
	if y < 0 {
		factor = wideFloat{1 / x, math.FMA(-x, 1/x, 1) / x}
	}
	whole, fraction := math.Modf(math.Abs(y))
	for root := factor; fraction > 0; {
		root = root.sqrt()
		fraction *= 2
		if fraction >= 1 {
			result = result.times(root)
			fraction--
		}
	}
	for n := int(whole); n > 0; n /= 2 {
		if n%2 == 1 {
			result = result.times(factor)
		}
		factor = factor.times(factor)
	}
	return result.high
}

// wideFloat is the sum of a rounded number and its rounding error.
type wideFloat struct{ high, low float64 }

func (a wideFloat) times(b wideFloat) wideFloat {
	high := float64(a.high * b.high)
	low := math.FMA(a.high, b.high, -high) + a.high*b.low + a.low*b.high
	sum := high + low
	return wideFloat{sum, low - (sum - high)}
}

func (a wideFloat) sqrt() wideFloat {
	high := math.Sqrt(a.high)
	return wideFloat{high, (math.FMA(-high, high, a.high) + a.low) / (2 * high)}
}

// mathRandom uses POSIX's lrand48, so that a seed gives the numbers that it gives in Redis.
func (r *run) mathRandom(l *frame) int {
	if r.random == nil {
		r.random = new(rand.Uint64())
	}
	*r.random = (*r.random*0x5DEECE66D + 11) % (1 << 48)
	n := float64(*r.random>>17%math.MaxInt32) / math.MaxInt32
	low := 1.0
	switch l.args {
	case 0:
		return r.push(lua.LNumber(n))
	case 1:
	case 2:
		low = math.Trunc(checkNumber(l, 1))
	default:
		l.fail("wrong number of arguments")
	}
	high := math.Trunc(checkNumber(l, l.args))
	if low > high {
		l.failArg(l.args, "interval is empty")
	}
	return r.push(lua.LNumber(low + math.Floor(n*(high-low+1))))
}
