package jsondoc

import (
	"bytes"
	"errors"
	"fmt"
)

// CheckScalar returns an error for users unless text is a JSON string, a boolean, null, or a 64-bit integer without fraction or exponent.
// White space may surround it.
func CheckScalar(text []byte) error {
	_, err := parseScalar(text)
	return err
}

// Equal reports whether a member equals a scalar. Strings are compared after unescaping, and integers by value, so -0 equals 0.
// A string with a lone surrogate equals nothing, and neither does what CheckScalar refuses, such as 1.0 or 1e3.
func Equal(member, scalar []byte) bool {
	a, errA := parseScalar(member)
	b, errB := parseScalar(scalar)
	switch {
	case errA != nil || errB != nil:
		return false
	case a[0] == '"' && b[0] == '"':
		a, okA := new(unquoter).Unquote(a)
		b, okB := new(unquoter).Unquote(b)
		return okA && okB && bytes.Equal(a, b)
	}
	return bytes.Equal(a, b) || isZero(a) && isZero(b)
}

// isZero recognizes the only integer that has two spellings.
func isZero(token []byte) bool { return string(token) == "0" || string(token) == "-0" }

// parseScalar returns the token of a scalar, without the white space around it.
func parseScalar(text []byte) ([]byte, error) {
	s := scanner{text: text}
	token := s.value().of(text)
	if err := s.finishRequest("the value"); err != nil {
		return nil, err
	}
	switch c := token[0]; {
	case c == '{' || c == '[':
		return nil, errors.New("a field cannot be compared with an object or an array; " +
			"point to one of its members, and give a string, a 64-bit integer, true, false or null")
	case (c == '-' || isDigit(c)) && !isInt64(token):
		return nil, fmt.Errorf("the number %.40s is not a 64-bit integer; "+
			"give an integer without a fraction or an exponent, or store such numbers as strings", token)
	}
	return token, nil
}

// isInt64 reports whether a valid JSON number is spelled as an integer, and fits in 64 bits.
func isInt64(number []byte) bool {
	limit := "9223372036854775807"
	if number[0] == '-' {
		limit = "-9223372036854775808"
	}
	fits := len(number) < len(limit) || len(number) == len(limit) && string(number) <= limit
	return fits && !bytes.ContainsAny(number, ".eE")
}
