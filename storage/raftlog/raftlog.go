// Package raftlog stores the raft logs of all groups of a node in one log on disk: entries, terms and votes.
//
// It does not know raft, and starts a goroutine only for Options.WitnessDelay. Guarantees:
//   - Once Write with sync has returned nil, the batch survives every crash. Any other batch is in the log completely or not at
//     all.
//   - Damage to synced data is reported as *CorruptError, and not taken for a torn write. DESIGN.md names the one exception.
package raftlog

import (
	"fmt"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// GroupID identifies a raft group: a partition or the metadata group.
type GroupID = ring.PartitionID

// Entry is a raft log entry. The log does not interpret Type. Empty Data is nil when it is read.
type Entry struct {
	Index uint64
	Term  uint64
	Type  uint8
	Data  []byte
}

// HardState is the durable state of a group besides its entries.
type HardState struct {
	Replica uint64 // ID of the local replica
	Removed bool   // tombstone: no replica with this or a lower ID may be created again
	Term    uint64
	Vote    uint64
	Commit  uint64 // a hint: may lag behind and decrease
}

// Options configures a Log. Zero means the default.
type Options struct {
	// SegmentBytes is the size of a segment: 4 KiB to 1 GiB, default 16 MiB. A larger batch gets a larger segment.
	SegmentBytes int64
	// MustExist makes Open return ErrNoLog instead of creating a log. So a node that has lost its log does not start without its
	// votes.
	MustExist bool
	// MinRecord makes Open refuse a log that ends before this sequence number, with *CorruptError, or ErrNoLog if there is no log.
	// Callers that store the result of Durable elsewhere can so detect that the end of the log is lost. Default 0: no check.
	MinRecord uint64
	// ID is the ID of a new log. Default: random. Simulations set it to be deterministic.
	ID uint64
	// OnSync is called with the duration of every fsync of a segment. Default: not called.
	OnSync func(time.Duration)
	// WitnessDelay is the longest time from an fsync of the log to the begin of the witness's fsync, which a goroutine does. The FS must
	// then be safe for concurrent use. Default 0: no goroutine, and only votes, Open and Close sync the witness.
	WitnessDelay time.Duration
}

const (
	defaultSegmentBytes = 16 << 20
	minSegmentBytes     = 4 << 10
	maxSegmentBytes     = 1 << 30
	maxRecordBytes      = 1 << 30
)

func (o Options) validate() error {
	if o.SegmentBytes < minSegmentBytes || o.SegmentBytes > maxSegmentBytes {
		return fmt.Errorf("raftlog: SegmentBytes %d is outside %d to %d", o.SegmentBytes, minSegmentBytes, maxSegmentBytes)
	}
	return nil
}

// Stats has the size of a Log, and counters since Open.
type Stats struct {
	Segments   int
	DiskBytes  int64  // of all segments, with space allocated in advance
	LiveBytes  int64  // of entries that can still be read
	Entries    int    // that can still be read, in all groups
	Syncs      uint64 // fsyncs of segments
	Records    uint64 // records written
	MovedBytes uint64 // of entries that Reclaim copied to the end
	Reclaimed  uint64 // segments that Reclaim deleted
}
