package badgerdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/storage/engine"
)

// The tests in this file make damage that some checksums do not show.

// overwritten is an engine whose newest table overwrites all keys of the oldest one.
type overwritten struct {
	*Engine
	want []engine.Write
}

// newOverwritten commits old values for the keys of want, then each of between, then want.
func newOverwritten(t *testing.T, want []engine.Write, between ...[]engine.Write) *overwritten {
	e, err := Open(quiet(t.TempDir()))
	must(t, err)
	o := &overwritten{e, want}
	t.Cleanup(func() { must(t, o.Close()) })
	var old []engine.Write
	for _, w := range want {
		old = append(old, engine.Write{Key: w.Key, Value: []byte("old")})
	}
	for _, writes := range append(append([][]engine.Write{old}, between...), want) {
		must(t, e.WriteAll(writes))
	}
	return o
}

// expectNotServed changes the newest table. Each get must return the newest value or fail: at once, and after a start that salvages.
func (o *overwritten) expectNotServed(t *testing.T, damage func(table []byte)) {
	t.Helper()
	table := o.tables()[0].contents()
	damage(table)
	f, err := os.OpenFile(o.tables()[0].path, os.O_WRONLY, 0)
	must(t, err)
	_, err = f.Write(table)
	must(t, errors.Join(err, f.Close()))
	o.expectNewestOrLost(t, "while it runs")
	c := quiet(o.dir)
	c.Salvage = true
	must(t, o.Close())
	e, err := Open(c)
	must(t, err)
	o.Engine = e
	o.expectNewestOrLost(t, "after a start")
}

func (o *overwritten) expectNewestOrLost(t *testing.T, when string) {
	t.Helper()
	v := o.View()
	defer v.Close()
	for _, w := range o.want {
		if got, err := v.Get(w.Key); !errors.Is(err, engine.ErrCorrupt) && (err != nil || !bytes.Equal(got, w.Value)) {
			t.Errorf("%s, %q is %.30q, %v; want %.30q", when, w.Key, got, err, w.Value)
			return
		}
	}
}

// Four wrong bytes in a value look like one wrong bit after them, to the checksum of the block and to that of the value.
func TestWrongBytesThatPassForOneBitAreNotServed(t *testing.T) {
	for _, key := range []string{"\x00\x03\x00m", "\x00\x03\x10a", "\x00\x03\x10a long key"} {
		value := []byte("the newest value")
		newOverwritten(t, []engine.Write{{Key: []byte(key), Value: value}}).expectNotServed(t, func(table []byte) {
			const polynomial = 0x05EC76F1 // of CRC-32C, without its last bit
			at := table[bytes.Index(table, value):]
			binary.LittleEndian.PutUint32(at, binary.LittleEndian.Uint32(at)^polynomial)
		})
	}
}

// Three bits that no value's checksum covers look like a fourth one. One of them takes an entry back behind an older one.
func TestThreeBitsThatPassForOneAreNotServed(t *testing.T) {
	var writes []engine.Write
	rng := rand.New(rand.NewPCG(1, 2))
	for n := range 300 {
		writes = append(writes, engine.Write{Key: fmt.Appendf(nil, "key%03d", n), Value: bytes.Repeat([]byte("n"), rng.IntN(8))})
	}
	o := newOverwritten(t, writes)
	index := indexReader{table: o.tables()[0]}
	_, size := index.place(0)
	o.expectNotServed(t, func(table []byte) {
		for _, bit := range threeBitsLikeOne(t, table[:size]) {
			table[bit/8] ^= 1 << (bit % 8)
		}
	})
}

// threeBitsLikeOne returns the bit that turns the version 2 of an entry into 0, and two bits of unused flags. They change the checksum of
// the block as a third flag does.
func threeBitsLikeOne(t *testing.T, data []byte) []int {
	b, _ := parseBlock(data)
	body, _, _ := cutSized(bytes.Clone(data))
	sum, effects := codec.Checksum(body), make(map[int]uint32)
	note := func(bits []int, bit int) []int {
		body[bit/8] ^= 1 << (bit % 8)
		effects[bit] = codec.Checksum(body) ^ sum
		body[bit/8] ^= 1 << (bit % 8)
		return append(bits, bit)
	}
	var versions, flags []int
	for i := 1; i < b.len(); i++ {
		start := int(binary.NativeEndian.Uint32(b.offsets[i*lengthBytes:]))
		keyEnd := start + entryHeaderBytes + int(binary.NativeEndian.Uint16(b.entries[start+2:]))
		versions = note(versions, (keyEnd-1)*8+1)
		for bit := range 8 {
			flags = note(flags, (keyEnd+1)*8+bit)
		}
	}
	pairs := make(map[uint32][2]int)
	for _, version := range versions {
		for _, flag := range flags {
			pairs[effects[version]^effects[flag]] = [2]int{version, flag}
		}
	}
	for i, flag := range flags {
		for _, other := range flags[:i] {
			if pair, ok := pairs[effects[flag]^effects[other]]; ok {
				return []int{pair[0], pair[1], flag}
			}
		}
	}
	t.Fatal("the block has no such bits")
	return nil
}

// A disk loses a write, and keeps the sectors of an earlier table. Its entries have the same sizes and intact checksums, and other keys.
func TestSectorsOfAnotherTableAreNotServed(t *testing.T) {
	commit := func(step int, letter string) (writes []engine.Write) {
		for n := range 40 {
			writes = append(writes, engine.Write{Key: []byte{0, byte(1 + n*step), 0x10, 'k', 'e', 'y'}, Value: bytes.Repeat([]byte(letter), 200)})
		}
		return writes
	}
	for name, size := range map[string]int{"a part of a block": 1024, "a whole block": blockBytes} {
		t.Run(name, func(t *testing.T) {
			o := newOverwritten(t, commit(1, "n"), commit(2, "e"))
			o.expectNotServed(t, func(table []byte) { copy(table[:size], o.tables()[1].contents()) })
		})
	}
}
