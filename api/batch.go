package api

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// Batch is the body of POST /v1/batch: independent requests for single keys. They have no order, and each has its own result.
type Batch struct {
	Ops     []BatchOp
	Timeout time.Duration // of each operation: 1 ms to 60 s; 0 means the node's default
}

// BatchOp is an operation of a batch.
type BatchOp struct {
	Kind        TxnOpKind // OpGet, OpPut or OpDelete
	Key         []byte
	Value       []byte        // put
	ContentType string        // put: "" means TypeOctetStream
	TTL         time.Duration // put: 0 means no expiry
	KeepTTL     bool          // put: keep the key's current TTL; TTL must be 0
	IfVersion   *Version      // put, delete: the version that the key must have, 0 if it must be absent; nil for no condition
}

var (
	batchMembers   = [...]string{"ops", "timeout"}
	batchOpMembers = [...]string{
		"op", "key", "key_b64", "if_version", "value", "value_b64", "json", "ttl", "keepttl", "content_type", "content_type_b64",
	}
)

// DecodeBatch decodes the JSON of a batch as strictly as DecodeTxn, and with the same errors. The result may share memory with body.
func DecodeBatch(body []byte, maxValueBytes int64) (*Batch, error) {
	d := newDecoder(body)
	d.maxValue = cmp.Or(maxValueBytes, DefaultMaxValueBytes)
	b := new(Batch)
	err := d.request(batchMembers[:], func(name string) (err error) {
		if name == "ops" {
			b.Ops, err = appendItems(&d, nil, d.batchOp)
		} else {
			b.Timeout, err = d.timeout()
		}
		return err
	}, func(seen strictjson.Members) error {
		return cmp.Or(CheckBatchSize(d.items, d.bytes), d.require(seen, "ops"))
	})
	if err != nil {
		return nil, err
	}
	return b, nil
}

// CheckBatchSize returns a *LimitError if a batch cannot have so many operations, or so many bytes of keys and values.
func CheckBatchSize(ops int, bytes int64) error {
	switch {
	case ops > MaxBatchOps:
		return &LimitError{What: "batch", Limit: MaxBatchOps, Actual: int64(ops), Unit: "operations"}
	case bytes > MaxBatchBytes:
		return &LimitError{What: "batch", Limit: MaxBatchBytes, Actual: bytes}
	}
	return nil
}

func (d *decoder) batchOp() (op BatchOp, err error) {
	var shared TxnOp
	seen, err := d.Object(batchOpMembers[:], func(name string) (err error) {
		switch name {
		case "op":
			op.Kind, err = d.batchOpKind()
		case "if_version":
			op.IfVersion = new(Version)
			*op.IfVersion, err = integer[Version](d, 0, int64(MaxVersion))
		default:
			err = d.opMember(name, &shared)
		}
		return err
	})
	if err != nil {
		return op, err
	}
	op.Key, op.Value, op.ContentType, op.TTL, op.KeepTTL = shared.Key, shared.Value, shared.ContentType, shared.TTL, shared.KeepTTL
	return op, cmp.Or(d.require(seen, "op"), d.exactlyOne(seen, "key", "key_b64"), d.checkBatchOp(&op, seen))
}

func (d *decoder) batchOpKind() (TxnOpKind, error) {
	text, err := d.Word()
	if err != nil {
		return "", err
	}
	for _, kind := range [...]TxnOpKind{OpGet, OpPut, OpDelete} {
		if string(text) == string(kind) {
			return kind, nil
		}
	}
	return "", d.ErrorAt("must be get, put or delete; the other operations need a transaction")
}

// checkBatchOp checks that a put has one value, and that no operation has a member that does not apply to it.
func (d *decoder) checkBatchOp(op *BatchOp, seen strictjson.Members) error {
	if op.Kind == OpPut {
		return d.checkPut(seen, op.KeepTTL)
	}
	foreign := seen.First(func(name string) bool {
		return name != "op" && name != "key" && name != "key_b64" && (name != "if_version" || op.Kind == OpGet)
	})
	if foreign != "" {
		return d.ErrorAt(fmt.Sprintf("does not apply to op %q", op.Kind), foreign)
	}
	return nil
}

// BatchResult is the result of an operation of a batch.
type BatchResult struct {
	Index  int // of the operation
	Status int // that the single request would have got
	Kind   TxnOpKind
	Key    []byte

	Problem *Problem // nil if the operation has succeeded; otherwise the fields below are zero

	Version         Version     // of a delete: that of the deletion, 0 if the key did not exist
	Partition       PartitionID // not in JSON
	Value           []byte      // get
	ContentType     string      // get
	ContentEncoding string      // get
	TTL             time.Duration
}

// AppendJSON appends the result as a JSON object, with its index if it is a line of a stream.
func (r *BatchResult) AppendJSON(dst []byte, withIndex bool) []byte {
	if dst = append(dst, '{'); withIndex {
		dst = append(strconv.AppendInt(append(dst, `"index":`...), int64(r.Index), 10), ',')
	}
	dst = strconv.AppendInt(append(dst, `"status":`...), int64(r.Status), 10)
	dst = appendText(append(dst, ','), "key", r.Key)
	if r.Problem != nil {
		return append(r.Problem.appendBrief(dst), '}')
	}
	dst = strconv.AppendUint(append(dst, `,"version":`...), uint64(r.Version), 10)
	switch r.Kind {
	case OpGet:
		dst = appendText(append(dst, ','), "value", r.Value)
		dst = appendText(append(dst, ','), "content_type", []byte(r.ContentType))
		if r.ContentEncoding != "" {
			dst = appendString(append(dst, `,"content_encoding":`...), r.ContentEncoding)
		}
		if r.TTL > 0 {
			dst = strconv.AppendInt(append(dst, `,"ttl_ms":`...), TTLMillis(r.TTL), 10)
		}
	case OpDelete:
		dst = strconv.AppendBool(append(dst, `,"existed":`...), r.Version != 0)
	}
	return append(dst, '}')
}

// appendBrief appends the members of a problem that a result has, each after a comma.
func (p *Problem) appendBrief(dst []byte) []byte {
	dst = appendString(append(dst, `,"code":`...), string(p.Code))
	dst = appendString(append(dst, `,"detail":`...), strings.ToValidUTF8(p.Detail, "\uFFFD"))
	dst = strconv.AppendBool(append(dst, `,"retryable":`...), p.Retryable)
	if p.Outcome != "" {
		dst = appendString(append(dst, `,"outcome":`...), string(p.Outcome))
	}
	if p.Version != nil {
		dst = strconv.AppendUint(append(dst, `,"version":`...), uint64(*p.Version), 10)
	}
	if p.Limit > 0 {
		dst = strconv.AppendInt(append(dst, `,"limit":`...), p.Limit, 10)
	}
	return dst
}
