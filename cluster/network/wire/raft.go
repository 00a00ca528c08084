package wire

import (
	"encoding/binary"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/internal/codec"
)

// A message is encoded as its mask u16, then the fields that are set, in the order of their bits, but Snapshot before Entries. Type is a
// u8, Entries follow their number, and Reject is in the mask only. The parts:
//
//	entry:    mask u8, Term, Index, Data; Type is in the mask
//	snapshot: mask u8, Data, Index, Term, then Voters, Learners, VotersOutgoing and LearnersNext, each after its length
//
// A test fails if an upgrade of raft adds a field.

// Bits of a message's mask: which fields are set. Like proto2, the encoding distinguishes a zero field from one that is not set.
const (
	hasType       = 1 << 0
	hasTo         = 1 << 1
	hasFrom       = 1 << 2
	hasTerm       = 1 << 3
	hasLogTerm    = 1 << 4
	hasIndex      = 1 << 5
	hasCommit     = 1 << 6
	hasVote       = 1 << 7
	hasReject     = 1 << 8
	rejectIsTrue  = 1 << 9
	hasRejectHint = 1 << 10
	hasContext    = 1 << 11
	hasEntries    = 1 << 12
	hasSnapshot   = 1 << 13

	messageMask = 1<<14 - 1
)

// Bits of an entry's mask. The two bits at entryTypeShift hold the entry's type.
const (
	entryHasTerm  = 1 << 0
	entryHasIndex = 1 << 1
	entryHasType  = 1 << 2
	entryHasData  = 1 << 3

	entryTypeShift = 4
	entryMask      = 1<<6 - 1
)

// Bits of a snapshot's mask.
const (
	snapHasData      = 1 << 0
	snapHasMeta      = 1 << 1
	snapHasIndex     = 1 << 2
	snapHasTerm      = 1 << 3
	snapHasConf      = 1 << 4
	snapHasAutoLeave = 1 << 5
	snapAutoLeave    = 1 << 6

	snapMask     = 1<<7 - 1
	snapMetaOnly = snapHasIndex | snapHasTerm | snapHasConf
	snapConfOnly = snapHasAutoLeave | snapAutoLeave
)

// Highest known types. Decoders refuse higher ones.
const (
	maxMessageType = raftpb.MsgForgetLeader
	maxEntryType   = raftpb.EntryConfChangeV2
)

// AppendRaft appends the encoding of a message of a raft group. It omits Responses and unknown protobuf fields, which never leave a
// node. The types of the message and its entries must be known to raft 3.7.
func AppendRaft(dst []byte, group uint16, m *raftpb.Message) []byte {
	mask := maskOf(m)
	dst = binary.LittleEndian.AppendUint16(dst, group)
	dst = binary.LittleEndian.AppendUint16(dst, mask)
	if mask&hasType != 0 {
		dst = append(dst, byte(*m.Type))
	}
	for _, p := range [...]*uint64{m.To, m.From, m.Term, m.LogTerm, m.Index, m.Commit, m.Vote, m.RejectHint} {
		dst = appendOptional(dst, p)
	}
	if mask&hasContext != 0 {
		dst = codec.AppendBytes(dst, m.Context)
	}
	if mask&hasSnapshot != 0 {
		dst = appendSnapshot(dst, m.Snapshot)
	}
	if mask&hasEntries != 0 {
		dst = binary.AppendUvarint(dst, uint64(len(m.Entries)))
		for _, e := range m.Entries {
			dst = appendEntry(dst, e)
		}
	}
	return dst
}

// RaftSize returns the maximum size of AppendRaft for m, in bytes.
func RaftSize(m *raftpb.Message) int {
	const fixed, perEntry = 2 + 2 + 1 + 8*binary.MaxVarintLen64 + 2*binary.MaxVarintLen64, 1 + 3*binary.MaxVarintLen64
	n := fixed + len(m.Context)
	for _, e := range m.Entries {
		n += perEntry + len(e.GetData())
	}
	if s := m.Snapshot; s != nil {
		conf := s.GetMetadata().GetConfState()
		ids := len(conf.GetVoters()) + len(conf.GetLearners()) + len(conf.GetVotersOutgoing()) + len(conf.GetLearnersNext())
		n += 1 + len(s.Data) + (7+ids)*binary.MaxVarintLen64
	}
	return n
}

// bitIf returns bit if present is true, else 0.
func bitIf(present bool, bit uint16) uint16 {
	if present {
		return bit
	}
	return 0
}

func maskOf(m *raftpb.Message) (mask uint16) {
	mask |= bitIf(m.Type != nil, hasType)
	mask |= bitIf(m.To != nil, hasTo)
	mask |= bitIf(m.From != nil, hasFrom)
	mask |= bitIf(m.Term != nil, hasTerm)
	mask |= bitIf(m.LogTerm != nil, hasLogTerm)
	mask |= bitIf(m.Index != nil, hasIndex)
	mask |= bitIf(m.Commit != nil, hasCommit)
	mask |= bitIf(m.Vote != nil, hasVote)
	mask |= bitIf(m.Reject != nil, hasReject)
	mask |= bitIf(m.GetReject(), rejectIsTrue)
	mask |= bitIf(m.RejectHint != nil, hasRejectHint)
	mask |= bitIf(m.Context != nil, hasContext)
	mask |= bitIf(len(m.Entries) != 0, hasEntries)
	mask |= bitIf(m.Snapshot != nil, hasSnapshot)
	return mask
}

func appendOptional(dst []byte, p *uint64) []byte {
	if p == nil {
		return dst
	}
	return binary.AppendUvarint(dst, *p)
}

func appendEntry(dst []byte, e *raftpb.Entry) []byte {
	mask := bitIf(e.Term != nil, entryHasTerm) | bitIf(e.Index != nil, entryHasIndex) | bitIf(e.Data != nil, entryHasData)
	mask |= bitIf(e.Type != nil, entryHasType|uint16(e.GetType())<<entryTypeShift)
	dst = append(dst, byte(mask))
	dst = appendOptional(dst, e.Term)
	dst = appendOptional(dst, e.Index)
	if e.Data != nil {
		dst = codec.AppendBytes(dst, e.Data)
	}
	return dst
}

func appendSnapshot(dst []byte, s *raftpb.Snapshot) []byte {
	dst = append(dst, byte(snapshotMask(s)))
	if s.Data != nil {
		dst = codec.AppendBytes(dst, s.Data)
	}
	if s.Metadata == nil {
		return dst
	}
	dst = appendOptional(dst, s.Metadata.Index)
	dst = appendOptional(dst, s.Metadata.Term)
	conf := s.Metadata.ConfState
	if conf == nil {
		return dst
	}
	for _, ids := range [...][]uint64{conf.Voters, conf.Learners, conf.VotersOutgoing, conf.LearnersNext} {
		dst = codec.AppendUvarints(binary.AppendUvarint(dst, uint64(len(ids))), ids...)
	}
	return dst
}

func snapshotMask(s *raftpb.Snapshot) (mask uint16) {
	meta := s.Metadata
	conf := meta.GetConfState()
	mask |= bitIf(s.Data != nil, snapHasData)
	mask |= bitIf(meta != nil, snapHasMeta)
	mask |= bitIf(meta != nil && meta.Index != nil, snapHasIndex)
	mask |= bitIf(meta != nil && meta.Term != nil, snapHasTerm)
	mask |= bitIf(conf != nil, snapHasConf)
	mask |= bitIf(conf != nil && conf.AutoLeave != nil, snapHasAutoLeave)
	mask |= bitIf(conf.GetAutoLeave(), snapAutoLeave)
	return mask
}
