package transfer

import (
	"net/http"
	"strconv"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
)

// A snapshot has no entries of field indexes: the receiver builds them after the installation. So the offer of a snapshot names the size
// of the sender's entries, and the receiver needs room for those too. A repair does not, because a replica matters more than its indexes.

// entriesHeader has that size in bytes. It is absent if there are no entries.
const entriesHeader = "Ringkv-Index-Bytes"

func setEntries(h http.Header, bytes int64) {
	if bytes > 0 {
		h.Set(entriesHeader, strconv.FormatInt(bytes, 10))
	}
}

// entriesOf returns 0 for a header that is absent or malformed.
func entriesOf(h http.Header) int64 {
	bytes, err := strconv.ParseUint(h.Get(entriesHeader), 10, 60)
	if err != nil {
		return 0
	}
	return int64(bytes)
}

// spaceForEntries returns the disk space for the entries that this node lacks of a snapshot of p, whose sender has so many bytes of them.
// It adds what the node has yet to build of earlier snapshots, since these can arrive faster than that.
func (s *space) spaceForEntries(p ring.PartitionID, bytes int64) int64 {
	if s == nil || s.entries == nil || bytes == 0 {
		return 0
	}
	stored, _ := s.entries(p)
	need := max(bytes-stored, 0)
	s.unbuilt.Range(func(key, value any) bool {
		other, want := key.(ring.PartitionID), value.(int64)
		if have, complete := s.entries(other); complete {
			s.unbuilt.CompareAndDelete(other, want)
		} else if other != p {
			need += max(want-have, 0)
		}
		return true
	})
	return fieldindex.DiskSpace(need)
}
