package listing

import (
	"encoding/binary"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
)

// The messages of snapshots, by the rules of codec.go.

// appendMarks encodes their number, and of each the partition and the index.
func appendMarks(dst []byte, marks []rangeread.Mark) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(marks)))
	for _, m := range marks {
		dst = codec.AppendUvarints(dst, uint64(m.Partition), m.Index)
	}
	return dst
}

func nextMarks(d *codec.Decoder) []rangeread.Mark {
	marks := make([]rangeread.Mark, d.Count(2))
	for i := range marks {
		marks[i] = rangeread.Mark{Partition: keys.NextPartition(d), Index: d.Uvarint()}
	}
	return marks
}

// encodeSnapshotRequest encodes a byte for the step, the ID, the marks and the scanRequest.
func encodeSnapshotRequest(p ring.PartitionID, r snapshotRequest) []byte {
	dst := append(router.AppendPartition(nil, p), byte(r.step))
	return r.append(appendMarks(binary.AppendUvarint(dst, r.id), r.marks))
}

func decodeSnapshotRequest(b []byte) (req snapshotRequest, err error) {
	d := codec.NewDecoder(b)
	req.step, req.id, req.marks = snapshotStep(d.Enum(byte(stepPage))), d.Uvarint(), nextMarks(&d)
	if d.Next(2); d.Err != nil {
		return snapshotRequest{}, router.ErrMalformed
	}
	req.scanRequest, err = decodeScanRequest(d.Rest)
	return req, err
}

// The flags of a snapshotResponse.
const (
	snapshotChanged   = 1 << iota
	snapshotWitnessed // only if the request has witnessed
	snapshotMisfits   // only if the request has a Filter
)

// snapshotLayout returns a request to which the scanResponse in a snapshotResponse with some flags could be the answer.
func snapshotLayout(flags byte) *scanRequest {
	req := &scanRequest{omit: true, sizes: true, witnessed: flags&snapshotWitnessed != 0}
	if flags&snapshotMisfits != 0 {
		req.Filter = new(Filter)
	}
	return req
}

// encodeSnapshotResponse encodes a byte of flags, the marks, and the scanResponse with omit and sizes.
func encodeSnapshotResponse(r snapshotResponse) []byte {
	witnessed := r.testimony.self.Node != 0 || len(r.testimony.needs) > 0
	flags := snapshotChanged*codec.BoolByte(r.changed) | snapshotWitnessed*codec.BoolByte(witnessed)
	flags |= snapshotMisfits * codec.BoolByte(slices.ContainsFunc(r.Items, func(it Item) bool { return it.Misfit }))
	return r.append(appendMarks([]byte{flags}, r.marks), snapshotLayout(flags))
}

func decodeSnapshotResponse(b []byte) (resp snapshotResponse, err error) {
	d := codec.NewDecoder(b)
	flags := d.Enum(snapshotChanged | snapshotWitnessed | snapshotMisfits)
	if resp.changed, resp.marks = flags&snapshotChanged != 0, nextMarks(&d); d.Err != nil {
		return snapshotResponse{}, router.ErrMalformed
	}
	resp.scanResponse, err = decodeScanResponse(d.Rest, snapshotLayout(flags))
	return resp, err
}

// noticeClose is the only kind of a notice. The numbers below it are not used.
const noticeClose = 2

// encodeCloseNotice encodes the kind, the ID of the view, and an empty byte string, which receivers require.
func encodeCloseNotice(id uint64) []byte {
	dst := binary.AppendUvarint(append(router.AppendPartition(nil, 0), noticeClose), id)
	return codec.AppendBytes(dst, nil)
}

func decodeCloseNotice(b []byte) (uint64, error) {
	d := codec.NewDecoder(b)
	kind, id, unused := d.Enum(noticeClose), d.Uvarint(), d.Bytes()
	if kind != noticeClose || len(unused) > 0 {
		return 0, router.ErrMalformed
	}
	return keys.Decoded(&d, id)
}
