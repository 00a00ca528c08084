package fieldindex

import (
	"bytes"
	"encoding/binary"
	"time"
)

// timeBytes is the length of an encoded time.
const timeBytes = 9

// appendTime appends the encoding of an RFC 3339 time, or returns false if text is none. The encoding is the seconds since 1970 plus 2^39
// in five bytes, and the nanoseconds as a u32. A leap second counts as the last nanosecond of the second before it.
//
// Unless it is strict, it also takes a space in place of T, absent seconds, and the offsets +0100 and +01.
//
// It does not use time.Parse, since Go releases differ in what that accepts, and all nodes must agree.
func appendTime(dst, text []byte, strict bool) (_ []byte, fits bool) {
	const dateAndMinute = "0000-00-00T00:00"
	if !hasShape(text, dateAndMinute) && (strict || !hasShape(text, "0000-00-00 00:00")) {
		return dst, false
	}
	year, month, day := decimal(text[0:4]), time.Month(decimal(text[5:7])), decimal(text[8:10])
	hour, minute := decimal(text[11:13]), decimal(text[14:16])
	second, nanos, zone := 0, 0, text[len(dateAndMinute):]
	if hasShape(zone, ":00") {
		second = decimal(zone[1:3])
		nanos, zone = cutFraction(zone[3:])
	} else if strict {
		return dst, false
	}
	offset, ok := parseOffset(zone, strict)
	date := time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
	if !ok || date.Month() != month || date.Day() != day || hour > 23 || minute > 59 || second > 60 {
		return dst, false
	}
	if second == 60 {
		second, nanos = 59, 999_999_999
	}
	seconds := uint64(date.Unix() + int64(hour*3600+minute*60+second-offset) + 1<<39)
	dst = binary.BigEndian.AppendUint32(append(dst, byte(seconds>>32)), uint32(seconds))
	return binary.BigEndian.AppendUint32(dst, uint32(nanos)), true
}

// hasShape reports whether text begins like shape, in which 0 stands for any digit. RFC 3339 allows t in place of T.
func hasShape(text []byte, shape string) bool {
	if len(text) < len(shape) {
		return false
	}
	for i, c := range text[:len(shape)] {
		if c != shape[i] && (shape[i] != '0' || c < '0' || c > '9') && (shape[i] != 'T' || c != 't') {
			return false
		}
	}
	return true
}

func decimal(digits []byte) (n int) {
	for _, c := range digits {
		n = n*10 + int(c-'0')
	}
	return n
}

// cutFraction returns the fraction of a second that begins text, if there is one, and what follows it.
func cutFraction(text []byte) (nanos int, rest []byte) {
	if !hasShape(text, ".0") {
		return 0, text
	}
	rest = bytes.TrimLeft(text[1:], "0123456789")
	padded := []byte("000000000")
	copy(padded, text[1:len(text)-len(rest)])
	return decimal(padded), rest
}

// parseOffset returns the seconds by which a zone such as Z or +01:00 is ahead of UTC.
func parseOffset(zone []byte, strict bool) (seconds int, ok bool) {
	if string(zone) == "Z" || string(zone) == "z" {
		return 0, true
	}
	is := func(shape string) bool { return len(zone) == 1+len(shape) && hasShape(zone[1:], shape) }
	if !is("00:00") && (strict || !is("0000") && !is("00")) || zone[0] != '+' && zone[0] != '-' {
		return 0, false
	}
	hours, minutes := decimal(zone[1:3]), decimal(bytes.TrimPrefix(zone[3:], []byte(":")))
	seconds = hours*3600 + minutes*60
	if zone[0] == '-' {
		seconds = -seconds
	}
	return seconds, hours <= 23 && minutes <= 59
}
