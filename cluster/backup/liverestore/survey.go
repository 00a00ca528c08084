package liverestore

import (
	"hash/crc32"

	"github.com/ringkv/ringkv/internal/keyformat"
)

// filterBits is the size of a Survey's filter. With a million journals, one in nine other keys is sorted needlessly.
const filterBits = 8 << 20

// Survey is what a restore must know about its whole source before the first write. The zero value is that of a source without journals
// and groups.
type Survey struct {
	groups   map[string]bool // by positions
	journals []byte          // a Bloom filter of the keys that have entries; nil if there are none
}

// Add notes an item, which has its new key.
func (s *Survey) Add(it *Item) {
	if g, ok := GroupOf(it); ok {
		if s.groups == nil {
			s.groups = map[string]bool{}
		}
		s.groups[g.Positions] = true
	}
	if key, number := splitEntry(it.Key); number > 0 || keyformat.IsProtected(it.ContentType) {
		if s.journals == nil {
			s.journals = make([]byte, filterBits/8)
		}
		i, bit := filterBit(key)
		s.journals[i] |= bit
	}
}

// IsPlain reports whether the source has no sign of a journal or a group.
func (s *Survey) IsPlain() bool { return s.groups == nil && s.journals == nil }

func (s *Survey) mayHaveEntries(key string) bool {
	if s.journals == nil {
		return false
	}
	i, bit := filterBit(key)
	return s.journals[i]&bit != 0
}

func filterBit(key string) (index uint32, bit byte) {
	hash := crc32.ChecksumIEEE([]byte(key)) % filterBits
	return hash / 8, 1 << (hash % 8)
}
