package raftlog

import (
	"errors"
	"fmt"
)

var (
	// ErrCompacted is returned when a read needs an entry at or below the group's compacted index.
	ErrCompacted = errors.New("raftlog: entry is compacted")
	// ErrUnavailable is returned when a read needs an entry above the group's last index.
	ErrUnavailable = errors.New("raftlog: entry is not in the log")
	// ErrInvalidBatch is returned by Write for a batch with an invalid operation, such as a gap in a group's indexes. It is a bug of
	// the caller. Like every error of Write it is final.
	ErrInvalidBatch = errors.New("raftlog: invalid batch")
	// ErrFailed is returned by all methods after a failed Write or Reclaim: it is not known what the disk holds.
	ErrFailed = errors.New("raftlog: log failed earlier and refuses everything")
	// ErrClosed is returned by all methods after Close.
	ErrClosed = errors.New("raftlog: log is closed")
	// ErrNoLog is returned by Open with Options.MustExist or MinRecord when the directory has no log.
	ErrNoLog = errors.New("raftlog: the directory holds no log")
	// ErrVersion is returned by Open when a newer build has written the log in a format that this one does not know.
	ErrVersion = errors.New("raftlog: unknown format version")
	// ErrCorrupt matches every *CorruptError.
	ErrCorrupt = errors.New("raftlog: corrupt")
)

// CorruptError is returned by Open, Reclaim and reads when synced data is damaged or missing. The log must not be used any
// more, since votes or entries may be missing.
type CorruptError struct {
	File   string // path of the segment
	Offset int64  // in bytes, where the damaged record or entry starts
	Reason string
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("raftlog: %s is corrupt at offset %d: %s; this node's replicas cannot be trusted: "+
		"move its data directory away and let the node be filled again from the other replicas. "+
		`Keep the directory: if no other node has its keys, "ringkv salvage" saves them`, e.File, e.Offset, e.Reason)
}

// Is reports whether target is ErrCorrupt.
func (e *CorruptError) Is(target error) bool { return target == ErrCorrupt }

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalidBatch, fmt.Sprintf(format, args...))
}
