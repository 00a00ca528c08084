package script

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"strings"
)

// conversion matches the flags, the width and the precision behind a percent sign.
var conversion = regexp.MustCompile(`^([-+ #0]*)(\d{0,2})(\.\d{0,2})?`)

func (r *run) stringFormat(l *frame) int {
	var parts []string
	for format, arg := checkString(l, 1), 2; ; {
		r.work(1)
		r.allocate(slotCost)
		plain, rest, found := strings.Cut(format, "%")
		if parts = append(parts, plain); !found {
			return r.push(r.join(parts, ""))
		}
		if strings.HasPrefix(rest, "%") {
			parts, format = append(parts, "%"), rest[1:]
			continue
		}
		m := conversion.FindStringSubmatch(rest[:min(len(rest), 16)])
		rest = rest[len(m[0]):]
		switch {
		case arg > l.args:
			l.failArg(arg, "no value")
		case len(m[1]) > 5:
			l.fail("invalid format (repeated flags)")
		}
		parts = append(parts, r.convert(l, arg, m[1], m[2], m[3], rest[:min(len(rest), 1)]))
		format, arg = rest[1:], arg+1
	}
}

var quoter = strings.NewReplacer(`"`, `\"`, `\`, `\\`, "\n", "\\\n", "\r", `\r`, "\x00", `\000`)

// convert formats one argument as C's printf does.
func (r *run) convert(l *frame, arg int, flags, width, precision, verb string) string {
	switch verb {
	case "q":
		r.allocate(4 * len(checkString(l, arg)))
		return `"` + quoter.Replace(checkString(l, arg)) + `"`
	case "s":
		s := checkString(l, arg)
		if precision == "" && len(s) >= 100 { // Lua does not pass it to C
			return s
		}
		return pad(cString(s), flags, width, precision)
	case "c":
		return cString(pad(string([]byte{byte(checkInt(l, arg))}), flags, width, ""))
	case "d", "i", "o", "u", "x", "X":
		return string(r.newString(formatInteger(checkNumber(l, arg), flags, width, precision, verb)))
	case "e", "E", "f", "g", "G":
		return string(r.newString(formatFloat(checkNumber(l, arg), flags, width, precision, verb)))
	}
	if "0" <= verb && verb <= "9" {
		l.fail("invalid format (width or precision too long)")
	}
	l.fail("invalid option '%%%s' to 'format'", cString(verb))
	return ""
}

func formatInteger(n float64, flags, width, precision, verb string) string {
	magnitude, prefix := uint64(toInt64(n)), ""
	switch {
	case verb == "d" || verb == "i":
		prefix = sign(toInt64(n) < 0, flags)
		if prefix == "-" {
			magnitude = -magnitude
		}
	case n >= 1<<63 && n < 1<<64:
		magnitude = uint64(n)
	}
	if strings.Contains("iu", verb) {
		verb = "d"
	}
	digits := fmt.Sprintf("%"+precision+verb, magnitude)
	switch {
	case !strings.Contains(flags, "#"):
	case verb == "o" && !strings.HasPrefix(digits, "0"):
		prefix = "0"
	case strings.EqualFold(verb, "x") && magnitude != 0:
		prefix = "0" + verb
	}
	if precision == "" && strings.Contains(flags, "0") && !strings.Contains(flags, "-") {
		prefix += strings.Repeat("0", len(pad(prefix+digits, "", width, ""))-len(prefix+digits))
	}
	return pad(prefix+digits, flags, width, "")
}

func formatFloat(n float64, flags, width, precision, verb string) string {
	if !math.IsInf(n, 0) && !math.IsNaN(n) {
		return fmt.Sprintf("%"+flags+width+cmp.Or(precision, ".6")+verb, n)
	}
	text := sign(math.Signbit(n), flags) + formatNumber(math.Abs(n), shortDigits)
	if verb == "E" || verb == "G" {
		text = strings.ToUpper(text)
	}
	return pad(text, flags, width, "")
}

func sign(negative bool, flags string) string {
	switch {
	case negative:
		return "-"
	case strings.Contains(flags, "+"):
		return "+"
	case strings.Contains(flags, " "):
		return " "
	}
	return ""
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
