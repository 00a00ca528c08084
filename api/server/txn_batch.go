package server

import (
	"net/http"
	"runtime"
	"strconv"
	"time"

	"github.com/labstack/echo/v5"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/batchwire"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/txn"
)

// txnBatchHandler answers requests for batches of transactions. Each transaction takes the steps of a single request on a goroutine of
// its own, and its result is sent when it is known.
type txnBatchHandler struct {
	s       *Server
	txns    *txnHandler
	route   *routeMetrics // for the audit log
	single  *routeMetrics // each transaction counts as the single request that it stands for
	batched prometheus.Counter
}

func (s *Server) newTxnBatchHandler(f promauto.Factory, txns *txnHandler) *txnBatchHandler {
	return &txnBatchHandler{
		s: s, txns: txns, route: s.metrics.route(http.MethodPost, api.PathTxnBatch),
		single: s.metrics.loadOf(http.MethodPost, &route{path: api.PathTxn, right: rightKeys}, s.monitor),
		batched: f.NewCounter(prometheus.CounterOpts{
			Name: "ringkv_batch_transactions_total", Help: "Transactions that came in batches. They also count as single requests.",
		}),
	}
}

// batchedTxn is a transaction of a batch.
type batchedTxn struct {
	ctx    budget.Context // its claim has what the transaction reads, and then its line until that is sent
	traced traffic.Request
	head   batchwire.TxnResult // without the body
	code   api.Code            // of its error
	text   []byte              // its line, without values
	values detached
}

// batch answers POST /v1/batch/txn.
func (h *txnBatchHandler) batch(c *echo.Context) error {
	started, r := time.Now(), c.Request()
	claim := &budget.Claim{Pool: h.s.bodies.memory.Clients}
	defer claim.Release()
	txns, err := h.readBatch(c, claim)
	if err != nil {
		return err
	}
	traffic.Of(r.Context()).Waited(traffic.ByDesign) // the slow log gets the transactions, not their batch
	ended := make(chan *batchedTxn, len(txns))
	longest := h.start(r, txns, ended)
	h.s.cfg.extendWriteDeadline(c, longest)

	var part []*batchedTxn
	for left := len(txns); ; {
		part = takeEnded(part[:0], ended, left)
		left -= len(part)
		for _, t := range part {
			h.record(c, t, time.Since(started))
		}
		if err == nil { // otherwise the client has disconnected, and the transactions that have begun continue
			err = h.send(c, claim, part, left == 0, len(txns))
		}
		for _, t := range part {
			t.text, t.values = nil, nil
			t.ctx.Claim.Release()
		}
		if left == 0 {
			return nil
		}
		claim.Set(claim.Bytes() - int64(len(part))*budget.Small) // what readBatch has taken for them
	}
}

// readBatch reads and splits a batch. claim gets the memory for the bodies, and the budget.Small bytes that each transaction may use
// without taking them. A batch does not wait for memory, because its transactions would not if they came alone.
func (h *txnBatchHandler) readBatch(c *echo.Context, claim *budget.Claim) ([]batchwire.Txn, error) {
	r := c.Request()
	if err := h.txns.checkRequest(r); err != nil {
		return nil, err
	}
	if r.Header[api.HeaderIdempotencyKey] != nil {
		return nil, &api.InvalidError{Where: "header " + api.HeaderIdempotencyKey, Detail: "does not apply to a batch: give each transaction an idempotency_key"}
	}
	kind := bodyKind{name: "batch", limit: batchwire.MaxTxnsBody, memory: txnMemory, prompt: func([]byte) bool { return true }}
	body, err := h.s.bodies.readBody(c, kind, claim, make([]byte, 0, bodyHint(r, kind.memory)))
	if err != nil {
		return nil, err
	}
	txns, err := batchwire.DecodeTxns(body)
	if err != nil {
		return nil, err
	}
	var memory int64
	for _, t := range txns {
		memory += txnMemory(int64(len(t.Body))) + budget.Small
	}
	return txns, memoryError(claim.TakeForBody(r.Context(), memory))
}

// start starts the transactions, each of which goes to ended once. It returns how long that takes at most.
func (h *txnBatchHandler) start(r *http.Request, txns []batchwire.Txn, ended chan<- *batchedTxn) (longest time.Duration) {
	all, batch := make([]batchedTxn, len(txns)), traffic.Of(r.Context())
	for i := range all {
		t := &all[i]
		t.head.Index, t.traced.Board, t.traced.Sender = i, batch.Board, batch.Sender
		t.traced.Conn = batch.Conn
		t.traced.Context = batch.Context //nolint:fatcontext // each transaction gets that of the request
		t.ctx.Claim.Pool = h.s.bodies.memory.Clients
		if i > 0 { // the batch has counted as one request
			t.traced.Count()
		}
		var req *txn.Request
		h.try(r, t, func() (err error) {
			req, err = h.txns.decode(r, txns[i].Body, txns[i].IdempotencyKey)
			return err
		})
		if req == nil {
			ended <- t
			continue
		}
		longest = max(longest, longestRun(req))
		go func() {
			h.try(r, t, func() error { return h.run(t, req) })
			ended <- t
		}()
	}
	return longest
}

// try takes a step of t. An error or a panic fails only t, as it would a single request.
func (h *txnBatchHandler) try(r *http.Request, t *batchedTxn, step func() error) {
	defer func() {
		if reason := recover(); reason != nil {
			t.fail(h.s.panicProblem(r, reason))
		}
	}()
	if err := step(); err != nil {
		t.fail(h.s.problem(r, err, true))
	}
}

// run runs t, and sets its line if it commits.
func (h *txnBatchHandler) run(t *batchedTxn, req *txn.Request) error {
	out, err := h.txns.run(&t.ctx, &t.traced, req)
	t.head.Replayed = out != nil && out.Replayed
	if err != nil {
		return err
	}
	const usualBytes = 512
	result := txnResult(out)
	eachValue(result.Results, t.values.detach) // small ones too: lines are joined, and an empty value would be taken for a detached one
	t.head.Status = http.StatusOK
	t.setLine(result.AppendJSON(t.head.AppendHead(make([]byte, 0, usualBytes))))
	return nil
}

func (t *batchedTxn) fail(p *api.Problem) {
	p.Where, p.Detail = secret.Redact(p.Where), secret.Redact(p.Detail)
	t.head.Status, t.code, t.values = p.Status, p.Code, nil
	if asksForPause(p) {
		t.head.RetryAfter = 1
	}
	t.setLine(append(t.head.AppendHead(nil), mustJSON(p)...))
}

// setLine takes the memory for a line, whether it fits or not, as writeAnswer does. It may wait long behind others for a slow client.
func (t *batchedTxn) setLine(text []byte) {
	t.text = batchwire.EndTxnResult(text)
	t.ctx.Claim.Set(t.values.memory(t.text))
}

// takeEnded waits for one of so many transactions, and appends those that have ended. It stops at sendBytes of text, which send copies.
func takeEnded(part []*batchedTxn, ended <-chan *batchedTxn, left int) []*batchedTxn {
	if left == 0 {
		return part
	}
	part = append(part, <-ended)
	runtime.Gosched() // those that the same turn of the worker has decided share a write
	for size := len(part[0].text); len(ended) > 0 && size < sendBytes; {
		t := <-ended
		part, size = append(part, t), size+len(t.text)
	}
	return part
}

// record adds a transaction that has ended to metrics and logs.
func (h *txnBatchHandler) record(c *echo.Context, t *batchedTxn, took time.Duration) {
	if isRefusal(t.head.Status) {
		c.Set(auditCode, string(t.code))
		h.s.audit(c, h.route, t.head.Status)
	}
	h.batched.Inc()
	h.s.observe(c, h.single, &t.traced, t.head.Status, took)
}

// send sends a part of the response to a batch of count transactions. If the first part is the last one, the response has a length.
func (h *txnBatchHandler) send(c *echo.Context, claim *budget.Claim, part []*batchedTxn, last bool, count int) error {
	buf := h.s.bodies.buffer()
	defer h.s.bodies.release(buf)
	var values detached
	*buf = (*buf)[:0]
	for _, t := range part {
		*buf, values = append(*buf, t.text...), append(values, t.values...)
		t.text = nil
	}
	if last {
		*buf = appendEnd(*buf, count, api.Misfits{})
	}
	defer evictIfSlow(c, claim)() // claim has more than budget.Small while a transaction is left
	w := responseOf(c)
	if last && !w.Committed {
		w.Header()[headerContentLength] = []string{strconv.FormatInt(values.length(*buf), 10)}
	}
	return h.s.bodies.writeChunk(c, http.NewResponseController(w.ResponseWriter), *buf, values)
}
