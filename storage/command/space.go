package command

import "github.com/ringkv/ringkv/internal/feature"

// Space says what disk space a command needs. The node that admits a command writes that into it, so followers whose disks fill up take
// what their leader has admitted. A follower that dropped such an entry could not store the deletes behind it.
type Space uint8

// The needs.
const (
	SpaceNew     Space = iota // it may store more data
	SpaceRenewal              // it writes keys with a TTL again, and none of them grows
	SpaceNone                 // it only deletes, or needs a little bookkeeping
)

// SpaceOf returns what an encoded command needs. A prepare with a reject reason needs none.
func SpaceOf(cmd []byte) Space {
	switch KindOf(cmd) {
	case KindPut:
		if len(cmd) > putFlagsOffset && cmd[putFlagsOffset]&flagRenewal != 0 {
			return SpaceRenewal
		}
		return SpaceNew
	case KindAcquireLease:
		return SpaceNew
	case KindRestore:
		if len(cmd) > stepOffset && RestoreStep(cmd[stepOffset]).loads() && !onlyDeletes(cmd) {
			return SpaceNew
		}
	case KindPrepare, KindSingle:
		if len(cmd) <= rejectReasonOffset+1 {
			return SpaceNew
		}
		if Reason(cmd[rejectReasonOffset]) == ReasonNone {
			return spaceIn(cmd[rejectReasonOffset+1])
		}
	}
	return SpaceNone
}

// onlyDeletes reports whether an encoded KindRestore is a StandbyLoad whose records are all deletions. It reads no further than the
// first other record.
func onlyDeletes(cmd []byte) bool {
	c, err := Decode(cmd)
	if err != nil || c.Restore.Step != StandbyLoad {
		return false
	}
	d := NewDecoder(c.Restore.Records)
	for d.Err == nil && len(d.Rest) > 0 {
		if d.Byte() != recordDeletion {
			return false
		}
		d.Bytes()
	}
	return d.Err == nil
}

// NeedsSpace reports whether an encoded command may store more data: whether it has SpaceNew.
func NeedsSpace(cmd []byte) bool { return SpaceOf(cmd) == SpaceNew }

// MarkRenewal sets Command.Renewal of an encoded put in place, and raises its level. It ignores other commands.
func MarkRenewal(cmd []byte) {
	if KindOf(cmd) == KindPut && len(cmd) > putFlagsOffset {
		cmd[0] = max(cmd[0], firstCommandFormat+byte(feature.FullDiskWrites))
		cmd[putFlagsOffset] |= flagRenewal
	}
}

// prepareFlags returns the flags of a Prepare that say s.
func (s Space) prepareFlags() byte {
	switch s {
	case SpaceRenewal:
		return prepareRenews
	case SpaceNone:
		return prepareDeletes
	}
	return 0
}

// spaceIn is the inverse of Space.prepareFlags.
func spaceIn(flags byte) Space {
	switch flags & (prepareRenews | prepareDeletes) {
	case prepareRenews:
		return SpaceRenewal
	case prepareDeletes:
		return SpaceNone
	}
	return SpaceNew
}
