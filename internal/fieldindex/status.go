package fieldindex

import (
	"math/bits"
	"time"
)

// MaxMisfits is the number up to which misfits are counted.
const MaxMisfits = 1000

// Progress is how far one node is with an index. It travels between nodes as JSON: add fields, and don't rename any.
type Progress struct {
	ID ID `json:"id"`
	// Lacking is the number of the node's replicas whose entries are incomplete.
	Lacking int `json:"lacking,omitempty"`
	// Built has the partitions of the other replicas. It is empty if Lacking is 0, and in the reports below feature level 18.
	Built Partitions `json:"built,omitempty"`
	// Percent is the share of the node's keys that the build has passed. It is 100 only if Lacking is 0.
	Percent int `json:"percent"`
	// StalledFor is the time since the node's builds have last advanced. It is 0 if Lacking is 0.
	StalledFor time.Duration `json:"stalled_for,omitempty"`
	// RefusingFor is for how long the node has led a partition that queries ask, and whose entries are incomplete. It is 0 if it leads none.
	RefusingFor time.Duration `json:"refusing_for,omitempty"`
	// Refusals are the last seconds in which the node has led such a partition. Those before the end of the first build do not count.
	Refusals Seconds `json:"refusals,omitempty"`
	// Unknown says that the node has not heard of the index, although it has just asked the leader of the metadata group. The node that
	// collects the reports sets it.
	Unknown bool `json:"-"`

	// Bytes and Misfits count only the partitions that the node leads, so that the sum over all nodes has each partition once.
	Bytes   int64 `json:"bytes,omitempty"`
	Misfits int   `json:"misfits,omitempty"`
}

// Lacks reports whether the node's entries of a partition may be incomplete.
func (p Progress) Lacks(partition int) bool {
	return p.Unknown || p.Lacking > 0 && !p.Built.Has(partition)
}

// Partitions is a set of partitions. Each letter stands for four of them: the low four bits say which ones are in the set. That keeps the
// report of a node small, even with thousands of partitions in each of 64 indexes. The zero value is empty.
type Partitions string

// PartitionsOf returns the set of some partitions.
func PartitionsOf(partitions ...int) Partitions {
	var letters []byte
	for _, p := range partitions {
		for len(letters) <= p/4 {
			letters = append(letters, '@') // it has none of the four bits, and the letters A to O follow it
		}
		letters[p/4] |= 1 << (p % 4)
	}
	return Partitions(letters)
}

// Has reports whether the set has a partition.
func (s Partitions) Has(p int) bool { return p/4 < len(s) && s[p/4]&(1<<(p%4)) != 0 }

// Seconds is a set of the last 32 seconds. Bit 0 is the present second. Since it is relative, the sets of several nodes can be united
// without a common clock.
type Seconds uint32

// Total returns the time that the set covers.
func (s Seconds) Total() time.Duration {
	return time.Duration(bits.OnesCount32(uint32(s))) * time.Second
}

// JustNow reports whether the set has the present second or the one before it.
func (s Seconds) JustNow() bool { return s&0b11 != 0 }

// SecondsLog collects Seconds. Its times are those of one monotonic clock, and never fall. The zero value is empty.
type SecondsLog struct {
	seconds Seconds
	last    time.Duration // the time of bit 0
}

// At returns the set as of a time.
func (l SecondsLog) At(now time.Duration) Seconds {
	return l.seconds << uint64(now/time.Second-l.last/time.Second)
}

// With returns the log with the second of a time.
func (l SecondsLog) With(now time.Duration) SecondsLog { return SecondsLog{l.At(now) | 1, now} }

// Status is an index in the whole cluster.
type Status struct {
	Definition
	// HasBeenReady says that the first build has ended.
	HasBeenReady bool
	// Bytes is the size of one replica of all entries, before compression.
	Bytes int64
	// Misfits is their number, up to MaxMisfits.
	Misfits int
	// Building has the running nodes that lack the index, by name. The index is ready if there is none.
	Building map[string]Progress
	// Unconfirmed has the running nodes that have not said which entries they have: they did not answer in time, or have just started.
	Unconfirmed []string
	// Refusals unites those of all nodes, even of the ones that have the index by now.
	Refusals Seconds
}

// DiskSpace estimates what entries of a size take on disk. It adds an eighth for compactions, and assumes no compression.
func DiskSpace(bytes int64) int64 { return bytes + bytes/8 }
