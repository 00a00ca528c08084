package strictjson

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// Each byte stands at each place of a word and of the rest, among neighbors that are nearly special.
func TestPlainLenFindsTheFirstSpecialByte(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	neighbors := []byte{' ', '!', '#', '[', ']', 0x7f, 0x80, 0x9f, 0xa2, 0xdc, 0xff}
	for c := range 256 {
		for at := range 19 {
			b := make([]byte, 19)
			for i := range b {
				b[i] = neighbors[r.IntN(len(neighbors))]
			}
			b[at] = byte(c)
			want := len(b)
			if c < ' ' || bytes.IndexByte([]byte(`"\`), byte(c)) >= 0 {
				want = at
			}
			if got, ofString := plainLen(b), plainLen(string(b)); got != want || ofString != want {
				t.Fatalf("%q: got %d and %d, want %d", b, got, ofString, want)
			}
		}
	}
}
