package badgerdb

import (
	"bytes"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// groupBytes is the length of the prefix by which keys are grouped. A node's keys begin with their partition and their bucket.
	groupBytes = 3
	// maxPrefixBytes limits one prefix, and maxPrefixes those of a table. They take memory, and space in the manifest.
	maxPrefixBytes = 8
	maxPrefixes    = 1024
)

// prefixes has, for each group of a table's keys, the bytes with which all of them begin: ([length u8][prefix])…, ascending. It leaves out
// commitKey, and is empty if they are unknown.
//
// The table of a commit may have three keys, and span all others. If it loses its index, only its prefixes bound the loss.
type prefixes []byte

// prefixCollector finds the prefixes of keys that arrive in order.
type prefixCollector struct {
	found  prefixes
	groups int
	last   int // position of the last prefix, after its length
}

func (c *prefixCollector) add(key []byte) {
	last := c.found[c.last:]
	if c.groups > maxPrefixes || string(key) == commitKey || c.groups > 0 && bytes.HasPrefix(key, last) {
		return
	}
	shared := 0
	for shared < min(len(key), len(last)) && key[shared] == last[shared] {
		shared++
	}
	if shared >= groupBytes {
		c.found = c.found[:c.last+shared]
		c.found[c.last-1] = byte(shared)
		return
	}
	c.groups++
	c.last = len(c.found) + 1
	c.found = codec.AppendBytes(c.found, key[:min(len(key), maxPrefixBytes)])
}

func (c *prefixCollector) result() prefixes {
	if c.groups > maxPrefixes {
		return nil
	}
	return c.found
}

// narrow returns the parts of ranges in which the table may have keys.
func (p prefixes) narrow(ranges []engine.KeyRange) (parts []engine.KeyRange) {
	if len(p) == 0 {
		return ranges
	}
	for d := codec.NewDecoder(p); len(d.Rest) > 0; {
		group := withPrefix(d.Bytes())
		if d.Err != nil {
			return ranges
		}
		for _, r := range ranges {
			if r.Overlaps(group) {
				parts = append(parts, engine.Overlap(r, group))
			}
		}
	}
	return parts
}

// withPrefix returns the range of the keys that begin with a prefix.
func withPrefix(prefix []byte) engine.KeyRange {
	for n := len(prefix) - 1; n >= 0; n-- {
		if prefix[n] < 0xff {
			return engine.KeyRange{Start: prefix, End: append(prefix[:n:n], prefix[n]+1)}
		}
	}
	return engine.KeyRange{Start: prefix}
}
