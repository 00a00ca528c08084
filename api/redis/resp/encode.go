package resp

import (
	"slices"
	"strconv"
)

// Version is a version of the protocol.
type Version uint8

// A connection speaks RESP2 until HELLO chooses RESP3.
const (
	RESP2 Version = 2
	RESP3 Version = 3
)

const (
	textFormat = "txt:"
	// maxFraming is the most that a value takes beside its Bytes and Elems: a type, a number, a format and two line ends.
	maxFraming = 1 + 20 + len(textFormat) + 4
)

// Append appends the encoding of v to dst.
func (v Value) Append(dst []byte, version Version) []byte {
	switch v.Kind {
	case KindNull, KindNullArray:
		return appendNull(dst, v.Kind, version)
	case KindSimple:
		return appendLine(dst, '+', v.Bytes)
	case KindError:
		return appendLine(dst, '-', v.Bytes)
	case KindInteger:
		return appendNumber(dst, ':', v.Int)
	case KindDouble:
		if version == RESP3 {
			return appendLine(dst, ',', v.Bytes)
		}
		return Bulk(v.Bytes).Append(dst, version)
	case KindBulk, KindText:
		if v.Kind == KindText && version == RESP3 {
			dst = append(appendNumber(dst, '=', int64(len(textFormat)+len(v.Bytes))), textFormat...)
		} else {
			dst = appendNumber(dst, '$', int64(len(v.Bytes)))
		}
		return append(append(dst, v.Bytes...), '\r', '\n')
	default:
		return v.appendAggregate(dst, version)
	}
}

// MaxLen returns an upper bound of the length of v's encoding.
func (v Value) MaxLen() int {
	n := maxFraming + len(v.Bytes)
	for _, e := range v.Elems {
		n += e.MaxLen()
	}
	return n
}

func (v Value) appendAggregate(dst []byte, version Version) []byte {
	switch n := int64(len(v.Elems)); {
	case version == RESP3 && v.Kind == KindMap:
		dst = appendNumber(dst, '%', n/2)
	case version == RESP3 && v.Kind == KindSet:
		dst = appendNumber(dst, '~', n)
	case version == RESP3 && v.Kind == KindPairs:
		dst = appendNumber(dst, '*', n/2)
		for pair := range slices.Chunk(v.Elems, 2) {
			dst = Array(pair...).Append(dst, version)
		}
		return dst
	default:
		dst = appendNumber(dst, '*', n)
	}
	for _, e := range v.Elems {
		dst = e.Append(dst, version)
	}
	return dst
}

func appendNull(dst []byte, kind Kind, version Version) []byte {
	switch {
	case version == RESP3:
		return append(dst, "_\r\n"...)
	case kind == KindNullArray:
		return append(dst, "*-1\r\n"...)
	default:
		return append(dst, "$-1\r\n"...)
	}
}

func appendNumber(dst []byte, prefix byte, n int64) []byte {
	return append(strconv.AppendInt(append(dst, prefix), n, 10), '\r', '\n')
}

// appendLine replaces line breaks, by which a key in a message could forge a reply.
func appendLine(dst []byte, prefix byte, line []byte) []byte {
	dst = append(dst, prefix)
	for _, c := range line {
		if c == '\r' || c == '\n' {
			c = ' '
		}
		dst = append(dst, c)
	}
	return append(dst, '\r', '\n')
}
