// Package batchwire encodes the batches that the Go SDK sends, and their results. docs/writing-a-client.md specifies the formats.
//
// Requests for single keys have the media type api.TypeBatch. It costs a fraction of the CPU time of JSON, and carries any bytes without
// base64. Numbers are unsigned varints of the shortest form, and byte strings have their length before them. Transactions are in txns.go.
package batchwire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// The first byte of an operation has its kind in the lowest two bits, and flags.
const (
	kindGet, kindPut, kindDelete = 1, 2, 3
	kindMask                     = 3

	hasIfVersion = 4
	keepsTTL     = 8
)

// Deferred is the status of an operation of a prompt batch that was not executed, and must be sent alone.
const Deferred = 0

// AppendHeader begins a batch: a byte that is 1 if it is prompt, and the timeout in ms. The operations follow.
func AppendHeader(dst []byte, prompt bool, timeout time.Duration) []byte {
	return binary.AppendUvarint(append(dst, codec.BoolByte(prompt)), millis(timeout))
}

// IsPrompt reports whether a batch that begins with head is prompt.
func IsPrompt(head []byte) bool { return len(head) > 0 && head[0] == 1 }

// millis rounds up, so that no key expires early.
func millis(d time.Duration) uint64 { return uint64((d + time.Millisecond - 1) / time.Millisecond) }

// AppendOp appends an operation: its first byte, the key, the version if it has a condition, and for a put the TTL in ms, the media type
// and the value.
func AppendOp(dst []byte, op *api.BatchOp) []byte {
	first := hasIfVersion*codec.BoolByte(op.IfVersion != nil) | keepsTTL*codec.BoolByte(op.KeepTTL)
	switch op.Kind {
	case api.OpGet:
		first |= kindGet
	case api.OpPut:
		first |= kindPut
	case api.OpDelete:
		first |= kindDelete
	}
	if dst = codec.AppendBytes(append(dst, first), op.Key); op.IfVersion != nil {
		dst = binary.AppendUvarint(dst, uint64(*op.IfVersion))
	}
	if op.Kind != api.OpPut {
		return dst
	}
	return codec.AppendBytes(appendString(binary.AppendUvarint(dst, millis(op.TTL)), op.ContentType), op.Value)
}

func appendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// Decode decodes a batch, and checks all that api.DecodeBatch does. The result shares memory with body. Errors: *api.InvalidError,
// *api.LimitError.
func Decode(body []byte, maxValueBytes int64) (b *api.Batch, prompt bool, err error) {
	d := codec.NewDecoder(body)
	b = &api.Batch{Ops: make([]api.BatchOp, 0, 16)}
	if prompt, b.Timeout = d.Bool(), duration(&d, api.MaxTimeout); d.Err != nil {
		return nil, false, &api.InvalidError{Where: "body", Detail: "has a malformed header: " + d.Err.Error()}
	}
	count, size := 0, int64(0)
	for ; len(d.Rest) > 0; count++ {
		op := nextOp(&d)
		if err := checkOp(&op, d.Err, count, maxValueBytes); err != nil {
			return nil, false, err
		}
		if size += int64(len(op.Key) + len(op.Value)); count < api.MaxBatchOps {
			b.Ops = append(b.Ops, op)
		}
	}
	if err := api.CheckBatchSize(count, size); err != nil {
		return nil, false, err
	}
	return b, prompt, nil
}

func duration(d *codec.Decoder, limit time.Duration) time.Duration {
	return time.Duration(d.UpTo(uint64(limit/time.Millisecond))) * time.Millisecond
}

var errFirstByte = errors.New("no such operation")

func nextOp(d *codec.Decoder) (op api.BatchOp) {
	first := d.Byte()
	switch {
	case first == kindGet:
		op.Kind = api.OpGet
	case first&^hasIfVersion == kindDelete:
		op.Kind = api.OpDelete
	case first&^(hasIfVersion|keepsTTL) == kindPut:
		op.Kind, op.KeepTTL = api.OpPut, first&keepsTTL != 0
	default:
		d.Fail(errFirstByte)
	}
	if op.Key = d.Bytes(); first&hasIfVersion != 0 {
		op.IfVersion = new(api.Version(d.UpTo(uint64(api.MaxVersion))))
	}
	if first&kindMask == kindPut {
		op.TTL, op.ContentType, op.Value = duration(d, api.MaxTTL), string(d.Bytes()), d.Bytes()
	}
	return op
}

// checkOp checks the operation with this index. malformed is the error of its decoding.
func checkOp(op *api.BatchOp, malformed error, index int, maxValueBytes int64) error {
	where := func(member string) string { return fmt.Sprintf("/ops/%d%s", index, member) }
	mediaType, coding := keyformat.SplitMediaType(op.ContentType)
	switch typeBytes := max(len(mediaType), len(coding)); {
	case malformed != nil:
		return &api.InvalidError{Where: where(""), Detail: "is malformed: " + malformed.Error()}
	case len(op.Key) == 0:
		return &api.InvalidError{Where: where("/key"), Detail: "must be 1 to 1024 bytes long"}
	case len(op.Key) > api.MaxKeyBytes:
		return &api.LimitError{What: where("/key"), Limit: api.MaxKeyBytes, Actual: int64(len(op.Key))}
	case int64(len(op.Value)) > maxValueBytes:
		return &api.LimitError{What: where("/value"), Limit: maxValueBytes, Actual: int64(len(op.Value))}
	case typeBytes > api.MaxContentTypeBytes:
		return &api.LimitError{What: where("/content_type"), Limit: api.MaxContentTypeBytes, Actual: int64(typeBytes)}
	case op.ContentType != "" && !keyformat.IsMediaType(op.ContentType):
		return &api.InvalidError{Where: where("/content_type"), Detail: "must be a media type, such as text/plain"}
	case op.KeepTTL && op.TTL != 0:
		return &api.InvalidError{Where: where("/keepttl"), Detail: "cannot be combined with ttl"}
	}
	return nil
}

// Result is the result of an operation.
type Result struct {
	Index, Status   int
	Version         api.Version // of a delete: 0 if the key did not exist
	Partition       api.PartitionID
	TTL             time.Duration // remaining, in whole milliseconds
	ContentType     string        // "" means api.TypeOctetStream
	ContentEncoding string
	Body            []byte // the value of a get, or a problem document
}

const (
	lengthBytes = 4
	// maxResultBytes is the length of the longest result.
	maxResultBytes = api.MaxBatchBytes + 4<<10
)

// AppendHead appends a result without its Body, which must follow. A result is its length, as four bytes big-endian, and its fields
// in their order. Body has no length of its own.
func (r *Result) AppendHead(dst []byte) []byte {
	begin := len(dst)
	dst = codec.AppendUvarints(AppendEnd(dst), uint64(r.Index), uint64(r.Status), uint64(r.Version), uint64(r.Partition), millis(r.TTL))
	dst = appendString(appendString(dst, r.ContentType), r.ContentEncoding)
	binary.BigEndian.PutUint32(dst[begin:], uint32(len(dst)-begin-lengthBytes+len(r.Body)))
	return dst
}

// AppendEnd appends what follows the last result: the length 0.
func AppendEnd(dst []byte) []byte { return binary.BigEndian.AppendUint32(dst, 0) }

// ErrMalformed is returned for results that do not follow the format.
var ErrMalformed = errors.New("malformed result of a batch")

// ReadResults calls take with each result as it arrives, until the end of the results. take owns the result's memory. Errors:
// ErrMalformed; io.ErrUnexpectedEOF if the end is missing; those of in and take.
func ReadResults(in io.Reader, take func(Result) error) error {
	length := make([]byte, lengthBytes)
	for {
		if _, err := io.ReadFull(in, length); err != nil {
			return UnexpectedEOF(err)
		}
		n := binary.BigEndian.Uint32(length)
		switch {
		case n == 0:
			return nil
		case n > maxResultBytes:
			return fmt.Errorf("%w: %d bytes", ErrMalformed, n)
		}
		text := make([]byte, n)
		if _, err := io.ReadFull(in, text); err != nil {
			return UnexpectedEOF(err)
		}
		r, err := decodeResult(text)
		if err == nil {
			err = take(r)
		}
		if err != nil {
			return err
		}
	}
}

func decodeResult(text []byte) (Result, error) {
	d := codec.NewDecoder(text)
	r := Result{
		Index: int(d.UpTo(api.MaxBatchOps - 1)), Status: int(d.UpTo(599)), Version: api.Version(d.UpTo(uint64(api.MaxVersion))),
		Partition: api.PartitionID(d.UpTo(math.MaxUint16)), TTL: duration(&d, 2*api.MaxTTL),
		ContentType: string(d.Bytes()), ContentEncoding: string(d.Bytes()),
	}
	if r.Body = d.Rest; d.Err != nil {
		return Result{}, fmt.Errorf("%w: %w", ErrMalformed, d.Err)
	}
	return r, nil
}

// UnexpectedEOF turns io.EOF into io.ErrUnexpectedEOF, for input that ends inside a message.
func UnexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
