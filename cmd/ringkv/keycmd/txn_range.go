package keycmd

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// rangeArgs are the terms of a flag such as --list PREFIX,start=KEY,limit=N.
type rangeArgs struct {
	client.Range
	numbers  map[string]int // those of min, max and limit that were given
	keysOnly bool
}

// parseRange parses a prefix and the terms after it: start, end, and those that own names.
func parseRange(text string, own ...string) (rangeArgs, error) {
	terms, names := strings.Split(text, ","), append([]string{"start", "end"}, own...)
	r := rangeArgs{Range: client.Range{Prefix: terms[0]}, numbers: make(map[string]int)}
	var seen []string
	for _, term := range terms[1:] {
		name, value, hasValue := strings.Cut(term, "=")
		switch {
		case !slices.Contains(names, name):
			return r, fmt.Errorf("%q: want one of %s. A comma in a prefix or bound needs the JSON form", term, strings.Join(names, ", "))
		case slices.Contains(seen, name):
			return r, fmt.Errorf("%q: %s is given twice", term, name)
		case name == "keys-only" && hasValue:
			return r, fmt.Errorf("%q: keys-only takes no value", term)
		case name == "keys-only":
			r.keysOnly = true
		case value == "": // an empty variable must not widen a delete
			return r, fmt.Errorf("%q: %s needs a value", term, name)
		case name == "start":
			r.Start = value
		case name == "end":
			r.End = value
		default:
			n, err := strconv.Atoi(value)
			if err != nil || n < 0 || n > api.MaxRangeKeys {
				return r, fmt.Errorf("%q: want a number of keys up to %d", term, api.MaxRangeKeys)
			}
			r.numbers[name] = n
		}
		seen = append(seen, name)
	}
	return r, nil
}

// number returns a term's number, or otherwise if it was not given.
func (r *rangeArgs) number(name string, otherwise int) int {
	if n, given := r.numbers[name]; given {
		return n
	}
	return otherwise
}

func (s *shortTxn) count(text string) error {
	r, err := parseRange(text, "min", "max")
	if err != nil {
		return err
	}
	if len(r.numbers) == 0 {
		return errors.New("want min=N, max=N or both after the prefix")
	}
	s.step(func(t *client.Txn) { t.IfCount(r.Range, r.number("min", 0), r.number("max", client.NoMax)) })
	return nil
}

// limitedOp adds an operation on the first keys of a range.
type limitedOp func(t *client.Txn, r client.Range, limit int) *client.Txn

func (s *shortTxn) list(withValues, keysOnly limitedOp) func(string) error {
	return func(text string) error {
		r, err := parseRange(text, "limit", "keys-only")
		if err != nil {
			return err
		}
		op := withValues
		if r.keysOnly {
			op = keysOnly
		}
		s.step(func(t *client.Txn) { op(t, r.Range, r.number("limit", api.DefaultListLimit)) })
		return nil
	}
}

func (s *shortTxn) deleteRange(all func(*client.Txn, client.Range) *client.Txn, first limitedOp) func(string) error {
	return func(text string) error {
		r, err := parseRange(text, "limit")
		if err != nil {
			return err
		}
		if limit, given := r.numbers["limit"]; given {
			s.step(func(t *client.Txn) { first(t, r.Range, limit) })
		} else {
			s.step(func(t *client.Txn) { all(t, r.Range) })
		}
		return nil
	}
}
