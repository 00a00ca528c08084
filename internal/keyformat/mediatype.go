package keyformat

import "strings"

// This file stores the media type of a value and its Content-Encoding as one text. The Content-Encoding becomes the last parameter of the
// media type:
//
//	text/html; charset=utf-8; ringkv-content-encoding="gzip"
//
// So a stored value has one field for both, and a value that is copied with that text, as from an export, keeps its Content-Encoding.

// HolderParameter and a random text end the media type of an ephemeral key. That tells the key from a successor's with the same
// value. The version cannot do that: it is unknown after a renewal whose response was lost. Nodes know a renewal by it.
const HolderParameter = "; ringkv-holder="

const (
	codingParam = `; ringkv-content-encoding="`
	codingEnd   = `"`
)

// JoinMediaType returns the text to store for a media type and a content coding, which may be empty.
func JoinMediaType(mediaType, coding string) string {
	if coding == "" {
		return mediaType
	}
	mediaType, _ = SplitMediaType(mediaType) // the coding takes precedence over a copied parameter
	return mediaType + codingParam + coding + codingEnd
}

// SplitMediaType is the inverse of JoinMediaType. It accepts any text. Replicas call it while they apply log entries, so no release may
// change a result.
func SplitMediaType(stored string) (mediaType, coding string) {
	rest, closed := strings.CutSuffix(stored, codingEnd)
	if !closed {
		return stored, ""
	}
	at := strings.LastIndex(rest, codingParam)
	if at < 0 {
		return stored, ""
	}
	coding = rest[at+len(codingParam):]
	if !IsCodingList(coding) {
		return stored, ""
	}
	return stored[:at], coding
}

// MaxJoinedMediaType returns the length of the longest result of JoinMediaType for a media type and a coding of at most limit bytes each.
func MaxJoinedMediaType(limit int) int { return 2*limit + len(codingParam) + len(codingEnd) }

// IsMediaType reports whether s is what a PUT can store: the value of a header field (RFC 9110, 5.5). It need not be ASCII or UTF-8.
func IsMediaType(s string) bool {
	return s != "" && strings.Trim(s, " \t") == s && !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f })
}

// IsCodingList reports whether s can be a list of codings. Such a list needs no escapes in a quoted string.
func IsCodingList(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(c rune) bool {
		return (c|0x20 < 'a' || c|0x20 > 'z') && (c < '0' || c > '9') && !strings.ContainsRune("-!#$%&'*+.^_`|~, \t", c)
	})
}

// IsSmallEphemeral reports whether a value is that of an ephemeral key, and has at most 4 KiB. The renewals of such keys never wait.
func IsSmallEphemeral(contentType string, valueBytes int) bool {
	return valueBytes <= 4<<10 && strings.Contains(contentType, HolderParameter)
}
