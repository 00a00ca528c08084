package main

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// buyers runs a load that repeats a trade at a cluster of ringkv. It chooses the step of the load.
type buyers func(ctx context.Context, c *cluster, tr *trade, l load) (*result, error)

// byHTTP sends each transaction as one plain request, to every node in turn.
func byHTTP(ctx context.Context, c *cluster, tr *trade, l load) (*result, error) {
	return postEach(ctx, c, tr.draw, l)
}

// postEach is byHTTP for the transactions that draw returns.
func postEach(ctx context.Context, c *cluster, draw func(*worker) []api.TxnOp, l load) (*result, error) {
	return postThrough(ctx, c, func() transport { return directTransport{} }, draw, l)
}

// postThrough is postEach with a transport of newTransport for each client.
func postThrough(ctx context.Context, c *cluster, newTransport func() transport, draw func(*worker) []api.TxnOp, l load) (*result, error) {
	l.step = func(ctx context.Context, w *worker) error { return post(ctx, w.store, draw(w)) }
	return l.runPlain(ctx, c, newTransport)
}

// runPlain runs l with a plain HTTP store for each client.
func (l *load) runPlain(ctx context.Context, c *cluster, newTransport func() transport) (*result, error) {
	stores := make([]store, l.clients)
	for i := range stores {
		s := &httpStore{addrs: c.addrs(), transport: newTransport()}
		s.next.Store(uint32(i))
		stores[i] = s
	}
	defer closeAll(stores)
	return l.run(ctx, c, stores)
}

// post sends a transaction once. Its error is api.ErrUnknownOutcome unless a node has answered that nothing has happened.
func post(ctx context.Context, plain store, ops []api.TxnOp) error {
	ctx, cancel := context.WithTimeout(ctx, buyerPatience)
	defer cancel()
	err := plain.(*httpStore).transact(ctx, &api.Txn{Then: ops})
	if err == nil {
		return nil
	}
	var problem struct{ Outcome api.Outcome }
	answer, answered := errors.AsType[*statusError](err)
	if answered && json.Unmarshal([]byte(answer.body), &problem) == nil && problem.Outcome == api.Aborted {
		return err
	}
	return fmt.Errorf("%w: %w", api.ErrUnknownOutcome, err)
}

// bySDK lets all callers share one client of the Go SDK.
func (cfg *config) bySDK(ctx context.Context, c *cluster, tr *trade, l load) (*result, error) {
	return cfg.runSDK(ctx, c, l, 1, func(ctx context.Context, w *worker) error {
		txn := client.NewTxn()
		for _, op := range tr.draw(w) {
			if op.Kind == api.OpAdd {
				txn.Add(string(op.Key), op.By, client.AtLeast(*op.Min))
			} else {
				txn.Put(string(op.Key), op.Value)
			}
		}
		_, err := w.store.(sdkStore).client.Transact(ctx, txn)
		return err
	})
}

// byTxn gives each caller a client of the Go SDK, with which it reads the stocks of tr and writes them. tr must not be an order.
func (cfg *config) byTxn(ctx context.Context, c *cluster, tr *trade, l load) (*result, error) {
	return cfg.runTxn(ctx, c, tr, l, l.clients)
}

// bySharedTxn is byTxn with one client for all callers.
func (cfg *config) bySharedTxn(ctx context.Context, c *cluster, tr *trade, l load) (*result, error) {
	return cfg.runTxn(ctx, c, tr, l, 1)
}

// runTxn is byTxn with n clients.
func (cfg *config) runTxn(ctx context.Context, c *cluster, tr *trade, l load, n int) (*result, error) {
	return cfg.runSDK(ctx, c, l, n, func(ctx context.Context, w *worker) error {
		ops := tr.draw(w)
		return w.store.(sdkStore).client.Txn(ctx, func(tx *client.Tx) error {
			for _, op := range ops {
				value, err := tx.Get(ctx, string(op.Key))
				n, notNumber := strconv.ParseInt(string(value), 10, 64)
				if err := cmp.Or(err, notNumber); err != nil {
					return err
				}
				tx.Put(string(op.Key), strconv.AppendInt(nil, n+op.By, 10))
			}
			return nil
		})
	})
}

// runSDK runs l with n clients of the Go SDK. Each call has the time of -deadline.
func (cfg *config) runSDK(ctx context.Context, c *cluster, l load, n int, call step) (*result, error) {
	if err := checkFileLimit(uint64(l.clients * (len(c.nodes) + 1))); err != nil {
		return nil, err
	}
	var stores []store
	defer func() { closeAll(stores) }()
	for range n {
		s, err := c.system.openOwn(c.addrs())
		if err != nil {
			return nil, err
		}
		stores = append(stores, s)
	}
	l.step = call
	if cfg.deadline > 0 {
		l.step = func(ctx context.Context, w *worker) error {
			ctx, cancel := context.WithTimeout(ctx, cfg.deadline)
			defer cancel()
			return call(ctx, w)
		}
	}
	r, err := l.run(ctx, c, stores)
	if errors.Is(err, errNoSuccess) { // a rate of 0 is a result
		return r, nil
	}
	return r, err
}

func closeAll(stores []store) {
	for _, s := range stores {
		s.close()
	}
}

//go:embed crowd.py
var crowdProgram string

// byPython lets all callers be threads that share one Python client.
func (cfg *config) byPython(ctx context.Context, c *cluster, tr *trade, l load) (*result, error) {
	settings, err := json.Marshal(map[string]any{
		"nodes": c.addrs(), "callers": l.clients, "deadline": cfg.deadline.Seconds(),
		"stock": tr.prefix(kindStock), "wallet": tr.prefix(kindWallet), "order": tr.prefix(kindOrder),
		"stocks": tr.stocks, "wallets": tr.wallets(), "by": tr.by,
	})
	if err != nil {
		return nil, err
	}
	var log bytes.Buffer
	cmd := exec.Command("python3", "-B", "-c", crowdProgram, string(settings))
	cmd.Env = append(os.Environ(), "PYTHONPATH="+cfg.python)
	cmd.Stdout = &log
	r, err := l.runProgram(ctx, c, program{cmd: cmd, log: func() ([]byte, error) { return log.Bytes(), nil }})
	if errors.Is(err, errNoSuccess) { // a rate of 0 is a result
		return r, nil
	}
	return r, err
}
