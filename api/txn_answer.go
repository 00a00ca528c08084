package api

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/ringkv/ringkv/internal/jsondoc"
)

// TxnResult is the body of a 200 response to POST /v1/txn.
type TxnResult struct {
	Txn        string        `json:"txn"`        // the transaction's id
	Committed  bool          `json:"committed"`  // always true
	Branch     TxnSection    `json:"branch"`     // SectionThen or SectionElse
	Results    []TxnOpResult `json:"results"`    // one for each operation of the branch, in order
	Protocol   TxnProtocol   `json:"protocol"`   // the one that was used; Protocol1PC if one partition took part
	Partitions []PartitionID `json:"partitions"` // participants, ascending
	Attempts   int           `json:"attempts"`   // number of attempts

	// ResultsTruncated says that this is a stored response without its results: they were larger than the 2 MiB that
	// are kept with an idempotency key. The transaction is committed; read again what it has read.
	ResultsTruncated bool `json:"results_truncated,omitempty"`
}

// TxnSection is a part of a transaction.
type TxnSection string

// The sections.
const (
	SectionIf   TxnSection = "if"
	SectionThen TxnSection = "then"
	SectionElse TxnSection = "else"
)

// TxnOpResult is the result of an operation. In JSON it has key or key_b64. A get, an add or an append also has value or
// value_b64, and version; a put, a patch or a touch has version; a delete, and a get of an absent key, have "exists":false.
// The result of an operation on a range has only items or deleted.
type TxnOpResult struct {
	Key     []byte
	Exists  bool    // the key exists after the operation
	Value   []byte  // get, add, append: not nil if the key exists; put, patch, touch: nil
	Version Version // 0 if the key does not exist

	Items   []Item // list: not nil; each has its key and version, and its value unless only keys were requested
	Deleted *int   // delete of a range: the number of keys
}

// AppendJSON appends the result as a JSON object.
func (r *TxnOpResult) AppendJSON(dst []byte) []byte {
	switch {
	case r.Items != nil:
		return append(appendArray(append(dst, `{"items":`...), r.Items, (*Item).AppendJSON), '}')
	case r.Deleted != nil:
		return append(strconv.AppendInt(append(dst, `{"deleted":`...), int64(*r.Deleted), 10), '}')
	}
	dst = appendText(append(dst, '{'), "key", r.Key)
	if !r.Exists {
		return append(dst, `,"exists":false}`...)
	}
	if r.Value != nil {
		dst = appendText(append(dst, ','), "value", r.Value)
	}
	dst = strconv.AppendUint(append(dst, `,"version":`...), uint64(r.Version), 10)
	return append(dst, '}')
}

// MarshalJSON implements json.Marshaler.
func (r TxnOpResult) MarshalJSON() ([]byte, error) { return r.AppendJSON(nil), nil }

// wireOpResult is the JSON form of TxnOpResult.
type wireOpResult struct {
	wireItem
	Exists  *bool  `json:"exists"`
	Items   []Item `json:"items"`
	Deleted *int   `json:"deleted"`
}

func (w *wireOpResult) result(t *texts) TxnOpResult {
	if w.Items != nil || w.Deleted != nil {
		return TxnOpResult{Items: w.Items, Deleted: w.Deleted}
	}
	return TxnOpResult{
		Key: t.decode("key", w.Key, w.KeyB64), Value: t.decode("value", w.Value, w.ValueB64),
		Exists: w.Exists == nil || *w.Exists, Version: w.Version,
	}
}

// UnmarshalJSON implements json.Unmarshaler. It ignores unknown members.
func (r *TxnOpResult) UnmarshalJSON(b []byte) error {
	var w wireOpResult
	t := texts{json.Unmarshal(b, &w)}
	*r = w.result(&t)
	return t.err
}

// DecodeTxnResult decodes the body of a 200 response to POST /v1/txn. It ignores unknown members.
func DecodeTxnResult(body []byte) (*TxnResult, error) {
	var w struct {
		TxnResult
		Results []wireOpResult `json:"results"` // with UnmarshalJSON each would be parsed twice more
	}
	t := texts{json.Unmarshal(body, &w)}
	r := &w.TxnResult
	if w.Results != nil {
		r.Results = make([]TxnOpResult, len(w.Results))
	}
	for i := range w.Results {
		r.Results[i] = w.Results[i].result(&t)
	}
	if t.err != nil {
		return nil, t.err
	}
	return r, nil
}

// AppendJSON appends the result as a JSON object.
func (r *TxnResult) AppendJSON(dst []byte) []byte {
	dst = appendString(append(dst, `{"txn":`...), r.Txn)
	dst = strconv.AppendBool(append(dst, `,"committed":`...), r.Committed)
	dst = appendString(append(dst, `,"branch":`...), string(r.Branch))
	dst = appendArray(append(dst, `,"results":`...), r.Results, (*TxnOpResult).AppendJSON)
	dst = appendString(append(dst, `,"protocol":`...), string(r.Protocol))
	dst = appendArray(append(dst, `,"partitions":`...), r.Partitions, func(p *PartitionID, dst []byte) []byte {
		return strconv.AppendUint(dst, uint64(*p), 10)
	})
	dst = strconv.AppendInt(append(dst, `,"attempts":`...), int64(r.Attempts), 10)
	if r.ResultsTruncated {
		dst = append(dst, `,"results_truncated":true`...)
	}
	return append(dst, '}')
}

// TxnFailure is a reason why a transaction had no effect: a false condition or a failed operation. In JSON it has in
// and index; then key or key_b64 and version, or lock or lock_b64 and token, or prefix or prefix_b64 and, for a
// condition, count; and code for an operation, with field if that code has one.
type TxnFailure struct {
	In      TxnSection
	Index   int            // in that section, from 0
	Key     []byte         // nil for a lock or a range
	Version Version        // that the key has, 0 if it is absent; of an operation: as the operation found it
	Lock    []byte         // name of the lock; nil for a key
	Token   FencingToken   // with which the lock is held, 0 if it is free
	Code    TxnFailureCode // for an operation; "" for a condition
	Prefix  []byte         // of the range; nil for a key or a lock
	Count   int            // keys in the range of a condition; counting stops at its max plus 1
	Field   string         // with FailedReplacesArray: the JSON Pointer of the array
}

// TxnFailureCode is the reason why an operation failed.
type TxnFailureCode string

// The codes of failed operations.
const (
	FailedBound      TxnFailureCode = "bound"        // the sum is below min or above max
	FailedOverflow   TxnFailureCode = "overflow"     // the sum exceeds 64 bits
	FailedNotANumber TxnFailureCode = "not_a_number" // the value is not a 64-bit decimal number
	FailedAbsent     TxnFailureCode = "absent"       // the key to touch or change does not exist, or the object that a field needs
	FailedTooMany    TxnFailureCode = "too_many"     // the range of a delete without a limit has more than 1,000 keys
	FailedExists     TxnFailureCode = "exists"       // the entry that an append would write exists
	FailedNotJSON    TxnFailureCode = "not_json"     // the value to change or include is not JSON, or that to patch is no object
	FailedTooLarge   TxnFailureCode = "too_large"    // the new value would exceed the size of a value, or 128 levels

	FailedReplacesArray TxnFailureCode = "replaces_array" // a patch would replace an array by an object with only numeric names
)

// AppendJSON appends the failure as a JSON object.
func (f *TxnFailure) AppendJSON(dst []byte) []byte {
	dst = appendString(append(dst, `{"in":`...), string(f.In))
	dst = strconv.AppendInt(append(dst, `,"index":`...), int64(f.Index), 10)
	if f.Lock != nil {
		dst = appendText(append(dst, ','), "lock", f.Lock)
		dst = strconv.AppendUint(append(dst, `,"token":`...), uint64(f.Token), 10)
		return append(dst, '}')
	}
	switch {
	case f.Prefix == nil:
		dst = appendText(append(dst, ','), "key", f.Key)
		dst = strconv.AppendUint(append(dst, `,"version":`...), uint64(f.Version), 10)
	case f.Code == "":
		dst = appendText(append(dst, ','), "prefix", f.Prefix)
		dst = strconv.AppendInt(append(dst, `,"count":`...), int64(f.Count), 10)
	default:
		dst = appendText(append(dst, ','), "prefix", f.Prefix)
	}
	if f.Code != "" {
		dst = appendString(append(dst, `,"code":`...), string(f.Code))
	}
	if f.Field != "" {
		dst = appendString(append(dst, `,"field":`...), f.Field)
	}
	return append(dst, '}')
}

// MarshalJSON implements json.Marshaler.
func (f TxnFailure) MarshalJSON() ([]byte, error) { return f.AppendJSON(nil), nil }

// UnmarshalJSON implements json.Unmarshaler. It ignores unknown members.
func (f *TxnFailure) UnmarshalJSON(b []byte) error {
	var w struct {
		In      TxnSection     `json:"in"`
		Index   int            `json:"index"`
		Key     *string        `json:"key"`
		KeyB64  *string        `json:"key_b64"`
		Version Version        `json:"version"`
		Lock    *string        `json:"lock"`
		LockB64 *string        `json:"lock_b64"`
		Token   FencingToken   `json:"token"`
		Code    TxnFailureCode `json:"code"`
		Field   string         `json:"field"`

		Prefix    *string `json:"prefix"`
		PrefixB64 *string `json:"prefix_b64"`
		Count     int     `json:"count"`
	}
	t := texts{json.Unmarshal(b, &w)}
	key, lock := t.decode("key", w.Key, w.KeyB64), t.decode("lock", w.Lock, w.LockB64)
	*f = TxnFailure{In: w.In, Index: w.Index, Key: key, Version: w.Version, Lock: lock, Token: w.Token, Code: w.Code, Field: w.Field}
	f.Prefix, f.Count = t.decode("prefix", w.Prefix, w.PrefixB64), w.Count
	return t.err
}

// String describes the failure for people.
func (f *TxnFailure) String() string {
	position := fmt.Sprintf("/%s/%d", f.In, f.Index)
	switch {
	case f.Lock != nil && f.Token == 0:
		return fmt.Sprintf("%s: lock %s is free", position, shorten(f.Lock))
	case f.Lock != nil:
		return fmt.Sprintf("%s: lock %s is held with token %d", position, shorten(f.Lock), f.Token)
	case f.Code == FailedTooMany:
		return fmt.Sprintf("%s: the range with prefix %s has more than %d keys; delete it in parts, with a limit",
			position, shorten(f.Prefix), MaxRangeKeys)
	case f.Prefix != nil:
		return fmt.Sprintf("%s: the range with prefix %s has fewer keys than min, or more than max; counted %d",
			position, shorten(f.Prefix), f.Count)
	case f.Code == FailedBound:
		return fmt.Sprintf("%s: the sum in key %s would be below min or above max", position, shorten(f.Key))
	case f.Code == FailedOverflow:
		return fmt.Sprintf("%s: the sum in key %s would exceed 64 bits", position, shorten(f.Key))
	case f.Code == FailedAbsent && f.Version == 0:
		return fmt.Sprintf("%s: key %s does not exist, and this operation does not create it: put it first", position, shorten(f.Key))
	case f.Code == FailedAbsent:
		return fmt.Sprintf("%s: key %s lacks the object or array element that the field needs, or an earlier operation has deleted the key",
			position, shorten(f.Key))
	case f.Code == FailedExists:
		return fmt.Sprintf("%s: the next entry of journal %s exists, so its counter is behind or absent. A put or an earlier journal with "+
			"this key has left that entry: save and delete the entries above the counter, or append to another journal", position, shorten(f.Key))
	case f.Code == FailedNotJSON:
		return fmt.Sprintf("%s: the value of key %s, or of a key that it includes, is not JSON that the operation can use: %s",
			position, shorten(f.Key), usableJSON)
	case f.Code == FailedReplacesArray:
		return fmt.Sprintf("%s: key %s: %s", position, shorten(f.Key), jsondoc.ArrayAdvice(f.Field))
	case f.Code == FailedTooLarge:
		return fmt.Sprintf("%s: the new value for key %s would exceed the size of a value, or 128 levels", position, shorten(f.Key))
	case f.Code != "":
		return fmt.Sprintf("%s: the value of key %s is not a 64-bit integer: want digits such as 10 or -5, without a point, spaces or a line end",
			position, shorten(f.Key))
	case f.Version == 0:
		return fmt.Sprintf("%s: key %s does not exist", position, shorten(f.Key))
	default:
		return fmt.Sprintf("%s: the condition on key %s does not hold; it has version %d", position, shorten(f.Key), f.Version)
	}
}

// usableJSON says which values the operations on fields take.
const usableJSON = "want valid UTF-8 without a byte order mark or a content encoding, at most 128 levels, no name twice, " +
	"and an object for a patch"

// shorten quotes name for an error text, cut to 64 bytes.
func shorten(name []byte) string {
	const most = 64
	if len(name) > most {
		return strconv.Quote(string(name[:most])) + "…"
	}
	return strconv.Quote(string(name))
}

// TxnState is the state of a transaction.
type TxnState string

// The states.
const (
	TxnPending   TxnState = "pending" // undecided, or not known to the node yet: ask again
	TxnCommitted TxnState = "committed"
	TxnAborted   TxnState = "aborted" // it has no effect, and will have none
)

// TxnStatus is the body of GET /v1/txn/{id}.
type TxnStatus struct {
	Txn    string   `json:"txn"`
	Status TxnState `json:"status"`
}
