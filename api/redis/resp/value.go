// Package resp is the Redis protocol, versions 2 and 3: it reads commands and encodes replies. It knows no command and no store. Its
// reader checks every length before it allocates.
package resp

import (
	"fmt"
	"strconv"
)

// Kind is the type of a reply.
type Kind uint8

// The kinds of replies. RESP2 has no maps, sets, texts or doubles: it sends them as arrays and bulk strings.
const (
	KindNull      Kind = iota // a missing value
	KindNullArray             // a missing array. RESP3 does not tell it from KindNull
	KindSimple                // a status such as OK, in Bytes
	KindError                 // a code, a space and a message, in Bytes
	KindInteger               // in Int
	KindBulk                  // any bytes, in Bytes
	KindText                  // text for people, in Bytes
	KindArray                 // in Elems
	KindSet                   // in Elems
	KindMap                   // keys and values in turn, in Elems
	KindDouble                // the text of a number, in Bytes
	KindPairs                 // members and scores in turn, in Elems. RESP3 sends an array for each pair
)

// Value is a reply. The zero Value is null. Values may share Bytes and Elems, so nobody changes them.
type Value struct {
	Kind  Kind
	Int   int64
	Bytes []byte
	Elems []Value
}

// Null returns the reply for a missing value.
func Null() Value { return Value{} }

// NullArray returns the reply for a missing array.
func NullArray() Value { return Value{Kind: KindNullArray} }

// Simple returns a status. Line breaks in it are sent as spaces.
func Simple(status string) Value { return Value{Kind: KindSimple, Bytes: []byte(status)} }

// Error returns an error, whose text begins with a code such as ERR. Line breaks in it are sent as spaces.
func Error(text string) Value { return Value{Kind: KindError, Bytes: []byte(text)} }

// Errorf is Error with a format.
func Errorf(format string, args ...any) Value {
	return Value{Kind: KindError, Bytes: fmt.Appendf(nil, format, args...)}
}

// Integer returns a number.
func Integer(n int64) Value { return Value{Kind: KindInteger, Int: n} }

// Bool returns the integer 1 or 0.
func Bool(b bool) Value {
	if b {
		return Integer(1)
	}
	return Integer(0)
}

// Bulk returns a string. Nil is the empty string.
func Bulk(b []byte) Value { return Value{Kind: KindBulk, Bytes: b} }

// BulkString is Bulk for a string.
func BulkString(s string) Value { return Bulk([]byte(s)) }

// Text returns text for people.
func Text(b []byte) Value { return Value{Kind: KindText, Bytes: b} }

// Array returns a list.
func Array(elems ...Value) Value { return Value{Kind: KindArray, Elems: elems} }

// Set returns a set.
func Set(members ...Value) Value { return Value{Kind: KindSet, Elems: members} }

// Map returns a map of keys and values, which alternate.
func Map(pairs ...Value) Value { return Value{Kind: KindMap, Elems: pairs} }

// Double returns the number that text spells.
func Double(text []byte) Value { return Value{Kind: KindDouble, Bytes: text} }

// Pairs returns a list of members and their scores, which alternate.
func Pairs(pairs ...Value) Value { return Value{Kind: KindPairs, Elems: pairs} }

// IsError reports whether v is an error.
func (v Value) IsError() bool { return v.Kind == KindError }

// String returns v in RESP3, quoted.
func (v Value) String() string { return strconv.Quote(string(v.Append(nil, RESP3))) }
