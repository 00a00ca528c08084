package keys

import (
	"encoding/binary"
	"math"

	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// scanRequest asks a node for a page of some partitions.
type scanRequest struct {
	List
	partitions []ring.PartitionID
	// omit allows the answer to omit large values: the requesting node gets those that it needs one by one. Released builds of
	// feature level 0 refuse such a request.
	omit bool
	// sizes asks for the lengths of the values that KeysOnly leaves out. Builds that do not know it refuse the request.
	sizes bool
}

// append encodes the request behind two unused bytes: every body begins with a partition.
func (r *scanRequest) append(dst []byte) []byte {
	dst = append(dst, 0, 0)
	var flags byte
	if r.KeysOnly {
		flags |= 1
	}
	if r.End != nil {
		flags |= 2
	}
	if r.omit {
		flags |= 4
	}
	if r.Reverse {
		flags |= 8 // since level 2
	}
	if r.sizes {
		flags |= 16
	}
	if r.Delimiter != "" {
		flags |= 32 // since level 6
	}
	dst = append(dst, flags)
	dst = binary.AppendUvarint(dst, uint64(r.Limit))
	dst = binary.AppendUvarint(dst, uint64(r.MaxBytes))
	dst = codec.AppendBytes(dst, r.Start)
	dst = codec.AppendBytes(dst, r.End)
	if r.Delimiter != "" {
		dst = binary.AppendUvarint(codec.AppendBytes(dst, []byte(r.Delimiter)), uint64(r.PrefixBytes))
	}
	dst = binary.AppendUvarint(dst, uint64(len(r.partitions)))
	for _, p := range r.partitions {
		dst = binary.BigEndian.AppendUint16(dst, uint16(p))
	}
	return dst
}

func decodeScanRequest(b []byte) (scanRequest, error) {
	if len(b) < 1 {
		return scanRequest{}, router.ErrMalformed
	}
	r := codec.Decoder{Rest: b[1:]}
	req := scanRequest{List: List{Limit: int(r.UpTo(math.MaxInt32)), MaxBytes: int(r.UpTo(math.MaxInt32)), Start: r.Bytes(), End: r.Bytes(), KeysOnly: b[0]&1 != 0}, omit: b[0]&4 != 0}
	req.Reverse, req.sizes = b[0]&8 != 0, b[0]&16 != 0
	if b[0]&2 == 0 {
		req.End = nil
	}
	if b[0]&32 != 0 {
		req.Delimiter, req.PrefixBytes = string(r.Bytes()), int(r.UpTo(command.MaxKeyBytes))
		if req.Delimiter == "" {
			return scanRequest{}, router.ErrMalformed
		}
	}
	n := r.UpTo(math.MaxUint16)
	if r.Err != nil || b[0] > 63 || req.Limit < 1 || uint64(len(r.Rest)) != 2*n {
		return scanRequest{}, router.ErrMalformed
	}
	for i := range n {
		req.partitions = append(req.partitions, ring.PartitionID(binary.BigEndian.Uint16(r.Rest[2*i:])))
	}
	return req, nil
}

// scanResponse is a node's page, and the partitions that it does not lead with the nodes to ask instead (0: unknown).
type scanResponse struct {
	part
	notLed  []ring.PartitionID
	leaders []ring.NodeID
}

// append encodes the response. If the request has omit, each item is followed by the length of its value if that is omitted, else 0.
// If it has sizes, the length of the value follows.
func (r *scanResponse) append(dst []byte, req *scanRequest) []byte {
	if r.next == nil {
		dst = append(dst, 0)
	} else {
		dst = codec.AppendBytes(append(dst, 1), r.next)
	}
	dst = binary.AppendUvarint(dst, uint64(len(r.notLed)))
	for i, p := range r.notLed {
		dst = binary.AppendUvarint(dst, uint64(p))
		dst = binary.AppendUvarint(dst, uint64(r.leaders[i]))
	}
	for i := range r.items {
		dst = appendItem(dst, &r.items[i])
		if req.omit {
			dst = binary.AppendUvarint(dst, uint64(r.items[i].Omitted))
		}
		if req.sizes {
			dst = binary.AppendUvarint(dst, uint64(r.items[i].Size))
		}
	}
	return dst
}

func decodeScanResponse(b []byte, req *scanRequest) (scanResponse, error) {
	if len(b) < 1 || b[0] > 1 {
		return scanResponse{}, router.ErrMalformed
	}
	var resp scanResponse
	r := codec.Decoder{Rest: b[1:]}
	if b[0] == 1 {
		resp.next = r.Bytes()
	}
	for n := r.Uvarint(); n > 0 && r.Err == nil; n-- {
		resp.notLed = append(resp.notLed, ring.PartitionID(r.UpTo(math.MaxUint16)))
		resp.leaders = append(resp.leaders, ring.NodeID(r.UpTo(math.MaxUint32)))
	}
	for len(r.Rest) > 0 {
		it := nextItem(&r)
		if req.omit {
			it.Omitted = int(r.UpTo(command.MaxValueBytes))
		}
		if req.sizes {
			it.Size = int(r.UpTo(math.MaxInt32))
		} else if req.KeysOnly {
			it.Size = -1
		}
		resp.items = append(resp.items, it)
	}
	if r.Err != nil {
		return scanResponse{}, router.ErrMalformed
	}
	return resp, nil
}
