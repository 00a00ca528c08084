package readindex

import (
	"encoding/binary"
	"errors"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// ErrMalformed is returned for bytes that are no request or response.
var ErrMalformed = errors.New("malformed leadership confirmation")

// AppendRequest appends the number (u64) and for each claim group (u16), replica (u64) and term (u64), all big-endian.
func AppendRequest(dst []byte, q *Request) []byte {
	dst = binary.BigEndian.AppendUint64(dst, q.Number)
	for i := range q.Claims {
		dst = appendClaim(dst, &q.Claims[i])
	}
	return dst
}

func appendClaim(dst []byte, c *Claim) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(c.Group))
	dst = binary.BigEndian.AppendUint64(dst, uint64(c.Replica))
	return binary.BigEndian.AppendUint64(dst, c.Term)
}

const claimBytes = 2 + 8 + 8

// DecodeRequest decodes what AppendRequest appended. The error is ErrMalformed.
func DecodeRequest(b []byte) (Request, error) {
	if len(b) < 8 || (len(b)-8)%claimBytes != 0 {
		return Request{}, ErrMalformed
	}
	return Request{Number: binary.BigEndian.Uint64(b), Claims: decodeClaims(b[8:])}, nil
}

// decodeClaims decodes whole claims.
func decodeClaims(b []byte) []Claim {
	if len(b) == 0 {
		return nil
	}
	claims := make([]Claim, 0, len(b)/claimBytes)
	for ; len(b) > 0; b = b[claimBytes:] {
		claims = append(claims, Claim{
			Group:   ring.PartitionID(binary.BigEndian.Uint16(b)),
			Replica: replica.ID(binary.BigEndian.Uint64(b[2:])),
			Term:    binary.BigEndian.Uint64(b[10:]),
		})
	}
	return claims
}

// AppendResponse appends number, instance and changes (u64 each), and the indexes of denied claims (u32 each), all big-endian.
func AppendResponse(dst []byte, a *Response) []byte {
	dst = binary.BigEndian.AppendUint64(dst, a.Number)
	dst = binary.BigEndian.AppendUint64(dst, a.Version.Instance)
	dst = binary.BigEndian.AppendUint64(dst, a.Version.Changes)
	for _, i := range a.Denied {
		dst = binary.BigEndian.AppendUint32(dst, uint32(i))
	}
	return dst
}

// DecodeResponse decodes what AppendResponse appended. The error is ErrMalformed.
func DecodeResponse(b []byte) (Response, error) {
	if len(b) < 24 || len(b)%4 != 0 {
		return Response{}, ErrMalformed
	}
	a := Response{Number: binary.BigEndian.Uint64(b), Version: TermVersion{
		Instance: binary.BigEndian.Uint64(b[8:]), Changes: binary.BigEndian.Uint64(b[16:]),
	}}
	for b = b[24:]; len(b) > 0; b = b[4:] {
		a.Denied = append(a.Denied, int(binary.BigEndian.Uint32(b)))
	}
	return a, nil
}

// RequestBytes is the length of a request, with Reads or without.
func RequestBytes(q *Request) int { return 2 + 8 + claimBytes*(len(q.Reads)+len(q.Claims)) }

// AppendFollowerRequest appends a request with Reads: their number (u16), the claims in Reads, and what AppendRequest appends.
func AppendFollowerRequest(dst []byte, q *Request) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(q.Reads)))
	for i := range q.Reads {
		dst = appendClaim(dst, &q.Reads[i])
	}
	return AppendRequest(dst, q)
}

// DecodeFollowerRequest decodes what AppendFollowerRequest appended. The error is ErrMalformed.
func DecodeFollowerRequest(b []byte) (Request, error) {
	reads, rest, ok := cutRecords(b, claimBytes)
	if !ok {
		return Request{}, ErrMalformed
	}
	q, err := DecodeRequest(rest)
	if err != nil {
		return Request{}, err
	}
	q.Reads = decodeClaims(reads)
	return q, nil
}

const leaderStateBytes = 8 + 8

// AppendFollowerResponse appends a response with Reads: their number (u16), the commit index and clock (u64) of each, and what
// AppendResponse appends.
func AppendFollowerResponse(dst []byte, a *Response) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(a.Reads)))
	for _, s := range a.Reads {
		dst = binary.BigEndian.AppendUint64(dst, s.Commit)
		dst = binary.BigEndian.AppendUint64(dst, uint64(s.Clock))
	}
	return AppendResponse(dst, a)
}

// DecodeFollowerResponse decodes what AppendFollowerResponse appended. The error is ErrMalformed.
func DecodeFollowerResponse(b []byte) (Response, error) {
	reads, rest, ok := cutRecords(b, leaderStateBytes)
	if !ok {
		return Response{}, ErrMalformed
	}
	a, err := DecodeResponse(rest)
	if err != nil || len(reads) == 0 {
		return a, err
	}
	a.Reads = make([]LeaderState, 0, len(reads)/leaderStateBytes)
	for ; len(reads) > 0; reads = reads[leaderStateBytes:] {
		a.Reads = append(a.Reads, LeaderState{binary.BigEndian.Uint64(reads), int64(binary.BigEndian.Uint64(reads[8:]))})
	}
	return a, nil
}

// cutRecords splits b after a number (u16) and so many records of a size.
func cutRecords(b []byte, size int) (records, rest []byte, ok bool) {
	if len(b) < 2 {
		return nil, nil, false
	}
	end := 2 + size*int(binary.BigEndian.Uint16(b))
	if len(b) < end {
		return nil, nil, false
	}
	return b[2:end], b[end:], true
}
