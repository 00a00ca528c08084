package wire

import "go.etcd.io/raft/v3/raftpb"

// messageBlock holds a message and the values that its pointers refer to, in one allocation instead of ten.
type messageBlock struct {
	m          raftpb.Message
	typ        raftpb.MessageType
	to         uint64
	from       uint64
	term       uint64
	logTerm    uint64
	index      uint64
	commit     uint64
	vote       uint64
	rejectHint uint64
	reject     bool
}

// entryBlock holds an entry and the values that its pointers refer to.
type entryBlock struct {
	e     raftpb.Entry
	typ   raftpb.EntryType
	term  uint64
	index uint64
}

// singleEntryBlock holds the only entry of a message, the common case, and its slice. It is not part of messageBlock because raft
// keeps entries longer than messages.
type singleEntryBlock struct {
	entryBlock
	list [1]*raftpb.Entry
}

// snapshotBlock holds a snapshot and the values that its pointers refer to.
type snapshotBlock struct {
	s         raftpb.Snapshot
	meta      raftpb.SnapshotMetadata
	conf      raftpb.ConfState
	index     uint64
	term      uint64
	autoLeave bool
}

// DecodeRaft decodes a message written by AppendRaft; b must hold nothing else. Entry data, context and snapshot data alias b. All
// entries share one allocation, so keeping one keeps all of them, but not the message. The error is ErrMalformed.
func DecodeRaft(b []byte) (group uint16, m *raftpb.Message, err error) {
	d := newDecoder(b)
	group = d.u16()
	block := decodeMessage(&d)
	if err := d.finish(); err != nil {
		return 0, nil, err
	}
	return group, &block.m, nil
}

func decodeMessage(d *decoder) *messageBlock {
	block := &messageBlock{}
	m, mask := &block.m, d.u16()
	if mask&hasType != 0 {
		block.typ = raftpb.MessageType(d.Byte())
		m.Type = &block.typ
	}
	m.To = d.optional(mask&hasTo != 0, &block.to)
	m.From = d.optional(mask&hasFrom != 0, &block.from)
	m.Term = d.optional(mask&hasTerm != 0, &block.term)
	m.LogTerm = d.optional(mask&hasLogTerm != 0, &block.logTerm)
	m.Index = d.optional(mask&hasIndex != 0, &block.index)
	m.Commit = d.optional(mask&hasCommit != 0, &block.commit)
	m.Vote = d.optional(mask&hasVote != 0, &block.vote)
	m.RejectHint = d.optional(mask&hasRejectHint != 0, &block.rejectHint)
	m.Reject = d.optionalBool(mask&hasReject != 0, mask&rejectIsTrue != 0, &block.reject)
	if mask&hasContext != 0 {
		m.Context = d.Bytes()
	}
	if mask&hasSnapshot != 0 {
		m.Snapshot = decodeSnapshot(d)
	}
	if mask&^messageMask != 0 || block.typ > maxMessageType {
		d.fail()
	}
	if mask&hasEntries != 0 {
		m.Entries = decodeEntries(d)
	}
	return block
}

func decodeEntries(d *decoder) []*raftpb.Entry {
	n := d.Count(1)
	switch n {
	case 0: // an empty list is encoded by a cleared bit
		d.fail()
		return nil
	case 1:
		block := &singleEntryBlock{}
		decodeEntry(d, &block.entryBlock)
		block.list[0] = &block.e
		return block.list[:]
	}
	blocks := make([]entryBlock, n)
	entries := make([]*raftpb.Entry, n)
	for i := range blocks {
		decodeEntry(d, &blocks[i])
		entries[i] = &blocks[i].e
	}
	return entries
}

func decodeEntry(d *decoder, block *entryBlock) {
	mask := d.Flags(entryMask)
	e := &block.e
	block.typ = raftpb.EntryType(mask >> entryTypeShift)
	if mask&entryHasType != 0 {
		e.Type = &block.typ
	} else if block.typ != 0 {
		d.fail()
	}
	if block.typ > maxEntryType {
		d.fail()
	}
	e.Term = d.optional(mask&entryHasTerm != 0, &block.term)
	e.Index = d.optional(mask&entryHasIndex != 0, &block.index)
	if mask&entryHasData != 0 {
		e.Data = d.Bytes()
	}
}

func decodeSnapshot(d *decoder) *raftpb.Snapshot {
	block := &snapshotBlock{}
	s := &block.s
	mask := d.Flags(snapMask)
	if mask&snapHasMeta == 0 && mask&snapMetaOnly != 0 || mask&snapHasConf == 0 && mask&snapConfOnly != 0 {
		d.fail() // a bit describes a part that is not present
	}
	if mask&snapHasData != 0 {
		s.Data = d.Bytes()
	}
	if mask&snapHasMeta == 0 {
		return s
	}
	s.Metadata = &block.meta
	s.Metadata.Index = d.optional(mask&snapHasIndex != 0, &block.index)
	s.Metadata.Term = d.optional(mask&snapHasTerm != 0, &block.term)
	if mask&snapHasConf == 0 {
		return s
	}
	conf := &block.conf
	s.Metadata.ConfState = conf
	conf.Voters = d.uvarints()
	conf.Learners = d.uvarints()
	conf.VotersOutgoing = d.uvarints()
	conf.LearnersNext = d.uvarints()
	conf.AutoLeave = d.optionalBool(mask&snapHasAutoLeave != 0, mask&snapAutoLeave != 0, &block.autoLeave)
	return s
}
