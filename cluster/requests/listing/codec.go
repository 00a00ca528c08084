package listing

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// The messages of listings, by the rules of codec.go in package keys.

// The flags of a scanRequest.
const (
	scanKeysOnly = 1 << iota
	scanHasEnd
	scanOmit
	scanReverse
	scanSizes
	scanFolders
	scanEntries
	scanWitnessed
	allScanFlags = 1<<iota - 1
)

// append encodes, behind two unused bytes: a byte of flags, Limit, MaxBytes, Start, End, with scanFolders Delimiter and PrefixBytes, with
// scanEntries these, the number of partitions, and each as a u16. The Filter follows if there is one.
func (r *scanRequest) append(dst []byte) []byte {
	flag := func(bit byte, set bool) byte { return bit * codec.BoolByte(set) }
	dst = append(dst, 0, 0, flag(scanKeysOnly, r.KeysOnly)|flag(scanHasEnd, r.End != nil)|flag(scanOmit, r.omit)|
		flag(scanReverse, r.Reverse)|flag(scanSizes, r.sizes)|flag(scanFolders, r.Delimiter != "")|flag(scanEntries, r.entries > 0)|
		flag(scanWitnessed, r.witnessed))
	dst = codec.AppendUvarints(dst, uint64(r.Limit), uint64(r.MaxBytes))
	dst = codec.AppendBytes(codec.AppendBytes(dst, r.Start), r.End)
	if r.Delimiter != "" {
		dst = binary.AppendUvarint(codec.AppendBytes(dst, []byte(r.Delimiter)), uint64(r.PrefixBytes))
	}
	if r.entries > 0 {
		dst = binary.AppendUvarint(dst, uint64(r.entries))
	}
	dst = keys.AppendPartitions(dst, r.partitions)
	if r.Filter != nil {
		dst = r.Filter.append(dst)
	}
	return dst
}

func decodeScanRequest(b []byte) (req scanRequest, err error) {
	d := codec.NewDecoder(b)
	flags := d.Flags(allScanFlags)
	req.KeysOnly, req.omit, req.Reverse, req.sizes = flags&scanKeysOnly != 0, flags&scanOmit != 0, flags&scanReverse != 0, flags&scanSizes != 0
	req.Limit, req.MaxBytes, req.Start, req.End = int(d.UpTo(math.MaxInt32)), int(d.UpTo(math.MaxInt32)), d.Bytes(), d.Bytes()
	if req.Limit < 1 {
		return scanRequest{}, router.ErrMalformed
	}
	if flags&scanHasEnd == 0 {
		req.End = nil
	}
	if flags&scanFolders != 0 {
		req.Delimiter, req.PrefixBytes = string(d.NonEmpty()), int(d.UpTo(command.MaxKeyBytes))
	}
	if flags&scanEntries != 0 {
		req.entries = int(d.UpTo(maxEntries))
	}
	req.partitions, req.witnessed = keys.NextPartitions(&d), flags&scanWitnessed != 0
	if len(d.Rest) > 0 {
		req.Filter = nextFilter(&d)
	}
	return keys.Decoded(&d, req)
}

// append encodes a byte, 1 if Next follows; the number of partitions that are not led, and each with its leader; then items to the end.
// If the request has omit, each item is followed by the length of its value if that is omitted, else 0. If it has sizes, the length of
// the value follows. If it has witnessed, the testimony comes before all that. If it has a Filter, Misfits come before the items, and each
// item ends with a byte that is 1 for a misfit.
func (r *scanResponse) append(dst []byte, req *scanRequest) []byte {
	if req.witnessed {
		dst = r.testimony.append(dst)
	}
	dst = slices.Grow(dst, 16+len(r.Next)+r.carriedBytes())
	if dst = append(dst, codec.BoolByte(r.Next != nil)); r.Next != nil {
		dst = codec.AppendBytes(dst, r.Next)
	}
	dst = binary.AppendUvarint(dst, uint64(len(r.notLed)))
	for i, p := range r.notLed {
		dst = codec.AppendUvarints(dst, uint64(p), uint64(r.leaders[i]))
	}
	if req.Filter != nil {
		dst = r.Misfits.Append(dst)
	}
	for i := range r.Items {
		dst = keys.AppendItem(dst, &r.Items[i])
		if req.omit {
			dst = binary.AppendUvarint(dst, uint64(r.Items[i].Omitted))
		}
		if req.sizes {
			dst = binary.AppendUvarint(dst, uint64(r.Items[i].Size))
		}
		if req.Filter != nil {
			dst = append(dst, codec.BoolByte(r.Items[i].Misfit))
		}
	}
	return dst
}

// carriedBytes is about the length of the encoded items.
func (r *scanResponse) carriedBytes() (n int) {
	const numbers = 16
	for i := range r.Items {
		n += len(r.Items[i].Key) + len(r.Items[i].ContentType) + len(r.Items[i].Value) + numbers
	}
	return n
}

func decodeScanResponse(b []byte, req *scanRequest) (resp scanResponse, err error) {
	d := codec.NewDecoder(b)
	if req.witnessed {
		resp.testimony = nextTestimony(&d)
	}
	if d.Bool() {
		resp.Next = d.Bytes()
	}
	for n := d.Uvarint(); n > 0 && d.Err == nil; n-- {
		resp.notLed, resp.leaders = append(resp.notLed, keys.NextPartition(&d)), append(resp.leaders, ring.NodeID(d.Uint32()))
	}
	if req.Filter != nil {
		resp.Misfits = fieldindex.NextMisfits(&d)
	}
	for len(d.Rest) > 0 {
		it := keys.NextItem(&d)
		if req.omit {
			it.Omitted = int(d.UpTo(command.MaxValueBytes))
		}
		if req.sizes {
			it.Size = int(d.UpTo(math.MaxInt32))
		} else if req.KeysOnly {
			it.Size = -1
		}
		it.Misfit = req.Filter != nil && d.Bool()
		if resp.Items == nil { // the others are likely to be as long
			resp.Items = make([]Item, 0, min(req.Limit, 2+len(d.Rest)/(sizeOf(&it)+1)))
		}
		resp.Items = append(resp.Items, it)
	}
	return keys.Decoded(&d, resp)
}
