package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/batchwire"
	"github.com/ringkv/ringkv/api/internal/mediatype"
)

// A batch carries one attempt each of several calls. Every call gets what its own request would have got, so outcomes, errors and
// retries are judged in one place. A batch itself is never repeated.

// batchPause is how long no batch is sent to a node that has not understood one. The node may be upgraded meanwhile.
const batchPause = time.Minute

// lanes are the queues to a node for one kind of batch. Reads and writes are apart, because reads would wait for the disk with writes.
type lanes struct {
	reads, writes callQueue
	resumeAt      atomic.Int64 // time of the endpoint from which batches are sent again, after one was not understood
}

// lanes returns the queues for transactions, or those for single keys. Nodes up to 0.4.0 know only the latter.
func (e *endpoint) lanes(txns bool) *lanes {
	if txns {
		return &e.txnLanes
	}
	return &e.keyLanes
}

// takesBatches reports whether batches of transactions, or of single keys, are sent to e.
func (e *endpoint) takesBatches(txns bool) bool {
	at := e.lanes(txns).resumeAt.Load()
	return at == 0 || at <= e.now()
}

func (e *endpoint) pauseBatches(txns bool) { e.lanes(txns).resumeAt.Store(e.now() + int64(batchPause)) }

func (cl *call) isTxn() bool { return cl.req.target == api.PathTxn }

// batchItem stands for a request in a batch. Its value or body is that of the call.
type batchItem struct {
	op  api.BatchOp
	txn batchwire.Txn // in place of op, if it has a body
}

// batchItem returns false if a batch cannot carry the request of cl.
func (cl *call) batchItem() (it batchItem, ok bool) {
	if !cl.isTxn() {
		it.op, ok = cl.batchOp()
		return it, ok
	}
	it.txn = batchwire.Txn{Body: cl.req.body, IdempotencyKey: cl.req.header.Get(api.HeaderIdempotencyKey)}
	return it, it.txn.IdempotencyKey == "" || batchwire.IsIdempotencyKey(it.txn.IdempotencyKey)
}

func (it *batchItem) size() int {
	return len(it.op.Key) + len(it.op.Value) + len(it.op.ContentType) + len(it.txn.Body) + len(it.txn.IdempotencyKey)
}

// batchOp returns the operation that stands for the request of cl, a get, put or delete. It returns false if the request has an option
// that batches lack, or one that a node would refuse: that would fail the whole batch.
func (cl *call) batchOp() (op api.BatchOp, ok bool) {
	op = api.BatchOp{Kind: api.OpGet, Key: []byte(cl.routingKey), Value: cl.req.body}
	switch cl.req.method {
	case http.MethodPut:
		op.Kind = api.OpPut
	case http.MethodDelete:
		op.Kind = api.OpDelete
	}
	for name, values := range cl.req.header {
		if !setHeader(&op, name, values[0]) {
			return op, false
		}
	}
	_, query, found := strings.Cut(cl.req.target, "?")
	return op, !found || setQuery(&op, query)
}

func setHeader(op *api.BatchOp, name, value string) bool {
	switch {
	case name == api.HeaderContentType:
		op.ContentType = value
		return mediatype.IsValid(value) && len(value) <= api.MaxContentTypeBytes
	case op.IfVersion != nil:
		return false
	case name == api.HeaderIfNoneMatch:
		op.IfVersion = new(api.Version(0))
		return value == "*"
	case name == api.HeaderIfMatch:
		version, ok := api.ParseETag(value)
		op.IfVersion = &version
		return ok && version > 0 && version <= api.MaxVersion
	}
	return false
}

func setQuery(op *api.BatchOp, query string) bool {
	if query == api.QueryKeepTTL+"=true" {
		op.KeepTTL = true
		return true
	}
	text, ok := strings.CutPrefix(query, api.QueryTTL+"=")
	text, err := url.QueryUnescape(text)
	if ok && err == nil {
		op.TTL, err = time.ParseDuration(text)
	}
	return ok && err == nil && op.TTL >= api.MinTTL && op.TTL <= api.MaxTTL
}

// answer is what a batch brings for one of its operations.
type answer struct {
	alone bool // the operation was not executed, and must be sent by itself

	result  batchwire.Result // if its Status is not 0
	cluster string           // that has sent result

	// Otherwise these are as from transport.roundTrip.
	resp *response
	sent bool
	err  error
}

// exchanged returns what transport.roundTrip would have returned for the operation's own request.
func (a *answer) exchanged() (resp *response, sent bool, err error) {
	r := &a.result
	if r.Status == 0 {
		return a.resp, a.sent, a.err
	}
	resp = &response{
		status: r.Status, body: r.Body, cluster: a.cluster, etag: r.Version.ETag(), existed: strconv.FormatBool(r.Version != 0),
		contentType: cmp.Or(r.ContentType, api.TypeOctetStream), contentEncoding: r.ContentEncoding, partition: strconv.Itoa(int(r.Partition)),
	}
	if r.TTL > 0 {
		resp.ttlMs = strconv.FormatInt(r.TTL.Milliseconds(), 10)
	}
	if r.Status == http.StatusServiceUnavailable {
		resp.retryAfter = "1" // as nodes say
	}
	return resp, true, nil
}

// batchRequest is an encoded batch.
type batchRequest struct {
	txns     bool // it has transactions, and no operations on single keys
	body     []byte
	count    int // of operations
	token    string
	deadline time.Time
}

// encode sets the body of b to the items of waiters, which have size bytes.
func (b *batchRequest) encode(waiters []*waiter, size int) {
	b.body, b.count = make([]byte, 0, size+32*len(waiters)), len(waiters)
	if b.txns {
		for _, w := range waiters {
			b.body = batchwire.AppendTxn(b.body, w.txn)
		}
		b.body = batchwire.EndTxns(b.body)
		return
	}
	b.body = batchwire.AppendHeader(b.body, true, 0)
	for _, w := range waiters {
		b.body = batchwire.AppendOp(b.body, &w.op)
	}
}

// batchFormat is how one kind of batch is sent, and how its results are read.
type batchFormat struct {
	path, sends, accepts string
	read                 func(body io.Reader, cluster string, take func(index int, a answer) error) error
}

func (b *batchRequest) format() batchFormat {
	if b.txns {
		return batchFormat{api.PathTxnBatch, api.TypeJSON, api.TypeNDJSON, readTxnResults}
	}
	return batchFormat{api.PathBatch, api.TypeBatch, api.TypeBatch, readKeyResults}
}

func readKeyResults(body io.Reader, cluster string, take func(int, answer) error) error {
	return batchwire.ReadResults(body, func(r batchwire.Result) error {
		return take(r.Index, answer{alone: r.Status == batchwire.Deferred, result: r, cluster: cluster})
	})
}

func readTxnResults(body io.Reader, cluster string, take func(int, answer) error) error {
	return batchwire.ReadTxnResults(body, maxBodyBytes, func(r batchwire.TxnResult) error {
		if r.TooLarge {
			return take(r.Index, answer{sent: true, err: errBodyTooLarge})
		}
		resp := &response{status: r.Status, body: r.Body, cluster: cluster, replayed: strconv.FormatBool(r.Replayed)}
		if r.RetryAfter > 0 {
			resp.retryAfter = strconv.Itoa(r.RetryAfter)
		}
		return take(r.Index, answer{resp: resp, sent: true})
	})
}

// sendBatch sends b to e once. It calls deliver once for each operation, as soon as its answer is known.
func (c *Client) sendBatch(ctx context.Context, e *endpoint, b *batchRequest, deliver func(index int, a answer)) {
	answered, format := make([]bool, b.count), b.format()
	req := request{
		method: http.MethodPost, target: format.path, token: b.token, body: b.body,
		header: http.Header{api.HeaderContentType: {format.sends}, api.HeaderAccept: {format.accepts}},
	}
	req.consume = func(resp *response, body io.Reader) error {
		if mediaType, _, _ := strings.Cut(resp.contentType, ";"); mediaType != format.accepts {
			e.pauseBatches(b.txns)
			return fmt.Errorf("%w: the results of a batch have the media type %.64q", errMalformed, resp.contentType)
		}
		return format.read(body, resp.cluster, func(index int, a answer) error {
			if index >= b.count || answered[index] {
				return fmt.Errorf("%w: a batch has a surplus result", errMalformed)
			}
			answered[index] = true
			deliver(index, a)
			return nil
		})
	}
	resp, sent, err := c.batches.roundTrip(ctx, e, &req, b.deadline)
	if !slices.Contains(answered, false) {
		return
	}
	rest := answer{sent: sent, err: err}
	if err == nil {
		rest = e.withoutResult(resp, b.txns)
	}
	for i, done := range answered {
		if !done {
			deliver(i, rest)
		}
	}
}

// withoutResult returns the answer for an operation that has no result in a complete response. If the batch was refused as a whole,
// the operation goes alone, and gets an error of its own or none. Released nodes refuse with 404 or 405, and proxies with any status.
func (e *endpoint) withoutResult(resp *response, txns bool) answer {
	if resp.status < http.StatusBadRequest { // a call must not take it for its success
		if resp.status != http.StatusOK {
			e.pauseBatches(txns)
		}
		return answer{sent: true, err: fmt.Errorf("%w: status %d without a result of the operation", errMalformed, resp.status)}
	}
	p := new(api.Problem)
	if json.Unmarshal(resp.body, p) != nil || p.Code == "" {
		p = nil
	}
	switch resp.status {
	case http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotImplemented:
		e.pauseBatches(txns)
		return answer{alone: true}
	case http.StatusUnauthorized, http.StatusRequestTimeout, http.StatusTooManyRequests:
	default:
		if p == nil && resp.status < http.StatusInternalServerError {
			e.pauseBatches(txns)
		}
	}
	return answer{alone: writeOutcome(resp.status, p) == api.Aborted, resp: resp, sent: true}
}
