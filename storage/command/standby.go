package command

import (
	"encoding/binary"

	"github.com/ringkv/ringkv/internal/codec"
)

// The steps of a standby, which is a restore that goes on until it is promoted; since feature.Standbys. RestoreUndo gives it up.
//
// Each result has the flags of RestoreState, and Result.Standby, even if the step is refused. The numbers are on disk: append only.
const (
	StandbyBegin    RestoreStep = 7  // as RestoreBegin
	StandbyAnnounce RestoreStep = 8  // gives the way from Standby.Applied to Standby.Applying the next number
	StandbyLoad     RestoreStep = 9  // stores Records, which may be deletions, unless a higher number than Standby.Number was loaded
	StandbyComplete RestoreStep = 10 // the step with Standby.Number is loaded; Revision is the highest version of its restore point
	StandbySeal     RestoreStep = 11 // at Standby.Applied, with Standby.Floor; refuses every later announcement, load and undo
	StandbyFinish   RestoreStep = 12 // as RestoreFinish
	StandbyState    RestoreStep = 13 // changes nothing
)

// OfStandby reports whether s is a step of a standby.
func (s RestoreStep) OfStandby() bool { return s >= StandbyBegin }

// AsksState reports whether s changes nothing. Any cluster may log such a step.
func (s RestoreStep) AsksState() bool { return s == RestoreState || s == StandbyState }

// MaxCursorBytes limits the cursor of a restore point.
const MaxCursorBytes = 256

// RestorePoint names a state of the cluster that a standby follows. The zero RestorePoint names none.
type RestorePoint struct {
	Cursor string // only compared
	Time   uint64 // milliseconds since 1970; only reported
}

// StandbyProgress says how far a standby has come. Only the partition that decides has more than the Number.
type StandbyProgress struct {
	Number   uint64       // of the last step that was announced or loaded; the first is 1
	Applied  RestorePoint // the last one that all partitions have loaded
	Applying RestorePoint // announced, and not complete
	Floor    Version      // set by the seal: new versions are above it
}

// StandbyReply is the state of a partition after a step of a standby.
type StandbyReply struct {
	StandbyProgress
	Keys, Bytes uint64
	Revision    Version // the newest version
}

// AppendStandbyProgress appends the encoding of s.
func AppendStandbyProgress(dst []byte, s *StandbyProgress) []byte {
	dst = codec.AppendUvarints(dst, s.Number, uint64(s.Floor))
	for _, p := range [...]RestorePoint{s.Applied, s.Applying} {
		dst = binary.AppendUvarint(codec.AppendBytes(dst, []byte(p.Cursor)), p.Time)
	}
	return dst
}

// StandbyProgress reads what AppendStandbyProgress wrote.
func (d *Decoder) StandbyProgress() StandbyProgress {
	return StandbyProgress{Number: d.Uvarint(), Floor: Version(d.Uvarint()), Applied: d.restorePoint(), Applying: d.restorePoint()}
}

func (d *Decoder) restorePoint() RestorePoint {
	return RestorePoint{Cursor: string(d.Bytes()), Time: d.Uvarint()}
}

func (s *StandbyProgress) valid(step RestoreStep) bool {
	if step == StandbyAnnounce && s.Applying.Cursor == "" {
		return false
	}
	return len(s.Applied.Cursor) <= MaxCursorBytes && len(s.Applying.Cursor) <= MaxCursorBytes && s.Floor < 1<<53
}

func appendStandbyReply(dst []byte, r *StandbyReply) []byte {
	return codec.AppendUvarints(AppendStandbyProgress(dst, &r.StandbyProgress), r.Keys, r.Bytes, uint64(r.Revision))
}

func (d *Decoder) standbyReply() *StandbyReply {
	return &StandbyReply{StandbyProgress: d.StandbyProgress(), Keys: d.Uvarint(), Bytes: d.Uvarint(), Revision: Version(d.Uvarint())}
}
