package command

import (
	"encoding/binary"

	"github.com/ringkv/ringkv/internal/codec"
)

// The flags of a Vote and an OpResult. The numbers are on disk: append only.
const (
	voteElse = 1 << iota
	voteToken
	voteFlags = voteElse | voteToken

	resultExists = 1
	resultFlags  = resultExists
)

// AppendVote appends the encoding of v.
func AppendVote(dst []byte, v *Vote) []byte {
	dst = append(dst, codec.BoolByte(v.HasElse)*voteElse|codec.BoolByte(v.HasIdempotencyKey)*voteToken)
	dst = binary.AppendUvarint(dst, uint64(len(v.If)))
	for i := range v.If {
		s := &v.If[i]
		dst = binary.AppendUvarint(dst, uint64(s.Index))
		dst = binary.AppendUvarint(append(dst, codec.BoolByte(s.Holds)), uint64(s.Version))
	}
	return appendBranch(appendBranch(dst, &v.Then), &v.Else)
}

// DecodeVote decodes what AppendVote wrote. It aliases b.
func DecodeVote(b []byte) (*Vote, error) {
	d := NewDecoder(b)
	v := d.vote()
	return v, d.Finish()
}

func (d *Decoder) vote() *Vote {
	flags := d.Flags(voteFlags)
	v := &Vote{HasElse: flags&voteElse != 0, HasIdempotencyKey: flags&voteToken != 0}
	if n := d.items(); n > 0 {
		v.If = make([]ConditionResult, n)
	}
	for i := range v.If {
		v.If[i] = ConditionResult{Index: d.Uint32(), Holds: d.Bool(), Version: Version(d.Uvarint())}
	}
	d.branch(&v.Then)
	d.branch(&v.Else)
	return v
}

func appendBranch(dst []byte, b *BranchVote) []byte {
	dst = append(dst, codec.BoolByte(b.Failed != nil))
	if f := b.Failed; f != nil {
		dst = binary.AppendUvarint(dst, uint64(f.Index))
		dst = binary.AppendUvarint(append(dst, byte(f.Failure)), uint64(f.Version))
		dst = codec.AppendBytes(dst, f.Key)
		if f.Failure == OpReplacesArray {
			dst = binary.AppendUvarint(dst, uint64(f.Member))
		}
	}
	dst = binary.AppendUvarint(dst, uint64(len(b.Results)))
	for i := range b.Results {
		dst = appendOpResult(dst, &b.Results[i])
	}
	return dst
}

func (d *Decoder) branch(b *BranchVote) {
	if d.Bool() {
		b.Failed = &FailedOp{
			Index: d.Uint32(), Failure: OpFailure(d.Enum(byte(OpNoJournal))), Version: Version(d.Uvarint()), Key: d.Bytes(),
		}
		if b.Failed.Failure == OpReplacesArray {
			b.Failed.Member = d.Uint32()
		}
	}
	if n := d.items(); n > 0 {
		b.Results = make([]OpResult, n)
	}
	for i := range b.Results {
		d.opResult(&b.Results[i])
	}
}

// hasValue reports whether the encoding has a value.
func (r *OpResult) hasValue() bool { return r.Exists && r.Kind.Traits().Returns != NoValue }

func appendOpResult(dst []byte, r *OpResult) []byte {
	dst = binary.AppendUvarint(dst, uint64(r.Index))
	dst = append(dst, byte(r.Kind), codec.BoolByte(r.Exists)*resultExists)
	dst = binary.AppendUvarint(dst, uint64(r.Version))
	dst = codec.AppendBytes(dst, r.Key)
	if r.hasValue() {
		dst = codec.AppendBytes(dst, r.Value)
	}
	return AppendRangeResult(dst, r)
}

func (d *Decoder) opResult(r *OpResult) {
	r.Index = d.Uint32()
	r.Kind = OpKind(d.Enum(byte(len(opTraits) - 1)))
	r.Exists = d.Flags(resultFlags)&resultExists != 0
	r.Version = Version(d.Uvarint())
	r.Key = d.Bytes()
	if r.hasValue() {
		r.Value = d.Bytes()
	}
	d.RangeResult(r)
}
