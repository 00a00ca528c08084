package command

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
)

// MistakenBound returns the bound with which a range would silently select other keys than its sender means, and the reason. field is
// "start" or "end", or "" if the range is sound. An empty bound is an absent one. Nodes and commands share this rule.
func MistakenBound(prefix, start, end []byte) (field, reason string) {
	switch {
	case !bytes.HasPrefix(start, prefix) && !bytes.HasPrefix(prefix, start):
		return "start", lacksPrefix(prefix, start)
	case !bytes.HasPrefix(end, prefix) && !isOpenEnd(prefix, end):
		return "end", lacksPrefix(prefix, end)
	case len(end) > 0 && bytes.Compare(start, end) > 0:
		return "start", StartAboveEnd
	}
	return "", ""
}

// StartAboveEnd is the reason for refusing the start of a range that is reversed.
const StartAboveEnd = "it is above end, so the range would always be empty; start is the lower bound, even with reverse"

// lacksPrefix suggests the whole key for a bound. A client with a prefix of its own has put that before both arguments, so the suggestion
// does not repeat the folders that they share.
func lacksPrefix(prefix, bound []byte) string {
	shared := 0
	for i := 0; i < min(len(prefix), len(bound)) && prefix[i] == bound[i]; i++ {
		if prefix[i] == '/' || prefix[i] == ':' {
			shared = i + 1
		}
	}
	return fmt.Sprintf("a bound is a whole key, and begins with the prefix; did you mean %q?", slices.Concat(prefix, bound[shared:]))
}

// isOpenEnd reports whether end is a usual way to say "all keys with the prefix". A client with a prefix of its own puts that before "~" or
// 0xff. These are no open ends for a prefix that sorts after them.
func isOpenEnd(prefix, end []byte) bool {
	successor := codec.PrefixEnd(prefix)
	if len(end) == 0 || bytes.Equal(end, successor) {
		return true
	}
	own, last := end[:len(end)-1], end[len(end)-1]
	return (last == '~' || last == 0xff) && bytes.HasPrefix(prefix, own) && successor != nil && bytes.Compare(end, successor) > 0
}
