package api

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// appendText appends a JSON string member: name with b itself, or name_b64 with b in base64 if b is not UTF-8.
func appendText(dst []byte, name string, b []byte) []byte {
	dst = append(dst, '"')
	dst = append(dst, name...)
	if !utf8.Valid(b) {
		dst = append(dst, `_b64":"`...)
		dst = base64.StdEncoding.AppendEncode(dst, b)
		return append(dst, '"')
	}
	dst = append(dst, `":`...)
	return appendString(dst, b)
}

// appendString appends b, which must be valid UTF-8, as a JSON string.
func appendString[T string | []byte](dst []byte, b T) []byte {
	return append(strictjson.AppendEscaped(append(dst, '"'), b), '"')
}

// appendOptionalString appends a comma and a member with a string, unless that is empty.
func appendOptionalString(dst []byte, name, text string) []byte {
	if text == "" {
		return dst
	}
	return appendString(append(appendString(append(dst, ','), name), ':'), text)
}

// appendDuration appends a comma and a member with a duration, unless that is 0.
func appendDuration(dst []byte, name string, d time.Duration) []byte {
	if d == 0 {
		return dst
	}
	return appendString(append(appendString(append(dst, ','), name), ':'), d.String())
}

// appendArray appends a JSON array.
func appendArray[T any](dst []byte, elements []T, appendJSON func(*T, []byte) []byte) []byte {
	dst = append(dst, '[')
	for i := range elements {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendJSON(&elements[i], dst)
	}
	return append(dst, ']')
}

// forms returns b for the members name and name_b64 of a struct for encoding/json. One of them is nil.
func forms(b []byte) (plain, b64 *string) {
	if utf8.Valid(b) {
		return new(string(b)), nil
	}
	return nil, new(base64.StdEncoding.EncodeToString(b))
}

// texts decodes members that have the forms name and name_b64, and keeps the first error.
type texts struct{ err error }

// decode returns nil if both forms are absent, and after an error.
func (t *texts) decode(name string, plain, b64 *string) []byte {
	switch {
	case t.err != nil:
	case plain != nil && b64 != nil:
		t.err = &InvalidError{Where: name, Detail: "cannot be combined with " + name + "_b64"}
	case plain != nil:
		return []byte(*plain)
	case b64 != nil:
		b, err := decodeBase64([]byte(*b64))
		if err != nil {
			t.err = &InvalidError{Where: name + "_b64", Detail: err.Error()}
		}
		return b
	}
	return nil
}

// decodeBase64 decodes canonical, padded standard base64. Unlike encoding/base64 it rejects line breaks. The result
// is never nil.
func decodeBase64(text []byte) ([]byte, error) {
	if i := bytes.IndexAny(text, "\r\n"); i >= 0 {
		return nil, fmt.Errorf("is not standard base64: %w", base64.CorruptInputError(i))
	}
	b, err := base64.StdEncoding.Strict().AppendDecode(make([]byte, 0, len(text)/4*3), text)
	if err != nil {
		return nil, fmt.Errorf("is not standard base64: %w", err)
	}
	return b, nil
}
