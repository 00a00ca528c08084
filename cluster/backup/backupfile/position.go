package backupfile

import (
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/storage/command"
)

// This file says where a backup stands in the history of its cluster. Nodes write a Position into the header of a backup, and
// read the changes since one. An archive's merge takes the clocks from it. docs/backup-format.md has the encoding.

// version is the first byte of an encoded Position.
const version = 1

var (
	// ErrMalformedPosition is returned for bytes that Append did not write.
	ErrMalformedPosition = errors.New("not the position of a backup")
	// ErrOtherHistory is returned for the changes since a position that is not in the cluster's past.
	ErrOtherHistory = errors.New("the position belongs to another history")
	// ErrTooOld is returned for the changes since a position if too many of them are no longer stored.
	ErrTooOld = errors.New("the changes since the position are no longer stored")
)

// Position is the moment of a cut.
type Position struct {
	Cluster    string
	Restore    uint64              // the ID of the last restore into the cluster, 0 if there was none
	Partitions []PartitionPosition // all of them, by their number

	// Lineages has one for each partition. It is nil below feature level 18. A Header has them beside the encoded position, because only
	// the readers of files compare them.
	Lineages []Lineage
}

// PartitionPosition is the moment of a cut in one partition. Applied and AppliedClock are those before transactions in doubt are settled.
type PartitionPosition struct {
	Applied      uint64         // the index of the last log entry in the view
	AppliedClock command.Millis // the partition clock as of that entry
	Clock        command.Millis // the leader's partition clock when the view was opened; the file's TTLs count from it
}

// Number orders the cuts of one history: cuts are ordered alike in all partitions.
func (p *Position) Number() (sum uint64) {
	for _, part := range p.Partitions {
		sum += part.Applied
	}
	return sum
}

// SameHistory reports whether both positions are of one cluster, without a restore between them.
func (p *Position) SameHistory(other *Position) bool {
	return p.Cluster == other.Cluster && p.Restore == other.Restore && len(p.Partitions) == len(other.Partitions)
}

// Append encodes p. Clocks are stored as differences, which are small: an archive has a position every few seconds.
func (p *Position) Append(dst []byte) []byte {
	dst = codec.AppendBytes(append(dst, version), []byte(p.Cluster))
	dst = codec.AppendUvarints(dst, p.Restore, uint64(len(p.Partitions)))
	var before command.Millis
	for _, part := range p.Partitions {
		dst = codec.AppendUvarints(dst, part.Applied, zigzag(part.Clock, before), zigzag(part.Clock, part.AppliedClock))
		before = part.Clock
	}
	return dst
}

// ParsePosition decodes what Append wrote. Errors: ErrMalformedPosition.
func ParsePosition(b []byte) (*Position, error) {
	d := codec.NewDecoder(b)
	if d.Byte() != version {
		return nil, ErrMalformedPosition
	}
	p := &Position{Cluster: string(d.Bytes()), Restore: d.Uvarint()}
	p.Partitions = make([]PartitionPosition, d.Count(3))
	var clock command.Millis
	for i := range p.Partitions {
		applied := d.Uvarint()
		clock += unzigzag(d.Uvarint())
		p.Partitions[i] = PartitionPosition{Applied: applied, Clock: clock, AppliedClock: clock - unzigzag(d.Uvarint())}
	}
	if err := d.Finish(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformedPosition, err)
	}
	if len(p.Partitions) == 0 {
		return nil, ErrMalformedPosition
	}
	return p, nil
}

// zigzag encodes a-b so that small differences of either sign are small numbers.
func zigzag(a, b command.Millis) uint64 {
	d := int64(a - b)
	return uint64(d<<1) ^ uint64(d>>63)
}

func unzigzag(u uint64) command.Millis { return command.Millis(u>>1 ^ -(u & 1)) }
