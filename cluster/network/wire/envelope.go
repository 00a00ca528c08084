package wire

import (
	"encoding/binary"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// Kind is the type of an envelope. The numbers are part of the wire format: append only.
type Kind uint8

// The kinds of envelopes.
const (
	KindInvalid  Kind = 0
	KindRaft     Kind = 1 // a message of one raft group: group u16, message
	KindRequest  Kind = 2 // a call to the receiver: ID, method u8, timeout in ms or 0, data
	KindResponse Kind = 3 // the response to a call: ID, status u8, data
	KindLeaders  Kind = 4 // the partitions that the sender leads: their number, then partition u16 and term of each
	KindPing     Kind = 5 // sent by the dialer at intervals; empty
	KindPong     Kind = 6 // sent by the acceptor if bytes arrived; empty
	KindLevel    Kind = 7 // the cluster's feature level has risen: the new one, u32
	KindGoodbye  Kind = 8 // the last envelope of an acceptor that stops: the ID of each request that it has handled but not answered, u64
)

// EnvelopeOverhead is the size of an envelope without its body, in bytes.
const EnvelopeOverhead = 5

// RaftMessage is a decoded envelope of KindRaft.
type RaftMessage struct {
	Group   uint16
	Message *raftpb.Message
}

// Request is a call. Timeout is the caller's remaining time, rounded up to milliseconds by the encoding. 0 means no limit.
type Request struct {
	ID      uint64 // unique among the calls in flight on the stream
	Method  uint8
	Timeout time.Duration
	Body    []byte
}

// RequestOverhead is the maximum that AppendRequest adds to a body, in bytes.
const RequestOverhead = EnvelopeOverhead + 2*binary.MaxVarintLen64 + 1

// Response is the result of the request with the same ID.
type Response struct {
	ID     uint64
	Status uint8
	Body   []byte
}

// ResponseOverhead is the maximum that AppendResponse adds to a body, in bytes.
const ResponseOverhead = EnvelopeOverhead + binary.MaxVarintLen64 + 1

// Leader announces that the sender leads a partition in a term.
type Leader struct {
	Partition uint16
	Term      uint64
}

// open appends the header of an envelope. The caller appends the body, then calls seal. The length has a fixed width, so the body
// is encoded in place before its size is known.
func open(dst []byte, kind Kind) []byte {
	return append(dst, byte(kind), 0, 0, 0, 0)
}

// seal sets the length of the envelope that starts at dst[start].
func seal(dst []byte, start int) []byte {
	binary.LittleEndian.PutUint32(dst[start+1:], uint32(len(dst)-start-EnvelopeOverhead))
	return dst
}

// AppendRaftEnvelope appends an envelope of KindRaft.
func AppendRaftEnvelope(dst []byte, group uint16, m *raftpb.Message) []byte {
	start := len(dst)
	return seal(AppendRaft(open(dst, KindRaft), group, m), start)
}

// AppendRequest appends an envelope of KindRequest.
func AppendRequest(dst []byte, r Request) []byte {
	start := len(dst)
	dst = open(dst, KindRequest)
	dst = binary.AppendUvarint(dst, r.ID)
	dst = append(dst, r.Method)
	dst = binary.AppendUvarint(dst, millis(r.Timeout))
	return seal(append(dst, r.Body...), start)
}

// AppendResponse appends an envelope of KindResponse.
func AppendResponse(dst []byte, r Response) []byte {
	start := len(dst)
	dst = open(dst, KindResponse)
	dst = binary.AppendUvarint(dst, r.ID)
	dst = append(dst, r.Status)
	return seal(append(dst, r.Body...), start)
}

// AppendLeaders appends an envelope of KindLeaders.
func AppendLeaders(dst []byte, leaders []Leader) []byte {
	start := len(dst)
	dst = open(dst, KindLeaders)
	dst = binary.AppendUvarint(dst, uint64(len(leaders)))
	for _, l := range leaders {
		dst = binary.LittleEndian.AppendUint16(dst, l.Partition)
		dst = binary.AppendUvarint(dst, l.Term)
	}
	return seal(dst, start)
}

// LeadersSize returns the maximum size of AppendLeaders for n leaders, in bytes.
func LeadersSize(n int) int {
	return EnvelopeOverhead + binary.MaxVarintLen64 + n*(2+binary.MaxVarintLen64)
}

// AppendEmpty appends an envelope without a body: KindPing or KindPong.
func AppendEmpty(dst []byte, kind Kind) []byte {
	return open(dst, kind)
}

// AppendLevel appends an envelope of KindLevel.
func AppendLevel(dst []byte, level uint32) []byte {
	start := len(dst)
	return seal(binary.LittleEndian.AppendUint32(open(dst, KindLevel), level), start)
}

// DecodeLevel decodes the body of an envelope of KindLevel. The error is ErrMalformed.
func DecodeLevel(b []byte) (uint32, error) {
	if len(b) != 4 {
		return 0, ErrMalformed
	}
	return binary.LittleEndian.Uint32(b), nil
}

// AppendGoodbye appends an envelope of KindGoodbye.
func AppendGoodbye(dst []byte, unanswered []uint64) []byte {
	start := len(dst)
	dst = open(dst, KindGoodbye)
	for _, id := range unanswered {
		dst = binary.LittleEndian.AppendUint64(dst, id)
	}
	return seal(dst, start)
}

// DecodeGoodbye decodes the body of an envelope of KindGoodbye. The error is ErrMalformed.
func DecodeGoodbye(b []byte) (unanswered []uint64, _ error) {
	if len(b)%8 != 0 {
		return nil, ErrMalformed
	}
	for ; len(b) > 0; b = b[8:] {
		unanswered = append(unanswered, binary.LittleEndian.Uint64(b))
	}
	return unanswered, nil
}

// NextEnvelope splits the first envelope off a frame's payload, which must not be empty. It also returns unknown kinds, which the
// receiver must skip: later versions may add kinds. The error is ErrMalformed.
func NextEnvelope(payload []byte) (kind Kind, body, rest []byte, err error) {
	if len(payload) < EnvelopeOverhead {
		return KindInvalid, nil, nil, ErrMalformed
	}
	kind = Kind(payload[0])
	n := uint64(binary.LittleEndian.Uint32(payload[1:]))
	rest = payload[EnvelopeOverhead:]
	if kind == KindInvalid || n > uint64(len(rest)) {
		return KindInvalid, nil, nil, ErrMalformed
	}
	return kind, rest[:n:n], rest[n:], nil
}

// DecodeRequest decodes the body of an envelope of KindRequest. Body aliases b. The error is ErrMalformed.
func DecodeRequest(b []byte) (Request, error) {
	d := newDecoder(b)
	r := Request{ID: d.Uvarint(), Method: d.Byte()}
	ms := d.Uvarint()
	if d.Err != nil || ms > maxMillis {
		return Request{}, ErrMalformed
	}
	r.Timeout = time.Duration(ms) * time.Millisecond
	r.Body = d.Rest
	return r, nil
}

// DecodeResponse decodes the body of an envelope of KindResponse. Body aliases b. The error is ErrMalformed.
func DecodeResponse(b []byte) (Response, error) {
	d := newDecoder(b)
	r := Response{ID: d.Uvarint(), Status: d.Byte()}
	if d.Err != nil {
		return Response{}, ErrMalformed
	}
	r.Body = d.Rest
	return r, nil
}

// DecodeLeaders decodes the body of an envelope of KindLeaders. The error is ErrMalformed.
func DecodeLeaders(b []byte) ([]Leader, error) {
	d := newDecoder(b)
	leaders := make([]Leader, d.Count(3))
	for i := range leaders {
		leaders[i] = Leader{Partition: d.u16(), Term: d.Uvarint()}
	}
	if err := d.finish(); err != nil {
		return nil, err
	}
	return leaders, nil
}

// maxMillis is the largest timeout that fits into a time.Duration.
const maxMillis = uint64(1<<63-1) / uint64(time.Millisecond)

// millis returns d in milliseconds, rounded up, so that a short timeout does not become 0, which means none.
func millis(d time.Duration) uint64 {
	if d <= 0 {
		return 0
	}
	return min((uint64(d)+uint64(time.Millisecond)-1)/uint64(time.Millisecond), maxMillis)
}
