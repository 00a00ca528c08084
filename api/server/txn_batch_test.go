package server_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/batchwire"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// txnBatchOf returns the request for a batch of transactions.
func txnBatchOf(txns []string, header ...string) call {
	return call{method: "POST", target: api.PathTxnBatch, body: `{"txns":[{"txn":` + strings.Join(txns, `},{"txn":`) + `}]}`, header: header}
}

// txnResultsOf sends a batch of transactions, and returns their results by index.
func txnResultsOf(t *testing.T, s http.Handler, c call) map[int]batchwire.TxnResult {
	t.Helper()
	w, results := do(t, s, c), map[int]batchwire.TxnResult{}
	if length := w.Header().Get("Content-Length"); length != "" && length != fmt.Sprint(w.Body.Len()) {
		t.Errorf("%d bytes with Content-Length %s", w.Body.Len(), length)
	}
	err := readTxnResults(w.Body, func(r batchwire.TxnResult) { results[r.Index] = r })
	if err != nil || len(results) != strings.Count(c.body, `{"txn":`) {
		t.Fatalf("status %d, %d results: %v", w.Code, len(results), err)
	}
	return results
}

// readTxnResults calls take with each result as it arrives, until the line that ends them.
func readTxnResults(body io.Reader, take func(batchwire.TxnResult)) error {
	for lines := json.NewDecoder(body); ; {
		var line struct {
			batchwire.TxnResult
			End bool `json:"end"`
		}
		if err := lines.Decode(&line); err != nil || line.End {
			return err
		}
		take(line.TxnResult)
	}
}

func getOf(key string) string { return `{"then":[{"op":"get","key":"` + key + `"}]}` }

func read(values ...string) *txn.Outcome {
	out := &txn.Outcome{Decision: command.DecideThen}
	for _, v := range values {
		out.Results = append(out.Results, command.OpResult{Kind: command.OpGet, Key: []byte("k"), Exists: true, Value: []byte(v)})
	}
	return out
}

// byKey returns a Transactor that behaves as the first key of a transaction says.
func byKey() *fakeTxns {
	return &fakeTxns{transact: func(ctx context.Context, r *txn.Request) (*txn.Outcome, error) {
		switch strings.TrimPrefix(string(r.Then[0].Key), "a/") {
		case "values":
			return read("", "\xff", `"value":""`, "\n"), nil
		case "large":
			return read(strings.Repeat("v", mib)), nil
		case "names":
			return &txn.Outcome{Decision: command.DecideThen, Results: slices.Repeat([]command.OpResult{{Kind: command.OpGet, Key: make([]byte, 1024)}}, 171)}, nil
		case "replayed":
			return &txn.Outcome{ID: "t1", Decision: command.DecideNothing, Replayed: true, Failed: []txn.Failure{{Key: []byte("k")}}}, nil
		case "busy":
			return nil, txn.ErrOverloaded
		case "panic":
			panic("secret")
		case "locked":
			traffic.Of(ctx).Waited(traffic.Lock)
			<-ctx.Done()
			return nil, &txn.Error{ID: "t2", Err: txn.ErrUnknownOutcome}
		}
		return read(), nil
	}}
}

func TestBatchedTxnsGetWhatSingleOnesGet(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		var log, audit testlog.Log
		cfg, board := knowsOperator(), traffic.NewBoard()
		cfg.Logger, cfg.AuditLog = slog.New(slog.NewTextHandler(&log, nil)), &audit
		s := newServer(t, cfg, newFakeStore(), server.WithTraffic(board), server.WithTransactor(byKey()), withTokensOfAllKinds())
		defer func() { _ = s.Shutdown(t.Context()) }()
		const token = "Authorization: Bearer both"
		txns := []string{
			getOf("a/values"), getOf("a/large"), getOf("a/replayed"), getOf("a/busy"), getOf("a/panic"), getOf("forbidden"), getOf(""),
			`{"then":[{"op":"delete","key":"a/locked"}],"timeout":"1s"}`, `{"then":[{"op":"jump"}]}`, `7`, getOf("a/values"),
		}
		results := txnResultsOf(t, s, txnBatchOf(txns, token))

		if got := board.Clients(1)["both"].Requests * 3; int(got+0.5) != len(txns) { // the batch has lasted 3 s
			t.Errorf("%v requests are counted for the client", got)
		}
		if lines := auditLines(t, &audit); len(lines) != 1 || lines[0]["action"] != "POST /v1/batch/txn" || lines[0]["result"] != "forbidden" {
			t.Errorf("audit log: %v", lines)
		}
		if text := log.Take(); strings.Count(text, "\n") != 2 || !strings.Contains(text, `msg="handler panicked"`) ||
			!strings.Contains(text, `request="POST /v1/txn" client=both addr=192.0.2.1 took=3s waited_for=lock status=504`) {
			t.Errorf("log: %s", text)
		}
		metrics := do(t, s, call{method: "GET", target: api.PathMetrics, header: []string{"Authorization: Bearer operator"}}).Body.String()
		for _, want := range []string{
			`ringkv_http_requests_total{method="POST",route="/v1/txn",status="400"} 3`, "ringkv_batch_transactions_total 11", "ringkv_http_panics_total 1",
		} {
			if !strings.Contains(metrics, want+"\n") {
				t.Errorf("the metrics lack %s", want)
			}
		}
		for i, body := range txns {
			w, r := do(t, s, post(body, token)), results[i]
			if r.Status != w.Code || string(r.Body)+"\n" != w.Body.String() || r.Replayed != (w.Header().Get(api.HeaderIdempotencyReplayed) != "") ||
				(r.RetryAfter == 1) != (w.Header().Get("Retry-After") == "1") {
				t.Errorf("%s\nbatched: %d %t %d %.300s\nsingle: %d %v %.300s", body, r.Status, r.Replayed, r.RetryAfter, r.Body, w.Code, w.Header(), w.Body)
			}
		}
		if used := s.Memory().Clients.Used(); used != 0 {
			t.Errorf("%d bytes are still taken", used)
		}
	})
}

func TestBadTxnBatchHasNoEffect(t *testing.T) {
	txns := &fakeTxns{}
	s := txnServer(t, txns)
	for where, c := range map[string]call{
		"header Idempotency-Key":  txnBatchOf([]string{oneGet}, "Idempotency-Key: 1"),
		"/txns/1/idempotency_key": txnBatchOf([]string{oneGet, oneGet + `,"idempotency_key":"é"`}),
		"batch":                   txnBatchOf([]string{oneGet, strings.Repeat(" ", mib) + oneGet}),
	} {
		if p := problem(t, "POST", do(t, s, c)); p.Where != where || p.Outcome != api.Aborted || txns.count() > 0 {
			t.Errorf("%s: %+v after %d transactions", where, p, txns.count())
		}
	}
	testnet.Virtual(t, func(t *testing.T) {
		s := txnServer(t, txns)
		defer leaveMemory(t, s, 0)()
		p := problem(t, "POST", do(t, s, txnBatchOf(slices.Repeat([]string{oneGet}, batchwire.MaxTxns))))
		if p.Code != api.CodeOverloaded || p.Outcome != api.Aborted || txns.count() > 0 || s.Memory().Clients.Stats().Waits > 0 {
			t.Errorf("without memory: %+v after %d transactions", p, txns.count())
		}
	})
}

// sendTxns sends a batch of transactions on a new connection, and reads nothing.
func sendTxns(t *testing.T, l *pipeListener, txns ...string) net.Conn {
	t.Helper()
	conn, body := l.dial(), txnBatchOf(txns).body
	if _, err := fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", api.PathTxnBatch, len(body), body); err != nil {
		t.Fatal(err)
	}
	return conn
}

func TestBatchedTxnsHaveTheirOwnTimeouts(t *testing.T) {
	bubble(t, server.Config{}, newFakeStore(), func(t *testing.T, _ *server.Server, l *pipeListener) {
		const locked = `{"then":[{"op":"delete","key":"locked"}],"timeout":`
		conn, began := sendTxns(t, l, locked+`"60s"}`, locked+`"1s"}`, oneGet), time.Now()
		defer conn.Close()
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		got := ""
		err = readTxnResults(resp.Body, func(r batchwire.TxnResult) {
			got += fmt.Sprint(r.Index, r.Status, time.Since(began), "; ")
		})
		if want := "2 200 0s; 1 504 3s; 0 504 1m2s; "; got != want || err != nil {
			t.Errorf("%s%v, want %s", got, err, want)
		}
	}, server.WithTransactor(byKey()))
}

// The results have 1 MiB each, in a value or in the JSON of their keys. The Transactor takes no memory for them, as for a few gets.
func TestUnsentTxnResultsHoldMemory(t *testing.T) {
	for _, key := range []string{"large", "names"} {
		for name, end := range map[string]func(s *server.Server, conn io.Closer){
			"client leaves": func(_ *server.Server, conn io.Closer) { _ = conn.Close() },
			"others need it": func(s *server.Server, _ io.Closer) {
				pool := s.Memory().Clients
				pool.Add(pool.Size())
				<-time.After(5 * time.Second)
				pool.Add(-pool.Size())
			},
		} {
			bubble(t, server.Config{}, newFakeStore(), func(t *testing.T, s *server.Server, l *pipeListener) {
				conn, pool := sendTxns(t, l, slices.Repeat([]string{getOf(key)}, 16)...), s.Memory().Clients
				defer conn.Close()
				if synctest.Wait(); pool.Used() < 16*mib {
					t.Errorf("%s: %d bytes are taken for 16 MiB", key, pool.Used())
				}
				end(s, conn)
				if synctest.Wait(); pool.Used() != 0 {
					t.Errorf("%s, %s: %d bytes are still taken", key, name, pool.Used())
				}
			}, server.WithTransactor(byKey()))
		}
	}
}

// For its idempotency key, a transaction is the same request in a batch and alone.
func TestBatchedTxnKeepsItsIdempotencyKey(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		txns := &fakeTxns{}
		s := newServer(t, server.Config{}, newFakeStore(), server.WithTransactor(txns))
		const body = `{ "then":[{"op":"delete","key":"<é>"}]}`
		do(t, s, post(body, `Idempotency-Key: a "b`))
		alone := txns.last().IdempotencyKey
		txnResultsOf(t, s, txnBatchOf([]string{body + `,"idempotency_key":"a \"b"`}))
		if batched := txns.last().IdempotencyKey; txns.count() != 2 || batched == nil || *batched != *alone {
			t.Errorf("%d requests; the key is %v in a batch, and %v alone", txns.count(), batched, alone)
		}
	})
}
