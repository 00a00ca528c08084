package batchwire

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/jsontext"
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

// IsIdempotencyKey reports whether a batch can carry key. That is so if a header would bring it to the node unchanged.
func IsIdempotencyKey(key string) bool {
	return key != "" && len(key) <= api.MaxIdempotencyKeyBytes && strings.TrimSpace(key) == key &&
		!strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r > '~' })
}

// AppendTxn adds t to a batch, or begins one if dst is empty. EndTxns must follow the last one.
func AppendTxn(dst []byte, t Txn) []byte {
	if len(dst) == 0 {
		dst = append(dst, `{"txns":[`...)
	} else {
		dst = append(dst, ',')
	}
	dst = append(append(dst, `{"txn":`...), t.Body...)
	if t.IdempotencyKey != "" {
		dst = append(jsontext.AppendEscaped(append(dst, `,"idempotency_key":"`...), t.IdempotencyKey), '"')
	}
	return append(dst, '}')
}

// EndTxns ends a batch of transactions.
func EndTxns(dst []byte) []byte { return append(dst, "]}"...) }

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
		if t.IdempotencyKey = string(text.Bytes()); !IsIdempotencyKey(t.IdempotencyKey) {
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
	TooLarge   bool            `json:"-"` // see ReadTxnResults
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

// maxTxnFrame is more than the bytes of a line beside its body.
const maxTxnFrame = 128

// ReadTxnResults is ReadResults for a batch of transactions. A result whose body exceeds maxBody bytes has only Index and TooLarge, so
// that it does not fail those after it.
func ReadTxnResults(in io.Reader, maxBody int, take func(TxnResult) error) error {
	lines := bufio.NewReader(in)
	for {
		text, cut, broken := readLine(lines, maxBody+maxTxnFrame)
		if cut { // nodes begin a line with the index
			text, _, _ = bytes.Cut(text, []byte(","))
			text = append(slices.Clip(text), '}')
		}
		var line struct {
			TxnResult
			End bool `json:"end"`
		}
		line.Index = -1
		switch err := json.Unmarshal(text, &line); {
		case err != nil:
			return cmp.Or(broken, fmt.Errorf("%w: %w", ErrMalformed, err))
		case line.End:
			return nil
		case line.Index < 0 || line.Status == 0 && !cut:
			return fmt.Errorf("%w: it lacks its index or its status", ErrMalformed)
		case cut || len(line.Body) > maxBody:
			line.TxnResult = TxnResult{Index: line.Index, TooLarge: true}
		}
		if err := cmp.Or(take(line.TxnResult), broken); err != nil {
			return err
		}
	}
}

// readLine reads a line, and returns up to limit bytes of it. They are valid until the next read. With an error it returns what has come.
func readLine(in *bufio.Reader, limit int) (line []byte, cut bool, err error) {
	line, err = in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		line = bytes.Clone(line)
	}
	for errors.Is(err, bufio.ErrBufferFull) {
		var more []byte
		if more, err = in.ReadSlice('\n'); len(line) <= limit {
			line = append(line, more...)
		}
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return line[:min(len(line), limit)], len(line) > limit, err
}
