package client

import (
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/batchwire"
	"github.com/ringkv/ringkv/internal/keyformat"
)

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
		return keyformat.IsMediaType(value) && len(value) <= api.MaxContentTypeBytes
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

// encode sets the body of b to the operations of waiters, which have size bytes.
func (b *batchRequest) encode(waiters []*waiter, size int) {
	b.body, b.count = make([]byte, 0, size+32*len(waiters)), len(waiters)
	b.body = batchwire.AppendHeader(b.body, true, 0)
	for _, w := range waiters {
		b.body = batchwire.AppendOp(b.body, &w.op)
	}
}
