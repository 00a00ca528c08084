package server

import (
	"bytes"
	"encoding/base64"
	"io"
	"net/http"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/strictjson"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/load/budget"
)

// detached are the values of a JSON answer, in their order. The answer is encoded with an empty value in the place of each, and the
// values are encoded piece by piece while it is sent. Otherwise an answer would need up to six times the memory of its values once more.
type detached [][]byte

const (
	// attachedBytes is the most bytes of values that are encoded with their answer.
	attachedBytes = budget.Small / 8
	// pieceBytes is how much of a value is encoded at a time. It is a multiple of 3, so that base64 needs no padding in between.
	pieceBytes = 12 << 10
	// sendBytes is the size at which encoded pieces are sent.
	sendBytes = 64 << 10
	// emptyValue cannot occur within a JSON string, where quotes are escaped.
	emptyValue = `"value":""`
)

// detach moves a value to d.
func (d *detached) detach(value *[]byte) {
	*d = append(*d, *value)
	*value = []byte{}
}

// detachItems returns a copy of items without their values, unless those are small or not sent.
func detachItems(items []keys.Item, keysOnly bool) (_ []keys.Item, d detached) {
	size := 0
	for i := range items {
		size += len(items[i].Value)
	}
	if keysOnly || size <= attachedBytes {
		return items, nil
	}
	items = slices.Clone(items)
	for i := range items {
		d.detach(&items[i].Value)
	}
	return items, d
}

// detachResults detaches the values of a transaction's results, unless they are small.
func detachResults(results []api.TxnOpResult) (d detached) {
	size := 0
	eachValue(results, func(value *[]byte) { size += len(*value) })
	if size > attachedBytes {
		eachValue(results, d.detach)
	}
	return d
}

// eachValue visits the values in the JSON of results, in their order.
func eachValue(results []api.TxnOpResult, visit func(value *[]byte)) {
	for i := range results {
		r := &results[i]
		if r.Value != nil {
			visit(&r.Value)
		}
		for i := range r.Items {
			if r.Items[i].Value != nil {
				visit(&r.Items[i].Value)
			}
		}
	}
}

// memory returns the bytes that text and the values take until they are sent.
func (d detached) memory(text []byte) int64 {
	size := int64(len(text))
	for _, v := range d {
		size += int64(len(v))
	}
	return size
}

// length returns how many bytes write sends.
func (d detached) length(text []byte) int64 {
	n := int64(len(text))
	for _, v := range d {
		n += int64(encodedLen(v))
	}
	return n
}

// encodedLen returns by how many bytes the JSON member of a value is longer than emptyValue.
func encodedLen(value []byte) int {
	if utf8.Valid(value) {
		return strictjson.EscapedLen(value)
	}
	return len("_b64") + base64.StdEncoding.EncodedLen(len(value))
}

// write sends text with the values in their places. It uses buf.
func (d detached) write(w io.Writer, text []byte, buf *[]byte) error {
	out := (*buf)[:0]
	defer func() { *buf = out }()
	for _, value := range d {
		var head []byte
		head, text, _ = bytes.Cut(text, []byte(emptyValue))
		name, encode := `"value":"`, strictjson.AppendEscaped[[]byte]
		if !utf8.Valid(value) {
			name, encode = `"value_b64":"`, base64.StdEncoding.AppendEncode
		}
		out = append(append(out, head...), name...)
		for piece := range slices.Chunk(value, pieceBytes) {
			if out = encode(out, piece); len(out) >= sendBytes {
				if _, err := w.Write(out); err != nil {
					return err
				}
				out = out[:0]
			}
		}
		out = append(out, '"')
	}
	out = append(out, text...)
	_, err := w.Write(out)
	return err
}

// writeAnswer sends a JSON answer with status 200. claim has its memory from now on, beside so many other bytes.
func (b *bodies) writeAnswer(c *echo.Context, claim *budget.Claim, other int64, text []byte, values detached) error {
	claim.Set(other + values.memory(text))
	defer evictIfSlow(c, claim)()
	if values == nil {
		return writeBody(c, http.StatusOK, valueJSON, text)
	}
	w := c.Response()
	h := w.Header()
	h[api.HeaderContentType], h[headerNoSniff] = valueJSON, valueNoSniff
	h[headerContentLength] = []string{strconv.FormatInt(values.length(text), 10)}
	w.WriteHeader(http.StatusOK)
	buf := b.buffer()
	defer b.release(buf)
	_ = values.write(w, text, buf) // fails only if the client has disconnected
	return nil
}

// writeChunk sends a part of a stream, with the header before the first. It fails if the client has disconnected.
func (b *bodies) writeChunk(c *echo.Context, out *http.ResponseController, text []byte, values detached) error {
	w := responseOf(c)
	if !w.Committed {
		h := w.Header()
		h[api.HeaderContentType] = []string{api.TypeNDJSON}
		h[headerNoSniff] = valueNoSniff
		h[headerBuffering] = []string{"no"}
		w.WriteHeader(http.StatusOK)
	}
	buf := b.buffer()
	defer b.release(buf)
	if err := values.write(w, text, buf); err != nil {
		return err
	}
	return out.Flush()
}
