package resp

import (
	"strconv"
	"strings"
)

// ParseInt parses a number of 64 bits as Redis does: without a plus sign, leading zeros, spaces or -0.
func ParseInt(text []byte) (int64, bool) {
	digits := text
	if len(text) > 1 && text[0] == '-' {
		digits = text[1:]
	}
	if len(digits) == 0 || len(digits) > 19 || digits[0] < '0' || digits[0] == '0' && len(text) > 1 {
		return 0, false
	}
	n, err := strconv.ParseInt(string(text), 10, 64)
	return n, err == nil
}

// Spaces are the bytes that C skips before a number.
const Spaces = " \t\n\v\f\r"

// ParseFloat is C's strtod, for a whole text without Spaces. Its errors are those of strconv.ParseFloat.
func ParseFloat(text string) (float64, error) {
	if strings.Contains(text, "_") {
		return 0, strconv.ErrSyntax
	}
	if strings.ContainsAny(text, "xX") && !strings.ContainsAny(text, "pP") {
		text += "p0" // Go wants an exponent
	}
	return strconv.ParseFloat(text, 64)
}

// Is reports whether arg is the word, in any case of ASCII. The word is in lower case.
func Is(arg []byte, word string) bool {
	if len(arg) != len(word) {
		return false
	}
	for i, c := range arg {
		if lower(c) != word[i] {
			return false
		}
	}
	return true
}

// AppendLower appends arg to dst, with its ASCII letters in lower case.
func AppendLower(dst, arg []byte) []byte {
	for _, c := range arg {
		dst = append(dst, lower(c))
	}
	return dst
}

func lower(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}
