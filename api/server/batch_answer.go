package server

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/batchwire"
	"github.com/ringkv/ringkv/internal/load/budget"
)

// batchAnswer sends the results of a batch: as one JSON object at the end, or as they become known.
type batchAnswer struct {
	bodies    *bodies
	c         *echo.Context
	claim     *budget.Claim // has the memory of the values until they are sent
	mediaType string
	count     int               // of operations
	results   []api.BatchResult // not sent yet; for api.TypeJSON all, by index
	buf       *[]byte
	err       error // of a write; nothing is sent after it
}

// acceptsBinaryBatch reports whether the Accept header names api.TypeBatch.
func acceptsBinaryBatch(h http.Header) bool {
	for _, line := range h[api.HeaderAccept] {
		for element := range strings.SplitSeq(line, ",") {
			if mediaType, q := parseRange(element); mediaType == api.TypeBatch && q > 0 {
				return true
			}
		}
	}
	return false
}

// newBatchAnswer returns the answer to a batch with count operations. The caller must release it.
func (b *bodies) newBatchAnswer(c *echo.Context, claim *budget.Claim, count int) *batchAnswer {
	a := &batchAnswer{bodies: b, c: c, claim: claim, count: count, results: make([]api.BatchResult, 0, count), buf: b.buffer()}
	switch h := c.Request().Header; {
	case acceptsBinaryBatch(h):
		a.mediaType = api.TypeBatch
	case wantsStream(h[api.HeaderAccept]):
		a.mediaType = api.TypeNDJSON
	default:
		a.mediaType, a.results = api.TypeJSON, a.results[:count]
	}
	return a
}

func (a *batchAnswer) release() { a.bodies.release(a.buf) }

func (a *batchAnswer) add(r api.BatchResult) {
	if a.mediaType == api.TypeJSON {
		a.results[r.Index] = r
	} else {
		a.results = append(a.results, r)
	}
}

// valueBytes returns the length of the values that are not sent yet.
func (a *batchAnswer) valueBytes() (size int64) {
	for i := range a.results {
		size += int64(len(a.results[i].Value))
	}
	return size
}

// send sends the results that were added, if the media type allows that yet. It fails if the client has disconnected.
func (a *batchAnswer) send(last bool) error {
	if a.mediaType == api.TypeJSON && !last {
		return nil
	}
	size := a.valueBytes()
	if a.err == nil {
		stop := evictIfSlow(a.c, a.claim)
		if a.mediaType == api.TypeBatch {
			a.err = a.sendBinary(last)
		} else {
			a.err = a.sendJSON(size > attachedBytes, last)
		}
		if a.err == nil && !last {
			a.err = http.NewResponseController(responseOf(a.c).ResponseWriter).Flush()
		}
		stop()
	}
	clear(a.results)
	a.results = a.results[:0]
	a.claim.Set(a.claim.Bytes() - size)
	return a.err
}

// begin sends the header, unless that was done. If the first part is the last one, the response has a length.
func (a *batchAnswer) begin(last bool, length int64) {
	w := responseOf(a.c)
	if w.Committed {
		return
	}
	h := w.Header()
	h[api.HeaderContentType], h[headerNoSniff] = []string{a.mediaType}, valueNoSniff
	if last {
		h[headerContentLength] = []string{strconv.FormatInt(length, 10)}
	} else {
		h[headerBuffering] = []string{"no"}
	}
	w.WriteHeader(http.StatusOK)
}

func (a *batchAnswer) sendJSON(detach, last bool) error {
	var values detached
	text, lines := (*a.buf)[:0], a.mediaType == api.TypeNDJSON
	if !lines {
		text = append(text, `{"results":[`...)
	}
	for i := range a.results {
		r := &a.results[i]
		if detach && r.Kind == api.OpGet && r.Problem == nil {
			values.detach(&r.Value)
		}
		if !lines && i > 0 {
			text = append(text, ',')
		}
		if text = r.AppendJSON(text, lines); lines {
			text = append(text, '\n')
		}
	}
	switch {
	case !lines:
		text = append(text, "]}\n"...)
	case last:
		text = appendEnd(text, a.count, api.Misfits{})
	}
	*a.buf = text
	a.begin(last, values.length(text))
	out := a.bodies.buffer()
	defer a.bodies.release(out)
	return values.write(a.c.Response(), text, out)
}

// sendBinary copies small values into one buffer, up to sendBytes. It sends the others from where they are.
func (a *batchAnswer) sendBinary(last bool) error {
	type insertion struct {
		at    int // in text
		value []byte
	}
	var large []insertion
	text, length := (*a.buf)[:0], 0
	for i := range a.results {
		r := binaryResult(&a.results[i])
		if text = r.AppendHead(text); len(text)+len(r.Body) <= sendBytes || len(r.Body) <= batchOpMemory {
			text = append(text, r.Body...)
		} else {
			large, length = append(large, insertion{len(text), r.Body}), length+len(r.Body)
		}
	}
	if last {
		text = batchwire.AppendEnd(text)
	}
	*a.buf = text
	a.begin(last, int64(length+len(text)))
	w, sent := a.c.Response(), 0
	for _, in := range large {
		_, _ = w.Write(text[sent:in.at]) // an error repeats in the last write
		_, _ = w.Write(in.value)
		sent = in.at
	}
	_, err := w.Write(text[sent:])
	return err
}

func binaryResult(r *api.BatchResult) batchwire.Result {
	out := batchwire.Result{Index: r.Index, Status: r.Status, Version: r.Version, Partition: r.Partition, ContentEncoding: r.ContentEncoding, Body: r.Value}
	if r.TTL > 0 {
		out.TTL = time.Duration(api.TTLMillis(r.TTL)) * time.Millisecond
	}
	if r.ContentType != api.TypeOctetStream {
		out.ContentType = r.ContentType
	}
	if r.Problem != nil {
		out.Body = mustJSON(r.Problem)
	}
	return out
}
