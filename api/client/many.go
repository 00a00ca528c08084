package client

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/batchwire"
)

const (
	// manyBytes limits the body of a batch of GetMany or PutMany. nginx refuses longer ones by default.
	manyBytes = 1 << 20
	// manySingles is how many of their operations are sent alone at a time.
	manySingles = 32
)

// GetManyResult is the result of one key of GetMany.
type GetManyResult struct {
	Item
	Err error // as from Get: ErrNotFound if the key does not exist
}

// GetMany reads any number of keys with few requests. It returns their results in the order of keys. Each key is read as by Get, at a
// moment of its own; a transaction reads several at one moment.
//
// The error is the first one in the results, other than ErrNotFound.
func (c *Client) GetMany(ctx context.Context, keys []string, opts ...GetOption) ([]GetManyResult, error) {
	calls, results := make([]*call, len(keys)), make([]GetManyResult, len(keys))
	for i, key := range keys {
		calls[i] = c.readCall("get", key, opts)
	}
	c.doMany(ctx, calls, func(i int, resp *response, err error) {
		if results[i].Err = err; err == nil {
			results[i].Item, results[i].Err = calls[i].item(resp)
		}
	})
	if i := slices.IndexFunc(results, func(r GetManyResult) bool { return r.Err != nil && !errors.Is(r.Err, ErrNotFound) }); i >= 0 {
		return results, results[i].Err
	}
	return results, nil
}

// KeyValue is one put of PutMany.
type KeyValue struct {
	Key     string
	Value   []byte
	Options []PutOption // after those of PutMany
}

// PutManyResult is the result of one put of PutMany.
type PutManyResult struct {
	PutResult
	Err error // as from Put
}

// PutMany stores any number of values with few requests. It returns their results in the order of puts. Each is stored as by Put, by itself
// and in no order with the others: some may fail while others succeed. A transaction stores all or none.
//
// The error is the first one in the results.
func (c *Client) PutMany(ctx context.Context, puts []KeyValue, opts ...PutOption) ([]PutManyResult, error) {
	calls, results := make([]*call, len(puts)), make([]PutManyResult, len(puts))
	for i, p := range puts {
		calls[i] = c.putCall(p.Key, p.Value, slices.Concat(opts, p.Options)...)
	}
	c.doMany(ctx, calls, func(i int, resp *response, err error) {
		if results[i].Err = err; err == nil {
			results[i].PutResult, results[i].Err = calls[i].putResult(resp)
		}
	})
	if i := slices.IndexFunc(results, func(r PutManyResult) bool { return r.Err != nil }); i >= 0 {
		return results, results[i].Err
	}
	return results, nil
}

// many is a running doMany.
type many struct {
	c     *Client
	calls []*call
	ops   []api.BatchOp
	ended func(i int, resp *response, err error)

	mu    sync.Mutex // guards alone
	alone []int      // calls that had no effect so far
}

// doMany is Client.write for each of calls, which are gets and puts. It calls ended once for each, on several goroutines. The first attempts
// go in batches, to all nodes at a time. Further attempts go alone.
func (c *Client) doMany(ctx context.Context, calls []*call, ended func(i int, resp *response, err error)) {
	m := &many{c: c, calls: calls, ops: make([]api.BatchOp, len(calls)), ended: ended}
	var running sync.WaitGroup
	for e, indexes := range m.byNode() {
		running.Go(func() {
			for len(indexes) > 0 {
				indexes = indexes[m.sendNext(ctx, e, indexes):]
			}
		})
	}
	running.Wait()
	var taken atomic.Int64
	for range min(manySingles, len(m.alone)) {
		running.Go(func() {
			for n := taken.Add(1); n <= int64(len(m.alone)); n = taken.Add(1) {
				i := m.alone[n-1]
				resp, err := c.write(ctx, calls[i])
				ended(i, resp, err)
			}
		})
	}
	running.Wait()
}

// byNode returns the calls that can go in batches, by the node that each would try first.
func (m *many) byNode() map[*endpoint][]int {
	nodes := make(map[*endpoint][]int)
	for i, cl := range m.calls {
		var ok bool
		if m.ops[i], ok = cl.batchOp(); !ok || len(cl.req.body) >= manyBytes/2 || m.c.check(cl) != nil {
			m.alone = append(m.alone, i)
			continue
		}
		r := m.c.route(cl)
		e := r.next()
		nodes[e] = append(nodes[e], i)
	}
	return nodes
}

func (m *many) sendAlone(indexes ...int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.alone = append(m.alone, indexes...)
}

// sendNext sends the first of the calls to e as one batch, and returns how many it has dealt with.
func (m *many) sendNext(ctx context.Context, e *endpoint, indexes []int) int {
	first := m.calls[indexes[0]]
	if len(indexes) == 1 || ctx.Err() != nil || !e.takesBatches() || !e.healthy() || !m.reaches(ctx, e, first) {
		m.sendAlone(indexes...)
		return len(indexes)
	}
	b := batchRequest{body: batchwire.AppendHeader(nil, false, 0), token: m.c.auth.token()}
	for ; b.count < min(len(indexes), api.MaxBatchOps); b.count++ {
		longer := batchwire.AppendOp(b.body, &m.ops[indexes[b.count]])
		if len(longer) > manyBytes && b.count > 0 {
			break
		}
		b.body = longer
	}
	timeout, _ := m.c.attemptTimeouts(ctx, first, true)
	b.deadline = time.Now().Add(timeout)
	var lost *attemptResult // the same for all calls without a response, and one failure of the node
	m.c.sendBatch(ctx, e, &b, func(at int, a answer) {
		i := indexes[at]
		cl := m.calls[i]
		if a.alone || !cl.write && a.result.Status == http.StatusRequestEntityTooLarge { // beyond the values of one batch
			m.sendAlone(i)
			return
		}
		cl.req.token = b.token
		resp, sent, err := a.exchanged()
		if err == nil {
			m.settle(i, e, m.c.judge(ctx, cl, e, resp, sent, nil))
			return
		}
		if lost == nil {
			lost = new(m.c.judge(ctx, cl, e, nil, sent, err))
		}
		m.settle(i, e, *lost)
	})
	return b.count
}

// reaches is the check of Client.exchange before a write.
func (m *many) reaches(ctx context.Context, e *endpoint, cl *call) bool {
	if !cl.write || m.c.ensureAlive(ctx, e) == nil {
		return true
	}
	if ctx.Err() == nil {
		e.markFailed()
	}
	return false
}

// settle takes the result of a call's first attempt.
func (m *many) settle(i int, e *endpoint, v attemptResult) {
	if v.ringStale {
		m.c.refreshSoon()
	}
	switch {
	case v.err == nil:
		m.ended(i, v.resp, nil)
	case v.retry && m.c.cfg.MaxAttempts > 1:
		m.sendAlone(i)
	default:
		failed := m.calls[i].failed(e, v)
		failed.Attempts = 1
		m.ended(i, nil, failed)
	}
}
