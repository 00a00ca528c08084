package codec

import (
	"hash/crc32"
)

// This file finds the one bit by which data differs from what its checksum says. Bit n is bit n%8 of byte n/8.
//
// A result is a guess. With CRC-32C two flipped bits never pass for one, but other damage to n bits of data does in n of 2³² cases.

// LocateBit returns the bit by which b differs from data with this CRC-32C, or nothing. A CRC is linear: the difference of the two
// checksums depends only on how far from the end the bit is.
func LocateBit(b []byte, sum uint32) []int {
	difference, effect := Checksum(b)^sum, uint32(1)
	for bit := 8*len(b) - 1; bit >= 0; bit-- {
		if effect = effect>>1 ^ effect&1*crc32.Castagnoli; effect == difference {
			return []int{bit}
		}
	}
	return nil
}

// BitsBetween returns the bits of the bytes in [from, to). It leaves out those before 0.
func BitsBetween(from, to int) (bits []int) {
	for bit := 8 * max(from, 0); bit < 8*to; bit++ {
		bits = append(bits, bit)
	}
	return bits
}

// CorrectBit flips each of the bits in turn, and leaves the first one flipped with which b is intact.
func CorrectBit(b []byte, bits []int, intact func() bool) (bit int, ok bool) {
	for _, bit := range bits {
		if b[bit/8] ^= 1 << (bit % 8); intact() {
			return bit, true
		}
		b[bit/8] ^= 1 << (bit % 8)
	}
	return 0, false
}
