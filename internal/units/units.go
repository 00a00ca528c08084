// Package units converts between text and durations, sizes and points in time.
//
// It parses them as people type them. Flags, variables, the configuration file and imported files all use it, so they accept the same
// forms. What is ambiguous is an error that names the forms to choose from. FormatBytes prints sizes for health and the commands.
package units

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

const day = 24 * time.Hour

// durationUnits has the names of the units of time, in lower case. Names of three letters or more may have a plural s.
var durationUnits = map[string]time.Duration{
	"ms": time.Millisecond, "millisecond": time.Millisecond,
	"s": time.Second, "sec": time.Second, "second": time.Second,
	"m": time.Minute, "min": time.Minute, "minute": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hrs": time.Hour, "hour": time.Hour,
	"d": day, "day": day,
	"w": 7 * day, "week": 7 * day,
}

// sizeUnits has the names of the units of size, in lower case. Those without a b are the forms of Kubernetes.
var sizeUnits = map[string]int64{
	"": 1, "b": 1,
	"kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
	"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
}

// term matches a number and its unit at the beginning of a text.
var term = regexp.MustCompile(`^(\d{1,20}(?:\.\d{1,20})?)[ \x{a0}]*([a-zA-Z]*) *`)

var (
	errDuration = errors.New("want a duration such as 500ms, 30s, 1h30m or 7d")
	errSize     = errors.New("want a number of bytes, or a size such as 512MiB or 1.5GB")
	errTooLarge = errors.New("this is too large")
)

// Duration parses what time.ParseDuration does, and also days, weeks and units in words: 7d, 1d12h, 2 weeks. A day has 24 hours.
func Duration(text string) (time.Duration, error) {
	text = strings.TrimSpace(text)
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	var sum time.Duration
	for rest := text; ; {
		m := term.FindStringSubmatch(rest)
		if m == nil {
			return 0, errDuration
		}
		unit, known := durationUnit(m[2])
		switch {
		case m[1] == text:
			return 0, fmt.Errorf("missing unit: write %[1]ss for seconds, or use ms, m, h or d", text)
		case m[2] == "M":
			return 0, errors.New("the unit M may mean minutes or months: write m for minutes, or d for days")
		case !known:
			return 0, errDuration
		}
		n, err := times(m[1], int64(unit))
		if err != nil {
			return 0, err
		}
		if sum += time.Duration(n); sum < 0 {
			return 0, errTooLarge
		}
		if rest = rest[len(m[0]):]; rest == "" {
			return sum, nil
		}
	}
}

func durationUnit(name string) (time.Duration, bool) {
	if name = strings.ToLower(name); len(name) > 3 {
		name = strings.TrimSuffix(name, "s")
	}
	unit, known := durationUnits[name]
	return unit, known
}

// Bytes parses a number of bytes, or a size such as 2GiB (powers of 1,024) or 1.5GB (powers of 1,000). It rounds down to whole bytes.
func Bytes(text string) (int64, error) {
	text = strings.TrimSpace(text)
	m := term.FindStringSubmatch(text)
	if m == nil || m[0] != text {
		return 0, errSize
	}
	name := strings.ToLower(m[2])
	unit, known := sizeUnits[name]
	switch {
	case !known && sizeUnits[name+"ib"] > 0: // Docker and Kubernetes disagree on 2G
		return 0, fmt.Errorf("the unit is ambiguous: write %[1]s%[2]siB (powers of 1,024) or %[1]s%[2]sB (powers of 1,000)", m[1], strings.ToUpper(name))
	case !known, unit == 1 && strings.Contains(m[1], "."):
		return 0, errSize
	}
	return times(m[1], unit)
}

// times multiplies a decimal number by a unit.
func times(number string, unit int64) (int64, error) {
	if strings.HasSuffix(number, ".000") {
		return 0, fmt.Errorf("%s may mean thousands: write it without the point", number)
	}
	r, _ := new(big.Rat).SetString(number) // term has checked it
	n := new(big.Int).Mul(r.Num(), big.NewInt(unit))
	if !n.Quo(n, r.Denom()).IsInt64() {
		return 0, errTooLarge
	}
	return n.Int64(), nil
}
