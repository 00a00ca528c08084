package batchwire

import (
	"cmp"
	"encoding/json"
	"errors"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// A batch of transactions is JSON, because it must carry the body of each single request byte for byte: an idempotency key is bound to
// the hash of that body.

// Limits of a batch of transactions.
const (
	MaxTxns     = 256
	MaxTxnsBody = 1 << 20 // bytes
)

// Txn stands for a request to api.PathTxn.
type Txn struct {
	Body           []byte // a JSON value without white space around it
	IdempotencyKey string // "" for none
}

// isIdempotencyKey reports whether a batch can carry key. That is so if a header would bring it to the node unchanged.
func isIdempotencyKey(key string) bool {
	return key != "" && len(key) <= api.MaxIdempotencyKeyBytes && strings.TrimSpace(key) == key &&
		!strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r > '~' })
}

var (
	txnsMembers = [...]string{"txns"}
	txnMembers  = [...]string{"txn", "idempotency_key"}
)

// DecodeTxns splits a batch into its transactions, without decoding those. The result shares memory with body. Errors: *api.InvalidError,
// *api.LimitError.
func DecodeTxns(body []byte) ([]Txn, error) {
	var txns []Txn
	s, count := strictjson.New(body), 0
	seen, err := s.Object(txnsMembers[:], func(string) error {
		return s.Array(func(int) error {
			t, err := decodeTxn(s)
			if count++; count <= MaxTxns {
				txns = append(txns, t)
			}
			return err
		})
	})
	if err == nil {
		err = s.End()
	}
	if err == nil && !seen.Has("txns") {
		err = s.ErrorAt("is missing", "txns")
	}
	if e, ok := errors.AsType[*strictjson.Error](err); ok {
		return nil, &api.InvalidError{Where: cmp.Or(e.Pointer, "body"), Detail: e.Explain()}
	}
	if err == nil && count > MaxTxns {
		err = &api.LimitError{What: "batch", Limit: MaxTxns, Actual: int64(count), Unit: "transactions"}
	}
	if err != nil {
		return nil, err
	}
	return txns, nil
}

func decodeTxn(s *strictjson.Scanner) (t Txn, err error) {
	seen, err := s.Object(txnMembers[:], func(name string) error {
		if name == "txn" {
			value, err := s.Any(MaxTxnsBody)
			if errors.Is(err, strictjson.ErrTooDeep) {
				return s.ErrorAt("is nested too deeply")
			}
			t.Body = value.Raw()
			return err
		}
		text, err := s.Text()
		if err != nil {
			return err
		}
		if t.IdempotencyKey = string(text.Bytes()); !isIdempotencyKey(t.IdempotencyKey) {
			return s.ErrorAt("must be 1 to 256 printable ASCII characters, without a space at either end")
		}
		return nil
	})
	if err == nil && !seen.Has("txn") {
		err = s.ErrorAt("is missing", "txn")
	}
	return t, err
}

// TxnResult is what the single request of a transaction would have got.
type TxnResult struct {
	Index      int             `json:"index"`
	Status     int             `json:"status"`
	Replayed   bool            `json:"replayed"`
	RetryAfter int             `json:"retry_after"` // seconds
	Body       json.RawMessage `json:"body"`
}

// AppendHead begins the line of a result. Its body and EndTxnResult must follow.
func (r *TxnResult) AppendHead(dst []byte) []byte {
	dst = strconv.AppendInt(append(dst, `{"index":`...), int64(r.Index), 10)
	dst = strconv.AppendInt(append(dst, `,"status":`...), int64(r.Status), 10)
	if r.Replayed {
		dst = append(dst, `,"replayed":true`...)
	}
	if r.RetryAfter > 0 {
		dst = strconv.AppendInt(append(dst, `,"retry_after":`...), int64(r.RetryAfter), 10)
	}
	return append(dst, `,"body":`...)
}

// EndTxnResult ends the line of a result.
func EndTxnResult(dst []byte) []byte { return append(dst, "}\n"...) }
