package api

import "strconv"

// MaxVersion is the highest version. Up to this number, JSON parsers that use floating point lose no digits.
const MaxVersion Version = 1<<53 - 1

// Version is the version of a key: positive, below 2^53, higher after every change of the key. 0 means that the key
// does not exist.
type Version uint64

// AppendETag appends v as a strong entity tag, `"17"`.
func (v Version) AppendETag(dst []byte) []byte {
	dst = append(dst, '"')
	dst = strconv.AppendUint(dst, uint64(v), 10)
	return append(dst, '"')
}

// ETag returns v as a strong entity tag, `"17"`.
func (v Version) ETag() string { return string(v.AppendETag(make([]byte, 0, 22))) }

// ParseETag returns the version in a strong entity tag. It reports false for weak tags, and for tags that are not a
// version in canonical decimal form.
func ParseETag(tag string) (Version, bool) {
	if len(tag) < 3 || tag[0] != '"' || tag[len(tag)-1] != '"' {
		return 0, false
	}
	return ParseOpaqueTag(tag[1 : len(tag)-1])
}

// ParseOpaqueTag is ParseETag for a tag without its quotes.
func ParseOpaqueTag(digits string) (Version, bool) {
	n, err := strconv.ParseUint(digits, 10, 64)
	if err != nil || digits[0] == '0' {
		return 0, false
	}
	return Version(n), Version(n) <= MaxVersion
}
