package storage

import (
	"bytes"

	"github.com/ringkv/ringkv/internal/codec"
)

// Folders groups keys as directories group files. The zero value puts no key into a folder.
type Folders struct {
	Delimiter   string
	PrefixBytes int // a delimiter in so many bytes at the start of a key does not count
}

// Of returns the folder of a key, nil if it is in none. That is the key up to and with the first delimiter. It aliases key.
func (f Folders) Of(key []byte) []byte {
	if f.Delimiter == "" || len(key) < f.PrefixBytes {
		return nil
	}
	at := bytes.Index(key[f.PrefixBytes:], []byte(f.Delimiter))
	if at < 0 {
		return nil
	}
	return key[:f.PrefixBytes+at+len(f.Delimiter)]
}

// PastFolder returns where a scan continues that skips a folder: its next start, or with reverse its next end. It returns nil if no key can
// follow. The result owns its memory.
func PastFolder(folder []byte, reverse bool) []byte {
	if reverse {
		return bytes.Clone(folder)
	}
	return codec.PrefixEnd(folder)
}
