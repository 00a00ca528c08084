// Package rot damages files as disks do. Only tests import it.
package rot

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"os"
	"testing"
)

// SectorBytes is the size of a physical sector on current disks.
const SectorBytes = 4096

// Kind is a kind of damage.
type Kind string

// The kinds of damage.
const (
	Bit    Kind = "bit"    // one bit flips
	Sector Kind = "sector" // an aligned sector reads as zeros; the file keeps its size
)

// Kinds returns all kinds of damage.
func Kinds() []Kind { return []Kind{Bit, Sector} }

// Each runs test in a subtest for each kind of damage.
func Each(t *testing.T, test func(*testing.T, Kind)) {
	t.Helper()
	for _, k := range Kinds() {
		t.Run(string(k), func(t *testing.T) { test(t, k) })
	}
}

// Apply damages the contents of a file at an offset, and returns the range of bytes that it has overwritten. The offset also selects the
// bit, so that a sweep over all offsets covers all eight. A sector that holds only zeros stays as it is.
func (k Kind) Apply(contents []byte, at int) (from, to int) {
	if k == Bit {
		contents[at] ^= 1 << (at % 8)
		return at, at + 1
	}
	from = at - at%SectorBytes
	to = min(from+SectorBytes, len(contents))
	clear(contents[from:to])
	return from, to
}

// File damages a file at an offset. It writes in place, so a process that has opened or mapped the file sees the damage.
func (k Kind) File(path string, at int) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	start := at - at%SectorBytes
	sector := make([]byte, SectorBytes)
	n, err := f.ReadAt(sector, int64(start))
	if n > at-start {
		from, to := k.Apply(sector[:n], at-start)
		_, err = f.WriteAt(sector[from:to], int64(start+from))
	}
	return errors.Join(err, f.Close())
}

// Noise returns n bytes that do not compress. Tests use it to make a file longer than a sector.
func Noise(rng *rand.Rand, n int) []byte {
	b := make([]byte, 0, n+8)
	for len(b) < n {
		b = binary.LittleEndian.AppendUint64(b, rng.Uint64())
	}
	return b[:n]
}
