package txn

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// The formats of a stored response. The numbers are on disk: append only.
const (
	outcomeFormat = 1
	voteFormat    = 2 // since level 18: see appendOutcomeHead
)

var (
	errFormat = errors.New("unknown format")
	errZero   = errors.New("a required value is missing")
)

// Flags of an outcome, and of a result in it. The numbers are on disk: append only.
const (
	outcomeTruncated = 1 << 0
	resultExists     = 1 << 0
)

// MaxResponseBytes is the maximum size of an outcome that is stored in full for an idempotency key. It is well below the group's
// limit (command.MaxResponseBytes), because the outcome is written in one batch with the transaction's writes.
const MaxResponseBytes = 2 << 20

// AppendOutcome encodes o for the record of an idempotency key, without Replayed and without the keys that the repeated request
// has again; it keeps listed keys. If it is larger than MaxResponseBytes, it omits the results and sets Truncated.
func AppendOutcome(dst []byte, o *Outcome) []byte {
	start := len(dst)
	dst = appendOutcome(dst, o)
	if len(dst)-start <= MaxResponseBytes {
		return dst
	}
	short := *o
	short.Results, short.Truncated = nil, true
	return appendOutcome(dst[:start], &short)
}

func appendOutcome(dst []byte, o *Outcome) []byte {
	var flags byte
	if o.Truncated {
		flags |= outcomeTruncated
	}
	dst = append(dst, outcomeFormat, flags, byte(o.Decision), byte(o.Protocol))
	dst = binary.AppendUvarint(dst, uint64(o.Attempts))
	dst = codec.AppendBytes(dst, []byte(o.ID))
	dst = binary.AppendUvarint(dst, uint64(len(o.Participants)))
	for _, p := range o.Participants {
		dst = binary.AppendUvarint(dst, uint64(p))
	}
	dst = binary.AppendUvarint(dst, uint64(len(o.Results)))
	for i := range o.Results {
		dst = appendOpResult(dst, &o.Results[i])
	}
	dst = binary.AppendUvarint(dst, uint64(len(o.Failed)))
	for i := range o.Failed {
		f := &o.Failed[i]
		dst = append(dst, byte(f.In), byte(f.Op))
		dst = binary.AppendUvarint(dst, uint64(f.Index))
		dst = binary.AppendUvarint(dst, uint64(f.Version))
		if f.Op == command.OpReplacesArray {
			dst = binary.AppendUvarint(dst, uint64(f.Member))
		}
	}
	return dst
}

func appendOpResult(dst []byte, r *command.OpResult) []byte {
	var flags byte
	if r.Exists {
		flags |= resultExists
	}
	dst = append(dst, byte(r.Kind), flags)
	dst = binary.AppendUvarint(dst, uint64(r.Index))
	dst = binary.AppendUvarint(dst, uint64(r.Version))
	return command.AppendRangeResult(codec.AppendBytes(dst, r.Value), r)
}

// appendOutcomeHead encodes what the outcome of a transaction in one phase has before its vote. The group appends the decision in one byte,
// and the vote: see command.Txn.Response.
func appendOutcomeHead(dst []byte, head *Outcome) []byte {
	dst = binary.AppendUvarint(append(dst, voteFormat), uint64(head.Attempts))
	dst = codec.AppendBytes(dst, []byte(head.ID))
	return binary.AppendUvarint(dst, uint64(head.Participants[0]))
}

// decodeVotedOutcome decodes what follows the format of appendOutcomeHead.
func decodeVotedOutcome(d *command.Decoder) (*Outcome, error) {
	head := Outcome{Protocol: command.OnePhase, Attempts: d.Uint32()}
	head.ID = string(d.Bytes())
	head.Participants = []ring.PartitionID{d.Partition()}
	decision := command.Decision(d.Enum(byte(command.DecideNothing)))
	if decision == command.Undecided {
		d.Fail(errZero)
	}
	vote, err := command.DecodeVote(d.Rest)
	if err := cmp.Or(d.Err, err); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return AssembleOutcome(head, decision, []*command.Vote{vote}), nil
}

// DecodeOutcome decodes the stored response of an idempotency key. Other input gives ErrMalformed. Values alias b. Outcome.SetKeys adds the
// keys.
func DecodeOutcome(b []byte) (*Outcome, error) {
	d := command.NewDecoder(b)
	switch d.Byte() {
	case outcomeFormat:
	case voteFormat:
		return decodeVotedOutcome(&d)
	default:
		d.Fail(errFormat)
	}
	flags := d.Enum(outcomeTruncated)
	o := &Outcome{Truncated: flags&outcomeTruncated != 0}
	o.Decision = command.Decision(d.Enum(byte(command.DecideNothing)))
	o.Protocol = command.Protocol(d.Enum(byte(command.ThreePhase)))
	if o.Decision == command.Undecided || o.Protocol == 0 {
		d.Fail(errZero)
	}
	o.Attempts = uint32(d.UpTo(1<<32 - 1))
	o.ID = string(d.Bytes())
	for range d.Count(1) {
		o.Participants = append(o.Participants, ring.PartitionID(d.UpTo(1<<16-1)))
	}
	for range d.Count(1) {
		o.Results = append(o.Results, decodeOpResult(&d))
	}
	for range d.Count(1) {
		o.Failed = append(o.Failed, decodeFailure(&d))
	}
	if err := d.Finish(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return o, nil
}

func decodeOpResult(d *command.Decoder) command.OpResult {
	kind, flags := d.Enum(byte(command.OpGuardedPatch)), d.Enum(resultExists)
	r := command.OpResult{Kind: command.OpKind(kind), Exists: flags&resultExists != 0}
	r.Index = uint32(d.UpTo(1<<32 - 1))
	r.Version = command.Version(d.Uvarint())
	if v := d.Bytes(); len(v) > 0 {
		r.Value = v
	}
	d.RangeResult(&r)
	return r
}

func decodeFailure(d *command.Decoder) Failure {
	in, op := d.Enum(byte(InElse)), d.Enum(byte(command.OpNoJournal))
	if in == 0 {
		d.Fail(errZero)
	}
	f := Failure{In: Section(in), Op: command.OpFailure(op)}
	f.Index = uint32(d.UpTo(1<<32 - 1))
	f.Version = command.Version(d.Uvarint())
	if f.Op == command.OpReplacesArray {
		f.Member = d.Uint32()
	}
	return f
}
