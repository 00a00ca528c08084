package fieldindex

import (
	"bytes"
	"crypto/sha256"
	"slices"

	"github.com/ringkv/ringkv/internal/jsondoc"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// An encoded field is tagNull, tagUnfit, or tagValue and one of these:
//
//	text      its first 256 bytes, with 0xff after each zero; then 0 1, or for a longer text 0 2 and the SHA-256 of all of it
//	number    see appendNumber
//	decimal   as a number
//	time      see appendTime
//	boolean   0 or 1
//
// No encoding begins another one of the same type, so the fields of a record can follow each other without a separator. A misfit has a
// second position, which is tagMisfit and its key. So the misfits lie before all other positions, in the order of their keys.
const (
	tagMisfit = 0
	tagNull   = 1
	tagValue  = 2
	tagUnfit  = 3 // since feature.Totals

	afterZero = 0xff
	wholeText = 1
	cutText   = 2
)

// OrderedTextBytes is how many bytes of a text decide its order.
const OrderedTextBytes = 256

// AppendMisfitTag appends what stands in place of the fields in the second position of a misfit.
func AppendMisfitTag(dst []byte) []byte { return append(dst, tagMisfit) }

// Encoder encodes the fields of values. It reuses its memory. The zero value is ready for use.
type Encoder struct {
	// Legacy selects the rules below feature.Totals: an unfit field is null, and a time fits only as RFC 3339 spells it. They give other
	// fields only to the records that are misfits by them.
	Legacy bool

	finder jsondoc.Finder
	paths  []jsondoc.Path
	found  []jsondoc.Found
	fields []byte
}

// Encode parses a value once, and calls yield for each of at most MaxCovering indexes. The fields are valid until yield returns. It takes
// time linear in the length of the value.
func (e *Encoder) Encode(indexes []*Index, value []byte, contentType string, yield func(x *Index, fields []byte, misfit bool)) {
	e.paths, e.found = e.paths[:0], e.found[:0]
	for _, x := range indexes {
		e.paths = append(e.paths, x.paths...)
	}
	e.found = slices.Grow(e.found, len(e.paths))[:len(e.paths)]
	isJSON := MayBeJSON(contentType) && e.finder.Find(value, e.paths, e.found) == nil
	found := e.found
	for _, x := range indexes {
		misfit := e.encodeFields(x.Fields, found[:len(x.Fields)], isJSON)
		yield(x, e.fields, misfit)
		found = found[len(x.Fields):]
	}
	clear(e.found) // the tokens would keep the value alive
}

// MayBeJSON reports whether a value with this content type can have fields.
func MayBeJSON(contentType string) bool {
	_, coding := keyformat.SplitMediaType(contentType)
	return coding == "" && contentType != keyformat.RedisHash && contentType != keyformat.RedisSet && contentType != keyformat.RedisSortedSet
}

// encodeFields sets e.fields, and reports whether the record is a misfit.
func (e *Encoder) encodeFields(fields []Field, found []jsondoc.Found, isJSON bool) (misfit bool) {
	usable := isJSON
	for _, f := range found {
		usable = usable && !f.Repeated
	}
	e.fields = e.fields[:0]
	for i, f := range fields {
		tag := len(e.fields)
		if usable {
			e.fields = e.AppendField(e.fields, f.Type, found[i].Token)
		} else {
			e.fields = AppendUnfit(e.fields)
		}
		if e.fields[tag] != tagUnfit {
			continue
		}
		misfit = true
		if e.Legacy {
			e.fields[tag] = tagNull
		}
	}
	return misfit
}

// AppendField appends the encoding of a field. token is a valid JSON value, or nil if the field is absent.
func (e *Encoder) AppendField(dst []byte, t Type, token []byte) []byte {
	if isNull(token) {
		return append(dst, tagNull)
	}
	if encoded, fits := e.appendValue(dst, t, token); fits {
		return encoded
	}
	return AppendUnfit(dst)
}

// AppendUnfit appends the encoding of a field that does not fit its type.
func AppendUnfit(dst []byte) []byte { return append(dst, tagUnfit) }

func isNull(token []byte) bool { return token == nil || string(token) == "null" }

// appendValue appends the encoding of a valid JSON value, or returns false if that does not fit the type.
func (e *Encoder) appendValue(dst []byte, t Type, token []byte) (_ []byte, fits bool) {
	dst = append(dst, tagValue)
	switch t {
	case Number:
		return appendNumber(dst, token)
	case Decimal:
		if text, ok := e.unquote(token); ok {
			return appendQuotedNumber(dst, text)
		}
		return appendNumber(dst, token)
	case Boolean:
		if string(token) == "true" {
			return append(dst, 1), true
		}
		return append(dst, 0), string(token) == "false"
	case Time:
		text, ok := e.unquote(token)
		if !ok {
			return dst, false
		}
		return appendTime(dst, text, e.Legacy)
	case Text:
		text, ok := e.unquote(token)
		return appendText(dst, text), ok
	}
	panic("fieldindex: unknown type " + string(t))
}

func (e *Encoder) unquote(token []byte) (text []byte, ok bool) {
	if token[0] != '"' {
		return nil, false
	}
	return e.finder.Unquote(token)
}

func appendText(dst, text []byte) []byte {
	for _, c := range text[:min(len(text), OrderedTextBytes)] {
		dst = append(dst, c)
		if c == 0 {
			dst = append(dst, afterZero)
		}
	}
	if len(text) <= OrderedTextBytes {
		return append(dst, 0, wholeText)
	}
	hash := sha256.Sum256(text)
	return append(append(dst, 0, cutText), hash[:]...)
}

// textLength returns the length of the encoded text that begins b. That exceeds the length of b if it is incomplete.
func textLength(b []byte) int {
	for at := 0; ; at += 2 {
		zero := bytes.IndexByte(b[at:], 0)
		if zero < 0 || at+zero+1 == len(b) {
			return len(b) + 1
		}
		at += zero
		switch b[at+1] {
		case wholeText:
			return at + 2
		case cutText:
			return at + 2 + sha256.Size
		}
	}
}

// KeyAt returns the key in a position of x, and aliases that. It returns nil if the position is malformed.
func (x *Index) KeyAt(position []byte) []byte {
	if len(position) > 1 && position[0] == tagMisfit {
		return position[1:]
	}
	for _, f := range x.Fields {
		n := fieldLength(f.Type, position)
		if n >= len(position) {
			return nil
		}
		position = position[n:]
	}
	return position
}

// fieldLength returns the length of the encoded field that begins b. That exceeds the length of b if it is incomplete.
func fieldLength(t Type, b []byte) int {
	if len(b) == 0 || b[0] != tagValue {
		return 1
	}
	switch t {
	case Text:
		return 1 + textLength(b[1:])
	case Number, Decimal:
		return 1 + numberLength(b[1:])
	case Time:
		return 1 + timeBytes
	case Boolean:
		return 2
	}
	panic("fieldindex: unknown type " + string(t))
}

// BelongsAt reports whether a record with this value has a position in x.
func (e *Encoder) BelongsAt(x *Index, position, value []byte, contentType string) (belongs bool) {
	e.Encode([]*Index{x}, value, contentType, func(_ *Index, fields []byte, misfit bool) {
		belongs = bytes.HasPrefix(position, fields) || misfit && position[0] == tagMisfit
	})
	return belongs
}
