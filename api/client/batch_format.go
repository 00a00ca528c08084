package client

import (
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/batchwire"
	"github.com/ringkv/ringkv/api/internal/mediatype"
)

// batchKind says what a batch carries. Each kind has its own route and format.
type batchKind uint8

const (
	keyBatch batchKind = iota // gets, puts and deletes
	txnBatch                  // transactions; nodes up to 0.4.0 do not know it
	batchKinds
)

// batchKind returns the kind of batch that could carry the request of cl.
func (cl *call) batchKind() batchKind {
	if cl.req.target == api.PathTxn {
		return txnBatch
	}
	return keyBatch
}

// batchItem stands for a request in a batch. Its value or body is that of the call.
type batchItem struct {
	op  api.BatchOp
	txn batchwire.Txn // in place of op, if it has a body
}

// batchItem returns false if a batch cannot carry the request of cl.
func (cl *call) batchItem() (it batchItem, ok bool) {
	if cl.batchKind() == keyBatch {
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

// encode sets the body of b to the items of waiters, which have size bytes.
func (b *batchRequest) encode(waiters []*waiter, size int) {
	b.body, b.count = make([]byte, 0, size+32*len(waiters)), len(waiters)
	if b.kind == txnBatch {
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

func (k batchKind) format() batchFormat {
	if k == txnBatch {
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
