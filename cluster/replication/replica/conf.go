package replica

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// EncodeConf encodes a configuration for the state machine.
func EncodeConf(cs *raftpb.ConfState) []byte {
	b, err := proto.Marshal(cs)
	if err != nil {
		panic(fmt.Sprintf("encode raft configuration: %v", err)) // four lists of integers always encode
	}
	return b
}

// DecodeConf decodes what EncodeConf returned. nil means no configuration.
func DecodeConf(b []byte) (*raftpb.ConfState, error) {
	cs := &raftpb.ConfState{}
	if err := proto.Unmarshal(b, cs); err != nil {
		return nil, fmt.Errorf("decode raft configuration: %w", err)
	}
	return cs, nil
}

// ApplyConf applies a configuration entry and returns the new configuration, encoded for the state machine. raft turns a
// refused change into an empty normal entry, which does not get here.
func (r *Replica) ApplyConf(e *raftpb.Entry) (conf []byte, err error) {
	var cc raftpb.ConfChangeI
	switch e.GetType() {
	case raftpb.EntryConfChangeV2:
		v2 := &raftpb.ConfChangeV2{}
		err, cc = proto.Unmarshal(e.GetData(), v2), v2
	case raftpb.EntryConfChange:
		v1 := &raftpb.ConfChange{}
		err, cc = proto.Unmarshal(e.GetData(), v1), v1
	default:
		return nil, fmt.Errorf("partition %d index %d: entry type %v is no configuration", r.group, e.GetIndex(), e.GetType())
	}
	if err != nil {
		return nil, fmt.Errorf("partition %d index %d: decode configuration change: %w", r.group, e.GetIndex(), err)
	}
	r.conf = r.raw.ApplyConfChange(cc)
	return EncodeConf(r.conf), nil
}
