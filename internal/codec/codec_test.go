package codec_test

import (
	"encoding/binary"
	"math"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/test/seed"
)

func TestRoundTrip(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		numbers := rapid.SliceOf(rapid.Uint64()).Draw(t, "numbers")
		text := rapid.SliceOf(rapid.Byte()).Draw(t, "text")
		b := binary.AppendUvarint(nil, uint64(len(numbers)))
		for _, v := range numbers {
			b = binary.AppendUvarint(b, v)
		}
		b = append(codec.AppendBytes(b, text), 7)

		d := codec.Decoder{Rest: b}
		if n := d.Count(1); n != len(numbers) {
			t.Fatalf("Count = %d, want %d", n, len(numbers))
		}
		for _, want := range numbers {
			if v := d.Uvarint(); v != want {
				t.Fatalf("Uvarint = %d, want %d", v, want)
			}
		}
		if got := d.Bytes(); string(got) != string(text) {
			t.Fatalf("Bytes = %x, want %x", got, text)
		}
		if c := d.Enum(7); c != 7 {
			t.Fatalf("Enum = %d, want 7", c)
		}
		if err := d.Finish(); err != nil {
			t.Fatal(err)
		}
	})
}

func TestChecksum(t *testing.T) {
	const want = 0xe3069283 // the check value of CRC-32C
	if got := codec.Checksum([]byte("123456789")); got != want {
		t.Errorf("Checksum = %x, want %x", got, want)
	}
	if got := codec.UpdateChecksum(codec.Checksum([]byte("1234")), []byte("56789")); got != want {
		t.Errorf("UpdateChecksum = %x, want %x", got, want)
	}
}

func TestErrors(t *testing.T) {
	tests := []struct {
		name string
		b    []byte
		read func(d *codec.Decoder)
	}{
		{"no byte", nil, func(d *codec.Decoder) { d.Byte() }},
		{"enum too large", []byte{8}, func(d *codec.Decoder) { d.Enum(7) }},
		{"no varint", nil, func(d *codec.Decoder) { d.Uvarint() }},
		{"cut varint", []byte{0x80}, func(d *codec.Decoder) { d.Uvarint() }},
		{"padded varint", []byte{0x81, 0}, func(d *codec.Decoder) { d.Uvarint() }},
		{"over 64 bits", binary.AppendUvarint([]byte{0xff, 0xff}, math.MaxUint64), func(d *codec.Decoder) { d.Uvarint() }},
		{"over 32 bits", binary.AppendUvarint(nil, 1<<32), func(d *codec.Decoder) { d.Uint32() }},
		{"over the limit", []byte{8}, func(d *codec.Decoder) { d.UpTo(7) }},
		{"more elements than bytes", []byte{2, 0, 0, 0}, func(d *codec.Decoder) { d.Count(2) }},
		{"cut bytes", []byte{2, 0}, func(d *codec.Decoder) { d.Bytes() }},
		{"trailing bytes", []byte{1, 0}, func(d *codec.Decoder) { d.Byte() }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			d := codec.Decoder{Rest: tt.b}
			tt.read(&d)
			if d.Finish() == nil {
				t.Error("no error")
			}
			if d.Byte() != 0 || d.Uvarint() != 0 || len(d.Bytes()) != 0 || len(d.Rest) != 0 {
				t.Error("the decoder reads on after an error")
			}
		})
	}
}
