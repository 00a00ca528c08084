package filesearch

import "encoding/binary"

// decodeSnappy decodes the block of Snappy at the start of b, and returns its size in b. That is 0 if there is no complete block.
// Libraries must be told where a block ends, which only the index of a complete table knows.
func decodeSnappy(b []byte) (plain []byte, size int) {
	want, n := binary.Uvarint(b)
	if n <= 0 {
		return nil, 0
	}
	rest, ok := b[n:], true
	for ok && uint64(len(plain)) < want && len(rest) > 0 {
		plain, rest, ok = appendElement(plain, rest[0], rest[1:])
	}
	if !ok || uint64(len(plain)) != want {
		return nil, 0
	}
	return plain, len(b) - len(rest)
}

// appendElement decodes one literal or copy, whose tag precedes b.
func appendElement(plain []byte, tag byte, b []byte) (longer, rest []byte, ok bool) {
	length := int(tag>>2) + 1
	var distance int
	switch tag & 3 {
	case 0:
		return appendLiteral(plain, length, b)
	case 1:
		distance, b, ok = cutLittleEndian(b, 1)
		distance |= int(tag>>5) << 8
		length = int(tag>>2&7) + 4
	case 2:
		distance, b, ok = cutLittleEndian(b, 2)
	default:
		distance, b, ok = cutLittleEndian(b, 4)
	}
	if !ok || distance == 0 || distance > len(plain) {
		return nil, nil, false
	}
	for range length { // a copy may overlap its own result
		plain = append(plain, plain[len(plain)-distance])
	}
	return plain, b, true
}

func appendLiteral(plain []byte, length int, b []byte) (longer, rest []byte, ok bool) {
	const longestInTag = 60 // a higher number says how many further bytes have the length
	if length > longestInTag {
		if length, b, ok = cutLittleEndian(b, length-longestInTag); !ok {
			return nil, nil, false
		}
		length++
	}
	if length > len(b) {
		return nil, nil, false
	}
	return append(plain, b[:length]...), b[length:], true
}

func cutLittleEndian(b []byte, size int) (number int, rest []byte, ok bool) {
	if size > len(b) {
		return 0, nil, false
	}
	var padded [4]byte
	copy(padded[:], b[:size])
	return int(binary.LittleEndian.Uint32(padded[:])), b[size:], true
}
