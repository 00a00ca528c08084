package api

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"unicode/utf8"

	"github.com/ringkv/ringkv/api/internal/jsontext"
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
	return append(jsontext.AppendEscaped(append(dst, '"'), b), '"')
}

// text decodes a member that has the forms name and name_b64; nil if both are absent.
func text(name string, plain *string, b64 *string) ([]byte, error) {
	switch {
	case plain != nil && b64 != nil:
		return nil, &InvalidError{Where: name, Detail: "cannot be combined with " + name + "_b64"}
	case plain != nil:
		return []byte(*plain), nil
	case b64 != nil:
		b, err := decodeBase64([]byte(*b64))
		if err != nil {
			return nil, &InvalidError{Where: name + "_b64", Detail: err.Error()}
		}
		return b, nil
	default:
		return nil, nil
	}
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
