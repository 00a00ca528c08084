package command

import (
	"bytes"
	"errors"
	"math"
	"math/big"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/api/redis/resp"
)

// INCRBYFLOAT computes in the long double of x86, as Redis does there. With a float64, 0.1 and 0.2 would not add up to 0.3.
const (
	longMantissaBits = 64
	longMaxExponent  = 16384
	longDecimals     = 17
	longMaxText      = 5 << 10
)

//nolint:gochecknoglobals // constants
var (
	errFloat    = resp.Error("ERR value is not a valid float")
	errInfinite = resp.Error("ERR increment would produce NaN or Infinity")
)

// parseLong parses a long double, which may be infinite. It returns nil if text is none.
func parseLong(text []byte) *big.Float {
	n, err := resp.ParseFloat(string(text))
	switch {
	case len(text) >= longMaxText, errors.Is(err, strconv.ErrSyntax), math.IsNaN(n):
		return nil
	case err == nil && math.IsInf(n, 0):
		return big.NewFloat(n)
	}
	long, _, err := big.ParseFloat(string(text), 0, longMantissaBits, big.ToNearestEven)
	if err != nil || !fitsLong(long) {
		return nil
	}
	return long
}

func fitsLong(n *big.Float) bool {
	exponent := n.MantExp(nil)
	return !n.IsInf() && exponent <= longMaxExponent && exponent > -longMaxExponent-longMantissaBits
}

// sumOfLongs returns a + b as a string without an exponent, or an error.
func sumOfLongs(a, b *big.Float) resp.Value {
	if a.IsInf() || b.IsInf() {
		return errInfinite
	}
	total := new(big.Float).SetPrec(longMantissaBits).Add(a, b)
	if !fitsLong(total) {
		return errInfinite
	}
	text := strings.TrimSuffix(strings.TrimRight(total.Text('f', longDecimals), "0"), ".")
	if text == "-0" {
		text = "0"
	}
	return resp.BulkString(text)
}

// parseScore parses a score or a weight. It refuses NaN, and a number that would be rounded to infinity or to zero.
func parseScore(text []byte) (float64, bool) {
	n, err := resp.ParseFloat(string(text))
	if n == 0 && err == nil {
		if exponent := bytes.IndexAny(text, "eEpP"); exponent >= 0 {
			text = text[:exponent]
		}
		return n, !bytes.ContainsAny(text, "123456789")
	}
	return n, err == nil && !math.IsNaN(n)
}
